//! Messaging between the services on different nodes. The payloads are opaque to the broker.

mod broadcast;
mod owners;
mod queries;

use std::sync::Arc;

use levada_router::Duties;

use crate::state::State;

pub(crate) use broadcast::reachable_peers;

/// Registers the handlers of peer requests.
pub(crate) fn add_duties(duties: &mut Duties, state: &Arc<State>) {
    owners::add_duties(duties, &state.homes);
    queries::add_duties(duties, state);
    broadcast::add_duties(duties, &state.listeners);
}
