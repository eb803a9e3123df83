//! The services workload: EventBridge, Firehose, Lambda, Logs and SNS workers run on every node, and are driven through AWS's APIs.

mod client;
pub(crate) mod destinations;
mod events;
mod ledger;
mod logs;
pub(crate) mod node;
mod resources;
pub(crate) mod scenario;
pub(crate) mod stacks;
