//! A mapping's stored position in a shard.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_broker::{Broker, RouteError, decode_row};
use levada_worker::Settled;
use serde::{Deserialize, Serialize};

use crate::model::mapping::Mapping;
use crate::workers::window::Window;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The position of the first unprocessed record.
    pub(crate) next: u64,
    /// The same for each lane that is ahead of `next`.
    pub(crate) lanes: BTreeMap<u32, u64>,
    /// The batch that each lane is retrying.
    pub(crate) failed: BTreeMap<u32, Failed>,
    /// The open tumbling window.
    pub(crate) window: Option<Window>,
    /// The parallelization factor that `lanes` and `failed` refer to.
    pub(crate) lane_count: u32,
    /// The shard is closed and fully processed.
    pub(crate) is_over: bool,
    /// The mapping's rewind count. A checkpoint with another count is obsolete.
    pub(crate) rewound: u64,
    /// The time or shard epoch that the positions refer to.
    pub(crate) as_of_ms: u64,
}

impl Progress {
    /// Moves a lane past its records before `end`.
    pub(crate) fn advance(&mut self, lane: u32, end: u64, _: Settled) {
        self.lanes.insert(lane, end);
        self.failed.remove(&lane);
    }

    /// Moves all lanes past the records before `end`.
    pub(crate) const fn advance_all(&mut self, end: u64, _: Settled) {
        self.next = end;
    }
}

/// A failed batch. After a restart it keeps its records and its attempt count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Failed {
    /// The position of its first record.
    pub(crate) from: u64,
    /// The position of its last record.
    pub(crate) to: u64,
    pub(crate) attempts: u32,
}

/// The progress in a shard, with the stored value that the next write is conditional on.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    reader: String,
    shard: String,
    stored: Option<Bytes>,
    pub(crate) progress: Progress,
}

impl Checkpoint {
    /// Loads the checkpoint, or starts at the mapping's starting position.
    pub(crate) async fn find(
        broker: &Broker,
        mapping: &Mapping,
        shard: u32,
    ) -> Result<Self, RouteError> {
        let (reader, name) = (mapping.uuid.clone(), format!("{shard:010}"));
        let stored = broker.checkpoint(&reader, &name).await?;
        let found = stored
            .as_ref()
            .map(|stored| decode_row::<Progress>("checkpoint of mapping", &reader, stored))
            .transpose()?;
        let progress = match found {
            Some(found) if found.rewound == mapping.rewound => found,
            _ => Progress {
                next: mapping.starts.get(&shard).copied().unwrap_or(0),
                rewound: mapping.rewound,
                as_of_ms: if mapping.rewound == 0 {
                    mapping.created_ms
                } else {
                    mapping.modified_ms
                },
                ..Progress::default()
            },
        };
        Ok(Self {
            reader,
            shard: name,
            stored,
            progress,
        })
    }

    /// Returns false if another worker has changed the stored checkpoint.
    pub(crate) async fn store(&mut self, broker: &Broker) -> Result<bool, RouteError> {
        let value = Bytes::from(serde_json::to_vec(&self.progress).unwrap_or_default());
        if self.stored.as_ref() == Some(&value) {
            return Ok(true);
        }
        let stored = broker.set_checkpoint(
            &self.reader,
            &self.shard,
            value.clone(),
            self.stored.clone(),
        );
        let is_stored = stored.await?;
        if is_stored {
            self.stored = Some(value);
        }
        Ok(is_stored)
    }
}
