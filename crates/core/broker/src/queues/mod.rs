//! Queues: their rows in the catalog, and the sending and receiving of messages.
//!
//! A standard queue has parts in several partitions, a FIFO queue in one. A send goes to the nearest part; a receive
//! asks the parts in turn, those that this node leads first. A high-throughput FIFO queue has several parts too, and a
//! send goes to the part of its message group (`spread_fifo.rs`).

mod arrivals;
mod changes;
mod counts;
mod failures;
mod guarded;
mod long_poll;
mod messages;
mod move_tasks;
mod peek;
mod queue;
mod ready_parts;
mod remote_polls;
mod removal;
mod spread_fifo;
mod turns;

use std::sync::Arc;

use levada_replica::Group;
use levada_router::{CatalogCopy, Duties, method};
use levada_types::{AccountId, PartitionId, QueueId, QueueName, Region};

use crate::cached::Cached;
use crate::{Broker, broker};

pub(crate) use messages::{Source, by_partition, in_order};
pub(crate) use queue::Parts;

pub use failures::DeliveryFailure;
pub use guarded::GuardedReceive;
pub use peek::{DeadLetters, MessageState, PEEKED_MAX, PartHolds, Peek, PeekedMessage, QueuePart};
pub use queue::{Queue, QueueCounts, QueueSettings, ReceiveOptions, Received, ReceivedMessage};

/// What this node keeps of queues.
#[derive(Default)]
pub(crate) struct State {
    by_name: Cached<(AccountId, Region, QueueName), Queue>,
    by_number: Cached<QueueId, Queue>,
    /// Parts of delivery queues with messages for subscriptions' endpoints.
    ready: ready_parts::ReadyParts,
    /// The last failed delivery of each such part.
    failures: failures::Failures,
    /// Long polls at leaders on other nodes, on behalf of the polls that are parked here.
    remote: remote_polls::RemotePolls,
    /// Which part a receive asks first.
    turns: turns::Turns,
}

impl State {
    fn numbered(&self, catalog: &CatalogCopy, number: QueueId) -> Option<Arc<Queue>> {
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

/// Registers the answers to other nodes, and runs move tasks for each local copy.
pub(crate) fn add_duties(duties: &mut Duties, state: &Arc<broker::State>) {
    duties.answer(method::COUNTS, state, |router, _, question| async move {
        counts::answer(&router, question).await
    });
    duties.answer(method::AWAIT, state, |router, _, question| async move {
        remote_polls::answer(&router, question).await
    });
    duties.answer(method::LOOK, state, |router, state, question| async move {
        peek::answer_look(&router, &state.queues, question).await
    });
    duties.answer(method::PEEK, state, |router, _, question| async move {
        peek::answer_peek(&router, question).await
    });
    let state = state.clone();
    duties.beside_copies.push(Box::new(move |router, group| {
        let broker = Broker::new(router, state.clone());
        Box::pin(move_tasks::run_moves(broker, group))
    }));
}
