//! Amazon Managed Service for Apache Flink: runs SQL scripts and JARs on the operator's Flink cluster.
//!
//! Actions write an application's desired state to its catalog row. Workers on the catalog's leader reconcile Flink with it.

mod actions;
mod admin;
mod code;
mod engine;
mod lifecycle;
mod limits;
mod model;
mod resource_types;
mod script;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod workers;

pub use code::Location;
pub use engine::{Engine, FetchCode};
pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Analytics};
