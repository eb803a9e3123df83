//! Operations that apply to several kinds of resource: queues, streams, tables and topics.

pub(crate) mod dropped_records;
mod listing;
mod policies;
mod scale_out;
mod usage;

use std::sync::Arc;

use levada_router::Hooks;

use crate::broker::Broker;
use crate::state::State;

pub use policies::PolicyEdit;

/// Registers the handler of usage requests, and runs the scale-out task for each local replica.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    usage::register_hooks(hooks, &state.usage);
    let state = state.clone();
    hooks.replica_tasks.push(Box::new(move |router, group| {
        Box::pin(scale_out::run(Broker::new(router, state.clone()), group))
    }));
}
