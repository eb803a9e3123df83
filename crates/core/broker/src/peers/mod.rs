//! Messaging between the services on different nodes. The payloads are opaque to the broker.

mod broadcast;
mod owners;

use levada_router::Duties;

use crate::state::State;

pub(crate) use broadcast::reachable_peers;

/// Registers the handlers of peer requests.
pub(crate) fn add_duties(duties: &mut Duties, state: &State) {
    owners::add_duties(duties, &state.homes);
    broadcast::add_duties(duties, &state.listeners);
}
