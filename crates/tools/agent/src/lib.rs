//! The agent: follows files and sends what is written to them to a stream or a queue.
//!
//! It is a client of AWS's API and knows nothing of how a broker works: no engine, storage, cluster or gateway. It
//! guarantees that each record of a file is sent at least once, in the file's order, and that a rotated file is read to
//! its end before the one that took its place. Memory is bounded by `limits.rs`: a slow broker slows reading.
//!
//! - `tailer` finds files and reads them; it is synchronous, and given the time.
//! - `text`, `split` and `convert` turn bytes into records. Pure.
//! - `send` sends a batch to the broker, and retries until it is accepted.
//! - `flow` connects `tailer` and `send`; `checkpoint` stores what was acknowledged.
//!
//! The binary's `levada agent` calls [`Config::load`], [`Config::describe`] and [`run`].
#![expect(
    clippy::disallowed_methods,
    reason = "the agent runs only its own user's patterns"
)]

mod archive;
mod batch;
mod checkpoint;
pub mod config;
mod convert;
mod flow;
mod glob;
mod identity;
mod limits;
mod run;
mod send;
mod series;
mod split;
mod status;
mod tailer;
mod text;

pub use config::{Config, ConfigError};
pub use run::{RunError, run};
