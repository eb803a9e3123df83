//! Amazon Data Firehose: delivery streams, and the workers that write their records to destinations.
//!
//! Records wait in a replicated stream. The catalog's leader groups them into batches, and commits each batch's record range and
//! object key before it delivers the batch. A retry on any node therefore writes the same records to the same key.

// The type of a request's future nests once per async layer, which exceeds the default limit.
#![recursion_limit = "256"]

mod actions;
mod admin;
pub mod channel;
mod consumers;
mod destination;
mod error_record;
#[doc(hidden)]
pub mod fuzz;
mod ingest;
mod json;
mod model;
mod parquet;
mod processors;
mod query;
mod record;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod sinks;
mod store;
mod store_error;
mod target;
pub mod view;
mod workers;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Firehose};
pub use store::{RetryPolicy, Stores, describe_error, key_pattern, open_bucket, open_bucket_with};
