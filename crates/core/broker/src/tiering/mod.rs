//! The tiering worker: moves old blocks of the shards that this node leads to the object store, and deletes expired
//! objects (ADR 65).
//!
//! Its loops are independent, so a request that hangs in one does not delay the others. Correctness does not depend on
//! leadership: the partition's state machine accepts or rejects each command.

mod delete;
mod limit;
mod marker;
mod owner;
mod plan;
mod reupload;
mod schedule;
mod scrub;
mod status;
mod store_check;
mod timing;
mod upload;

use std::sync::Arc;

use levada_router::{Hooks, method};

use crate::broker::Broker;
use crate::state::State;

pub use scrub::scrub_tiered;
pub use status::{TIERING_TASK, TieringStatus};

/// Runs the tiering worker until the node stops. Returns immediately if tiered storage is not configured.
pub async fn run_tiering(broker: Broker) {
    if let Some(options) = &broker.router.records().tier.options {
        futures::join!(
            limit::run(&broker, options),
            store_check::run(&broker, options),
            upload::run(&broker, options),
            delete::run(&broker, options),
        );
    }
}

/// Registers the handlers of peer requests.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    hooks.register_handler(method::TIER_LIMIT, state, |_, state, request| async move {
        limit::handle_request(&state.tiering, request)
    });
    hooks.register_handler(method::FIND_OBJECT, state, |router, _, request| {
        scrub::handle_find_object(router, request)
    });
    hooks.register_handler(method::REPAIR_OBJECT, state, |router, state, request| {
        reupload::handle_request(Broker::new(router, state), request)
    });
    hooks.register_handler(method::TIER_STATUS, state, |router, state, _| async move {
        let status = Broker::new(router, state).tiering_status();
        serde_json::to_vec(&status)
            .map(Into::into)
            .map_err(method::malformed)
    });
}
