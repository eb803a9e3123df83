//! A node's in-memory state for queues.

pub(crate) mod delivery_failures;
mod partition_sets;
mod receive_order;

use std::sync::Arc;

use levada_replica::Group;
use levada_router::CatalogCopy;
use levada_types::{AccountId, PartitionId, QueueId, QueueName, Region};

use self::delivery_failures::Failures;
use self::partition_sets::{ReadyParts, RemotePolls};
use self::receive_order::Turns;
use super::row_cache::Cached;
use crate::model::Queue;

/// What this node keeps of queues.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) by_name: Cached<(AccountId, Region, QueueName), Queue>,
    pub(crate) by_number: Cached<QueueId, Queue>,
    /// Parts of delivery queues with messages for subscriptions' endpoints.
    pub(crate) ready: ReadyParts,
    /// The last failed delivery of each such part.
    pub(crate) failures: Failures,
    /// Long polls at leaders on other nodes, on behalf of the polls that are parked here.
    pub(crate) remote: RemotePolls,
    /// Which part a receive asks first.
    pub(crate) turns: Turns,
}

impl State {
    pub(crate) fn numbered(&self, catalog: &CatalogCopy, number: QueueId) -> Option<Arc<Queue>> {
        self.by_number.get(catalog, &number, |catalog| {
            catalog
                .any_queue(number)
                .as_deref()
                .and_then(Queue::from_row)
        })
    }

    /// Messages of a queue became claimable in a part that this node leads. Returns whether the queue is known.
    pub(crate) fn note_ready(
        &self,
        catalog: &CatalogCopy,
        queue: QueueId,
        partition: PartitionId,
    ) -> bool {
        // A queue that this node's catalog does not have yet may be a delivery queue: the worker catches up with the
        // catalog.
        let known = self.numbered(catalog, queue);
        let is_pushed = match &known {
            Some(queue) => queue.subscription.is_some(),
            None => catalog.is_unheard_of(queue),
        };
        if is_pushed {
            self.ready.note(queue, partition);
        }
        known.is_some()
    }

    /// This node has begun to lead the partition: notes what is claimable there already.
    pub(crate) fn take_over(&self, catalog: &CatalogCopy, group: &Group) {
        self.failures.forget(group.id());
        let claimable: Vec<QueueId> = group.read(|p| {
            let is_claimable = |id: &QueueId| p.queue(*id).is_some_and(|v| v.claimable_now());
            p.queues().filter(is_claimable).collect()
        });
        for queue in claimable {
            self.note_ready(catalog, queue, group.id());
        }
    }
}
