//! Messaging between the services on different nodes. The payloads are opaque to the broker.

mod broadcast;
mod owners;
mod queries;

use std::sync::Arc;

use levada_router::Hooks;

use crate::state::State;

pub(crate) use broadcast::reachable_peers;

/// Registers the handlers of peer requests.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    owners::register_hooks(hooks, &state.owner_handlers);
    queries::register_hooks(hooks, state);
    broadcast::register_hooks(hooks, &state.listeners);
}
