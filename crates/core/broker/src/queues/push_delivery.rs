//! Support for the workers that push messages from delivery queues. Each node pushes from the partitions that it leads.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_engine::proto::{Move, MoveOut, command, outcome};
use levada_router::RouteError;
use levada_types::{PartitionId, Receipt, ResourceId, Timestamp, boxed};

use super::messages::Source;
use crate::broker::{Broker, Queues};
use crate::model::{PartitionSet, Queue, ReceiveOptions, Received};
use crate::state::queues::delivery_failures::DeliveryFailure;

/// A message source that is restricted to one partition of a queue.
struct SinglePartition<'a> {
    queue: &'a Queue,
    partition: PartitionId,
}

impl Source for SinglePartition<'_> {
    fn partition_set(&self) -> PartitionSet {
        PartitionSet {
            partitions: vec![self.partition],
            ..self.queue.partition_set()
        }
    }

    fn reconfigure<'a>(
        &'a self,
        broker: &'a Broker,
        partition: PartitionId,
    ) -> BoxFuture<'a, Result<(), RouteError>> {
        self.queue.reconfigure(broker, partition)
    }
}

impl Queues {
    /// Waits until a delivery queue has claimable messages in partitions that this node leads, and returns those
    /// partitions. Each partition is reported once, so the caller must drain it. Only one task may call this method.
    #[boxed]
    pub async fn next_ready_partitions(&self) -> Vec<(Arc<Queue>, PartitionId)> {
        let ready_partitions = &self.state.queues.ready;
        loop {
            let ready = std::mem::take(&mut *ready_partitions.lock());
            let is_unknown = |(queue, _): &(ResourceId, PartitionId)| self.get(*queue).is_none();
            if ready.iter().any(is_unknown) && self.router.catch_up_catalog().await.is_err() {
                // Catching up with the catalog failed, so requeue the partitions and try again.
                ready_partitions.lock().extend(ready);
                continue;
            }
            let partitions: Vec<_> = ready
                .into_iter()
                .filter(|(_, partition)| self.is_leader_of(*partition))
                .filter_map(|(queue, partition)| Some((self.get(queue)?, partition)))
                .filter(|(queue, _)| queue.subscription.is_some())
                .collect();
            if !partitions.is_empty() {
                return partitions;
            }
            ready_partitions.notify.notified().await;
        }
    }

    /// Whether this node leads a partition.
    pub fn is_leader_of(&self, partition: PartitionId) -> bool {
        self.router.leader_group_by_watch(partition).is_some()
    }

    /// Whether a partition has a live majority with free space.
    pub fn accepts_messages(&self, partition: PartitionId) -> bool {
        self.router.accepts_messages(partition)
    }

    /// Resolves when this node leads a partition.
    #[boxed]
    pub async fn wait_until_leader(&self, partition: PartitionId) {
        let mut leadership = self.router.leadership_changes();
        while !self.is_leader_of(partition) && leadership.changed().await.is_ok() {}
    }

    /// Whether this node leads the partition and the queue has a claimable message there.
    pub fn has_claimable(&self, queue: ResourceId, partition: PartitionId) -> bool {
        self.router
            .leader_group_by_watch(partition)
            .is_some_and(|group| {
                group.read(|p| p.queue(queue).is_some_and(|view| view.claimable_now()))
            })
    }

    /// Like [`Self::receive`], from one partition of a queue.
    #[boxed]
    pub async fn receive_from_partition(
        &self,
        queue: &Queue,
        partition: PartitionId,
        options: ReceiveOptions,
    ) -> Result<Received, RouteError> {
        let guarded = self
            .receive_from(&SinglePartition { queue, partition }, options)
            .await?;
        Ok(guarded.confirm().await)
    }

    /// Ends a claim and moves its message to another queue under a new ID. Returns false, without moving it, if the
    /// message has since been deleted or claimed again.
    #[boxed]
    pub async fn move_claimed(
        &self,
        queue: &Arc<Queue>,
        receipt: Receipt,
        group: &str,
        to: &Queue,
        message_id: [u8; 16],
    ) -> Result<bool, RouteError> {
        let Some(to_partition) = to.partition_for(group, receipt.position) else {
            return Ok(false);
        };
        let moved = Move {
            position: receipt.position,
            to_queue: to.id.0,
            to_partition: to_partition.0,
            new_message_id: Bytes::copy_from_slice(&message_id),
            generation: receipt.generation,
        };
        let kind = command::Kind::MoveOut(MoveOut {
            queue: queue.id.0,
            moves: vec![moved],
        });
        match self
            .propose_to_queue(queue.as_ref(), receipt.partition, kind)
            .await?
        {
            outcome::Kind::MoveOut(out) => Ok(out.moved == 1),
            _ => Err(RouteError::Unavailable),
        }
    }

    /// Records a failed delivery from a delivery queue, in a partition that this node leads.
    pub fn record_delivery_failure(
        &self,
        queue: ResourceId,
        partition: PartitionId,
        failure: DeliveryFailure,
    ) {
        self.state
            .queues
            .failures
            .record((queue, partition), failure);
    }

    /// Records that a message was delivered.
    pub fn record_delivery(&self, queue: ResourceId, partition: PartitionId, at: Timestamp) {
        self.state
            .queues
            .failures
            .record_success((queue, partition), at);
    }
}
