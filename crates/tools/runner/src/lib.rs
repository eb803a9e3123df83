//! Runs AWS Lambda functions as plain processes, without containers, and delivers a broker's invocations to them.
//!
//! This crate is only a client of the broker. Each slot has one child and one channel to the nodes. Nodes and children
//! can restart independently of each other. No child outlives the supervisor.
//!
//! - `slot` restarts a child and fetches its events; `child` runs them.
//! - `api` is the Lambda Runtime API; `process`, `log` and `memory` manage a child's resources.
//! - `host` runs uploaded code for `levada functions host`, with the runtime clients in `runtimes/`.
//! - `node` sends requests to the broker. `limits` has all limits.
//!
//! `levada functions run` calls [`run`], and each child calls [`become_child`] to execute the function.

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
