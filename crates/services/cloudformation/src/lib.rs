//! AWS CloudFormation: deploys templates as stacks of the other services' resources.
//!
//! `template` and `sam` implement the language, and `plan` validates and compares templates without I/O. `actions` stores each
//! requested operation in `store`, and `workers` executes it. The resource types live with their services.

mod actions;
mod errors;
mod graph;
mod limits;
mod model;
mod plan;
mod registry;
mod responses;
mod sam;
mod service;
mod session;
#[path = "../generated/shapes.rs"]
mod shapes;
mod startup;
mod state;
mod store;
mod tagging;
mod template;
mod topology;
mod workers;

pub use limits::TEMPLATE_BYTES_MAX;
pub use plan::check::check_template;
pub use service::{API, CloudFormation};
