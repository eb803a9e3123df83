//! Amazon CloudWatch: time series, metric math, alarms and stored dashboards.

// A request is one future, and each layer below adds a level to its type.
#![recursion_limit = "256"]

mod actions;
mod admin;
mod alarms;
mod builtin;
mod exporter;
mod extracted;
mod limits;
mod model;
mod point;
pub mod query;
mod resource_types;
mod series;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod store;
mod workers;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, CloudWatch};

// These items and `query` are public for the fuzz targets.
pub use alarms::rule::Rule;
pub use point::Point;
pub use shapes::MetricDataQuery;
