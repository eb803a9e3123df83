//! Queues: their rows in the catalog, and the sending and receiving of messages.
//!
//! A standard queue is stored in several partitions, and a FIFO queue in one. A send goes to the nearest partition. A
//! receive tries the partitions one after another, starting with those that this node leads. A high-throughput FIFO
//! queue has several partitions too, and a send goes to the partition of its message group (`spread_fifo.rs`).

mod claims;
mod counts;
mod guarded_receive;
mod lifecycle;
mod long_poll;
mod messages;
mod move_tasks;
mod peek;
mod push_delivery;
mod remote_polls;
mod removal;
mod spread_fifo;
mod wait_ready;

use std::sync::Arc;

use levada_router::{Hooks, method};

use crate::broker::Broker;
use crate::state::State;

pub use guarded_receive::GuardedReceive;
pub(crate) use messages::{Source, by_partition, restore_request_order};
pub use peek::{
    DeadLetters, MessageState, PEEK_MESSAGES_MAX, PartitionStats, Peek, PeekedMessage,
    QueuePartition,
};

/// Registers the handlers of peer requests, and runs move tasks for each local replica.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    hooks.register_handler(
        method::QUEUE_COUNTS,
        state,
        |router, _, request| async move { counts::handle_request(&router, request).await },
    );
    hooks.register_handler(
        method::AWAIT_MESSAGES,
        state,
        |router, _, request| async move { remote_polls::handle_request(&router, request).await },
    );
    hooks.register_handler(
        method::QUEUE_STATS,
        state,
        |router, state, request| async move {
            peek::handle_stats(&router, &state.queues, request).await
        },
    );
    hooks.register_handler(method::PEEK, state, |router, _, request| async move {
        peek::handle_peek(&router, request).await
    });
    let state = state.clone();
    hooks.replica_tasks.push(Box::new(move |router, group| {
        let broker = Broker::new(router, state.clone());
        Box::pin(move_tasks::run_move_tasks(broker, group))
    }));
}
