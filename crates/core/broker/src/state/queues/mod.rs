//! A node's in-memory state for queues.

pub(crate) mod delivery_failures;
mod partition_sets;
mod receive_order;

use std::sync::Arc;

use levada_replica::Group;
use levada_router::LocalCatalog;
use levada_types::{AccountId, PartitionId, QueueName, Region, ResourceId};

use self::delivery_failures::DeliveryFailures;
use self::partition_sets::{ReadyPartitions, RemotePolls};
use self::receive_order::ReceiveOrder;
use super::row_cache::RowCache;
use crate::model::Queue;

/// The caches and wait lists of queues.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) by_name: RowCache<(AccountId, Region, QueueName), Queue>,
    pub(crate) by_id: RowCache<ResourceId, Queue>,
    /// The partitions of delivery queues that have messages to push.
    pub(crate) ready: ReadyPartitions,
    /// The last failed delivery in each partition of a delivery queue.
    pub(crate) failures: DeliveryFailures,
    /// The requests that wait at remote leaders on behalf of this node's long polls.
    pub(crate) remote: RemotePolls,
    /// Decides which partition a receive tries first.
    pub(crate) receive_order: ReceiveOrder,
}

impl State {
    pub(crate) fn queue_by_id(
        &self,
        catalog: &LocalCatalog,
        number: ResourceId,
    ) -> Option<Arc<Queue>> {
        self.by_id.get(catalog, &number, |catalog| {
            catalog
                .queue_or_delivery_queue(number)
                .as_deref()
                .and_then(Queue::from_row)
        })
    }

    /// Called when messages of a queue become claimable in a partition that this node leads. Returns whether the local
    /// catalog has the queue.
    pub(crate) fn mark_ready(
        &self,
        catalog: &LocalCatalog,
        queue: ResourceId,
        partition: PartitionId,
    ) -> bool {
        // A queue that the local catalog lacks may be a new delivery queue. The worker catches up with the catalog to
        // find out.
        let known = self.queue_by_id(catalog, queue);
        let is_pushed = match &known {
            Some(queue) => queue.subscription.is_some(),
            None => catalog.is_not_yet_known(queue),
        };
        if is_pushed {
            self.ready.insert(queue, partition);
        }
        known.is_some()
    }

    /// Marks the queues that already have claimable messages in a partition that this node has started to lead.
    pub(crate) fn on_became_leader(&self, catalog: &LocalCatalog, group: &Group) {
        self.failures.clear_partition(group.id());
        let claimable: Vec<ResourceId> = group.read(|p| {
            let is_claimable = |id: &ResourceId| p.queue(*id).is_some_and(|v| v.claimable_now());
            p.queues().filter(is_claimable).collect()
        });
        for queue in claimable {
            self.mark_ready(catalog, queue, group.id());
        }
    }
}
