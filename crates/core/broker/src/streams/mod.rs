//! Streams: their rows in the catalog, reads from and writes to shards, and how shards are split and merged.
//!
//! A record's hash key selects one of the open shards. A shard that is being replaced is closed first, and its children
//! accept records only after that has been applied, which preserves the order of each key's records. A writer that
//! finds a shard closed waits for the children.

mod lifecycle;
mod on_demand;
mod queues;
mod read;
mod read_local;
mod reconciler;
mod reshard;
mod subscribe;
mod watch;
mod write;

use std::sync::Arc;

use levada_router::{Hooks, method};

use crate::state::State;

pub use lifecycle::StreamCounts;
pub use queues::{RecordSet, StreamQueue, StreamReceipt};
pub use read::ShardEnds;
pub use read_local::ShardRead;
pub use reconciler::run_stream_reconciler;
pub use reshard::Resharding;
pub use watch::StreamWatch;
pub use write::{RecordOutcome, StreamRecord};

/// Registers the handlers of peer requests.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    hooks.register_handler(
        method::READ_SHARD,
        state,
        |router, state, request| async move {
            read::handle_read(&router, &state.streams.read_budgets, request).await
        },
    );
    hooks.register_handler(method::SHARD_ENDS, state, |router, _, request| async move {
        read::handle_shard_ends(&router, request).await
    });
    hooks.register_handler(
        method::SHARD_SUBSCRIBED,
        state,
        |router, state, request| async move {
            subscribe::handle_request(&router, &state.streams.subscriptions, request)
        },
    );
}
