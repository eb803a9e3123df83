//! Finds the closed shards that expired before a reader had finished them.

use std::collections::BTreeSet;

use levada_broker::{Broker, RouteError, Stream, decode_row};

use super::cursor::ClosedShards;

/// The name of the checkpoint that holds a reader's [`ClosedShards`].
const CHECKPOINT: &str = "closed";

/// A reader's [`ClosedShards`] as last stored. `None` until they are loaded.
#[derive(Default)]
pub(super) struct ExpiredShards(Option<ClosedShards>);

impl ExpiredShards {
    /// Stores the ends of closed shards, and calls `count` with the number and the end of each that has expired.
    ///
    /// # Errors
    /// The checkpoints are unavailable.
    pub(super) async fn update<F: Future<Output = Result<(), RouteError>>>(
        &mut self,
        broker: &Broker,
        reader: &str,
        stream: &Stream,
        running: &BTreeSet<u32>,
        finished: &BTreeSet<u32>,
        count: impl Fn(u32, u64) -> F,
    ) -> Result<(), RouteError> {
        let plan = |previous: &ClosedShards| {
            let mut expired = previous.expired(stream);
            expired.retain(|shard, _| !running.contains(shard));
            let is_unread = |shard, _| !finished.contains(&shard) && !expired.contains_key(&shard);
            (previous.updated(stream, is_unread), expired)
        };
        if self
            .0
            .as_ref()
            .is_some_and(|previous| plan(previous).0 == *previous)
        {
            return Ok(());
        }
        let stored = broker.checkpoints().get(reader, CHECKPOINT).await?;
        let previous = stored
            .as_ref()
            .map(|stored| decode_row("checkpoint of reader", reader, stored))
            .transpose()?
            .unwrap_or_default();
        let (closed, expired) = plan(&previous);
        for (shard, end) in expired {
            count(shard, end).await?;
        }
        let value = serde_json::to_vec(&closed).unwrap_or_default().into();
        let is_stored = closed == previous
            || broker
                .checkpoints()
                .set(reader, CHECKPOINT, value, stored)
                .await?;
        self.0 = is_stored.then_some(closed);
        Ok(())
    }
}
