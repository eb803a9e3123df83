//! Amazon DynamoDB.

// The type of a request's future nests once per async layer, which exceeds the default limit.
#![recursion_limit = "256"]

mod actions;
mod admin;
mod authorization;
pub mod codec;
mod expiry;
mod resource_types;
mod service;
mod tagging;
mod topology;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, DynamoDb};
