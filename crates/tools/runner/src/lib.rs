//! Runs functions written for AWS Lambda as plain processes, without containers, and brings them the invocations of a broker.
//!
//! It is a client of the broker and knows nothing of how that works. Each slot has one child, and one way to the nodes; a node
//! may come and go, and a child too, without the other hearing of it. No child outlives the supervisor.
//!
//! - `slot` keeps a child alive and brings it events; `child` has it work on them.
//! - `api` is the Lambda Runtime API, `process`, `log` and `memory` are what else a child is made of.
//! - `host` runs uploaded code for `levada functions host`, with the runtime clients in `runtimes/`.
//! - `node` asks the broker. `limits` has every bound.
//!
//! The binary's `levada functions run` calls [`run`], and [`become_child`] in each child before it is the function.

mod api;
mod child;
mod environment;
mod function;
mod host;
mod limits;
mod log;
mod log_shipper;
mod memory;
mod node;
mod output;
mod process;
mod run;
mod slot;
#[cfg(test)]
mod tests;

pub use child::Ending;
pub use host::{HostConfig, SandboxMode, host};
pub use levada_wire::lambda::SESSION_USE_SECS_MAX;
pub use limits::CONCURRENCY_MAX;
pub use node::requests::{Source, SourceError};
pub use process::{CommandError, become_child};
pub use run::{Config, RunError, run};
