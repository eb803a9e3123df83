//! AWS Lambda.
//!
//! Functions run outside the cluster, under `levada functions host` or `run`, which poll any node for jobs. One node
//! owns each function: it holds the pool of those processes (`dispatch`), and reads the function's queues, streams and
//! asynchronous events (`workers`). `actions` implements the API over the rows in `model`.

// A request is one future, and each layer below adds a level to its type.
#![recursion_limit = "256"]

mod actions;
mod admin;
mod api;
mod bounded_json;
mod bucket_destination;
mod consumers;
mod destination;
mod dispatch;
mod error;
mod format;
mod function_urls;
mod limits;
mod metrics;
mod model;
mod packages;
mod ports;
mod recursion;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod source_policy;
mod target;
mod trace;
mod workers;

pub use api::API;
pub use packages::validation::check as check_package;
pub use resource_types::RESOURCE_TYPES;
pub use service::Lambda;
