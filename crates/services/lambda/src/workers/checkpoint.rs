//! A mapping's stored position in a shard.

use std::collections::BTreeMap;

use levada_engine::proto::ShardRow;
use levada_worker::{Settled, Start};
use serde::{Deserialize, Serialize};

use crate::model::mapping::Mapping;
use crate::workers::window::Window;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The position of the first unprocessed record.
    pub(crate) next: u64,
    /// The first unprocessed position of each key group that is ahead of `next`.
    #[serde(rename = "lanes")]
    pub(crate) key_group_positions: BTreeMap<u32, u64>,
    /// The batch that each key group is retrying.
    pub(crate) failed: BTreeMap<u32, Failed>,
    /// The open tumbling window.
    pub(crate) window: Option<Window>,
    /// The parallelization factor that `key_group_positions` and `failed` refer to.
    #[serde(rename = "lane_count")]
    pub(crate) key_group_count: u32,
    /// The mapping's rewind count. A checkpoint with another count is obsolete.
    pub(crate) rewound: u64,
    /// The time as of which the positions are valid. A shard epoch that starts later may move them back.
    pub(crate) as_of_ms: u64,
}

impl Progress {
    /// A mapping's starting position.
    pub(crate) fn start(mapping: &Mapping, shard: u32) -> Start<Self> {
        let progress = Self {
            next: mapping.starts.get(&shard).copied().unwrap_or(0),
            rewound: mapping.rewound,
            as_of_ms: match mapping.rewound {
                0 => mapping.created_ms,
                _ => mapping.modified_ms,
            },
            ..Self::default()
        };
        Start {
            reader: mapping.uuid.clone(),
            name: format!("{shard:010}"),
            progress,
        }
    }

    /// Advances a key group past its records before `end`.
    pub(crate) fn advance_key_group(&mut self, key_group: u32, end: u64, _: Settled) {
        self.key_group_positions.insert(key_group, end);
        self.failed.remove(&key_group);
    }
}

impl levada_worker::Progress for Progress {
    fn next(&self) -> u64 {
        self.next
    }

    fn advance(&mut self, next: u64, _: Settled) {
        self.next = next;
        self.key_group_positions
            .retain(|_, position| *position > next);
        self.failed.retain(|_, batch| batch.to >= next);
    }

    fn enter_epoch(&mut self, shard: &ShardRow) {
        let end = shard.resume_position(u64::MAX, self.as_of_ms);
        for position in self
            .key_group_positions
            .values_mut()
            .chain([&mut self.next])
        {
            *position = end.min(*position);
        }
        self.failed.retain(|_, batch| batch.to < end);
        self.as_of_ms = self.as_of_ms.max(shard.epoch());
    }

    fn is_obsolete(&self, start: &Self) -> bool {
        self.rewound != start.rewound
    }

    fn deadline_ms(&self) -> Option<u64> {
        self.window.as_ref().map(Window::closes_at_ms)
    }
}

/// A failed batch. After a restart it keeps its records and its attempt count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Failed {
    /// The position of the batch's first record.
    pub(crate) from: u64,
    /// The position of the batch's last record.
    pub(crate) to: u64,
    pub(crate) attempts: u32,
    /// Whether the last attempt reported failed items, instead of raising an error.
    pub(crate) is_partial: bool,
}
