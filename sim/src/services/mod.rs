//! The services workload: the workers of all services that deliver records run on every node, and are driven through AWS's APIs.

mod client;
pub(crate) mod destinations;
mod events;
mod ledger;
mod logs;
pub(crate) mod node;
mod notifications;
mod pipes;
mod resources;
pub(crate) mod scale;
pub(crate) mod scenario;
pub(crate) mod space;
pub(crate) mod stacks;
