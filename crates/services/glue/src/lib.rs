//! The databases and tables of the AWS Glue Data Catalog. Firehose reads their columns to write Parquet.

mod actions;
mod model;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Glue};
