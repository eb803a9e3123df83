//! The plain-text parameters of AWS Systems Manager. Stacks and the CDK use them to pass names and ARNs between deployments.

mod actions;
mod limits;
mod model;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Ssm};
