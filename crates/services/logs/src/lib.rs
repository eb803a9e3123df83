//! Amazon CloudWatch Logs: log groups, log streams, filter patterns and subscription filters.
//!
//! A log group is an internal stream, with one shard for its events and one for their index. ADR 68 gives the reasons.

mod actions;
mod destination;
mod limits;
mod model;
mod pattern;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod store;
mod target;
mod topology;
mod workers;

pub use pattern::Pattern;
pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Logs};
