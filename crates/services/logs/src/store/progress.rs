//! The checkpoint of a subscription filter.

use std::collections::{BTreeMap, BTreeSet};

use levada_broker::{Broker, RouteError};
use levada_engine::proto::ShardRow;
use levada_worker::{Settled, Start};
use serde::{Deserialize, Serialize};

use crate::destination::EventEnd;
use crate::model::{Filter, Group};

const CHECKPOINT_READER: &str = "logs-subscriptions";
/// Checkpoints that are read or removed at a time.
const ROWS_PER_PAGE: usize = 100;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The position of the first undelivered record.
    pub(crate) next: u64,
    /// The time or shard epoch that `next` refers to.
    pub(crate) as_of_ms: u64,
    /// The last error, while deliveries fail.
    pub(crate) error: Option<String>,
    /// The end of the last confirmed message in each record from `next` on, by position.
    #[serde(skip)]
    pub(crate) confirmed: BTreeMap<u64, EventEnd>,
}

impl Progress {
    pub(crate) fn start(filter: &Filter) -> Start<Self> {
        Start {
            reader: CHECKPOINT_READER.to_owned(),
            name: filter.id.clone(),
            progress: Self {
                next: filter.start,
                as_of_ms: filter.created_ms,
                ..Self::default()
            },
        }
    }
}

impl levada_worker::Progress for Progress {
    fn next(&self) -> u64 {
        self.next
    }

    fn advance(&mut self, next: u64, _: Settled) {
        (self.next, self.error) = (next, None);
        self.confirmed.retain(|position, _| *position >= next);
    }

    fn enter_epoch(&mut self, shard: &ShardRow) {
        self.next = shard.resume_position(self.next, self.as_of_ms);
        self.as_of_ms = self.as_of_ms.max(shard.epoch());
    }
}

/// Removes the checkpoint of one deleted filter.
pub(crate) async fn remove(broker: &Broker, filter_id: String) -> Result<(), RouteError> {
    broker
        .checkpoints()
        .remove_named(CHECKPOINT_READER, &[filter_id])
        .await
}

/// Removes the checkpoints of deleted filters.
pub(crate) async fn remove_orphans(broker: &Broker) -> Result<(), RouteError> {
    let mut ids: Vec<String> = Vec::new();
    loop {
        let page = broker
            .checkpoints()
            .list(
                CHECKPOINT_READER,
                ids.last().map(String::as_str),
                ROWS_PER_PAGE,
            )
            .await?;
        if page.is_empty() {
            break;
        }
        ids.extend(page.into_iter().map(|(id, _)| id));
    }
    // The catalog is read last, so that it contains the filter of every new checkpoint.
    broker.catch_up_catalog().await?;
    let (groups, mut live) = (Group::all(broker, &|_| true), BTreeSet::new());
    for group in groups {
        live.extend(group?.settings.filters.into_iter().map(|filter| filter.id));
        tokio::task::yield_now().await;
    }
    ids.retain(|id| !live.contains(id));
    for page in ids.chunks(ROWS_PER_PAGE) {
        broker
            .checkpoints()
            .remove_named(CHECKPOINT_READER, page)
            .await?;
    }
    Ok(())
}
