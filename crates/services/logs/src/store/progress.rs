//! The checkpoint of a subscription filter.

use std::collections::BTreeSet;

use bytes::Bytes;
use levada_broker::{Broker, RouteError};
use levada_worker::Settled;
use serde::{Deserialize, Serialize};

use crate::model::{Filter, Group};

const READER: &str = "logs-subscriptions";
/// Checkpoints that are read or removed at a time.
const PAGE: usize = 100;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    /// The position of the first undelivered record.
    pub(crate) next: u64,
    /// The time or shard epoch that `next` refers to.
    pub(crate) as_of_ms: u64,
    /// The last error, while deliveries fail.
    pub(crate) error: Option<String>,
    /// The stored value, which is the condition for the next write.
    #[serde(skip)]
    stored: Option<Bytes>,
}

impl Progress {
    pub(crate) async fn load(broker: &Broker, filter: &Filter) -> Result<Self, RouteError> {
        let Some(stored) = broker.checkpoint(READER, &filter.id).await? else {
            return Ok(Self {
                next: filter.start,
                as_of_ms: filter.created_ms,
                ..Self::default()
            });
        };
        let progress = serde_json::from_slice(&stored)
            .map_err(|error| RouteError::Unreadable(format!("subscription checkpoint: {error}")))?;
        Ok(Self {
            stored: Some(stored),
            ..progress
        })
    }

    pub(crate) fn advance(&mut self, next: u64, _: Settled) {
        (self.next, self.error) = (next, None);
    }

    /// Returns `None` if another worker has changed the checkpoint.
    pub(crate) async fn store(
        mut self,
        broker: &Broker,
        filter: &Filter,
    ) -> Result<Option<Self>, RouteError> {
        let value = Bytes::from(serde_json::to_vec(&self).unwrap_or_default());
        let expected = self.stored.replace(value.clone());
        Ok(broker
            .set_checkpoint(READER, &filter.id, value, expected)
            .await?
            .then_some(self))
    }
}

/// Removes the checkpoint of one deleted filter.
pub(crate) async fn remove(broker: &Broker, filter_id: String) -> Result<(), RouteError> {
    broker.forget_checkpoints(READER, &[filter_id]).await
}

/// Removes the checkpoints of deleted filters.
pub(crate) async fn remove_orphans(broker: &Broker) -> Result<(), RouteError> {
    let mut ids: Vec<String> = Vec::new();
    loop {
        let page = broker
            .checkpoints(READER, ids.last().map(String::as_str), PAGE)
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
    for page in ids.chunks(PAGE) {
        broker.forget_checkpoints(READER, page).await?;
    }
    Ok(())
}
