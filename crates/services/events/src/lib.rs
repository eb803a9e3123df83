//! Amazon EventBridge (CloudWatch Events): event buses, rules, their targets, and API destinations.
//!
//! A bus stores no events. The node that receives an event matches it against the bus's compiled `rules`, and `delivery`
//! writes it to each target before the response. Only a failed delivery is stored, for the `workers` to retry. See ADR 69.

mod actions;
mod admin;
mod api_destinations;
mod delivery;
mod event;
mod fuzzing;
mod limits;
mod metrics;
mod model;
mod resource_types;
mod rules;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod target;
mod topology;
mod workers;

pub use fuzzing::fuzz_rule_setting;
pub use resource_types::RESOURCE_TYPES;
pub use rules::template::Template;
pub use service::{API, EventBridge};
