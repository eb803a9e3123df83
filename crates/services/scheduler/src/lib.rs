//! Amazon EventBridge Scheduler. A group is a catalog row, and each schedule is a timer in a data partition (ADR 81).

mod actions;
mod admin;
mod failures;
mod limits;
mod listing;
mod model;
mod progress;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod target;
mod timetable;
mod topology;
mod universal;
mod worker;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Scheduler};
pub use target::fuzz_schedule;
