//! Amazon EventBridge Pipes, which also forward records to and from remote endpoints (ADR 82).
//!
//! A pipe stores no records. Its `workers` read the source, pass each batch through the `pipeline`, and settle what the
//! target has confirmed.

mod actions;
mod admin;
mod consumers;
mod event;
mod limits;
mod model;
mod pipe;
mod pipeline;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod stage;
mod template;
mod topology;
mod workers;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Pipes};
pub use template::fuzz_template;
