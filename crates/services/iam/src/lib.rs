//! AWS Identity and Access Management.
//!
//! The stored users, roles and policies belong to `levada-identity`, because every service authenticates with them. This crate
//! is their management API.

mod actions;
mod admin;
mod authorization;
mod call;
mod rebinding;
mod resource_types;
mod service;
#[path = "../generated/shapes.rs"]
mod shapes;
mod views;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Iam};
