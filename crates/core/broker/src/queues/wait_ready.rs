//! Waits for messages without claiming them, for callers that must acquire a worker before they receive.

use std::sync::Arc;

use levada_router::RouteError;
use levada_types::{PartitionId, ResourceId, boxed};
use tokio::time::{Duration, Instant};

use super::messages::{LatestQueue, Source as _};
use crate::broker::Queues;
use crate::model::Queue;

impl Queues {
    /// The bytes that a queue stores in these partitions, if local replicas have all those messages in memory.
    pub fn resident_bytes(&self, queue: ResourceId, partitions: &[PartitionId]) -> Option<usize> {
        let partition_bytes = |partition: &PartitionId| {
            let route = self.router.route(*partition)?;
            route.serving_group()?.read(|state| {
                state.queue_footprint(queue).map_or(Some(0), |log| {
                    (log.block_count() == 0).then_some(log.tail_bytes() as usize)
                })
            })
        };
        partitions.iter().map(partition_bytes).sum()
    }

    /// Waits up to `wait` for a claimable message. `was_empty` means that the caller has just found none, so a
    /// partition without a local replica counts only when its leader reports a message.
    ///
    /// # Errors
    /// Too many queue partitions are already watched on other nodes.
    #[boxed]
    pub async fn await_claimable(
        &self,
        queue: &Arc<Queue>,
        was_empty: bool,
        wait: Duration,
    ) -> Result<(), RouteError> {
        let deadline = Instant::now() + wait;
        let parked = self.router.waiters().park(queue.id);
        loop {
            let partition_set = LatestQueue(self, queue).partition_set();
            self.watch_remote_partitions(&partition_set)?;
            // Register for wake-ups before checking for messages, so that none is missed before the wait.
            let mut notified = std::pin::pin!(parked.notify.notified());
            notified.as_mut().enable();
            let is_claimable = |partition| {
                let has_replica = self
                    .router
                    .route(partition)
                    .is_some_and(|r| r.serving_group().is_some());
                (has_replica || !was_empty) && self.may_have_claimable(queue.id, partition)
            };
            if partition_set.partitions.iter().copied().any(is_claimable) {
                return Ok(());
            }
            // A partition without a local replica cannot be checked, so any wake-up is assumed to mean that it has a
            // message.
            let is_remote = |partition| {
                self.router
                    .route(partition)
                    .is_none_or(|r| r.serving_group().is_none())
            };
            let is_woken = tokio::time::timeout_at(deadline, notified).await.is_ok();
            if !is_woken || partition_set.partitions.iter().copied().any(is_remote) {
                return Ok(());
            }
        }
    }
}
