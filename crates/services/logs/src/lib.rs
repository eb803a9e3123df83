//! Amazon CloudWatch Logs: log groups, log streams, filter patterns, subscription filters and metric extraction.
//!
//! A log group is an internal stream, with one shard for its events and one for their index. ADR 68 gives the reasons.

mod actions;
mod destination;
mod limits;
mod metrics;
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

pub use metrics::embedded::has_embedded_metrics;
pub use pattern::Pattern;
pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Logs};
