//! Amazon SNS.
//!
//! `actions` handles requests, and `publisher` fans a message out to queues. Each push subscription has an internal delivery
//! queue, which the workers in [`deliver`] drain.

// A request is one future, and each layer below adds a level to its type.
#![recursion_limit = "256"]

mod actions;
mod admin;
mod authorization;
mod certificates;
mod cross_account;
pub mod deliver;
mod documents;
mod filters;
mod forms;
mod limits;
mod platform_store;
mod publisher;
mod recipients;
mod replays;
mod resource_types;
mod service;
mod signer;
mod signing_load;
mod sms;
mod state;
mod subscription_arn;
mod tagging;
mod topic;

pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Sns, SnsOptions};
pub use signer::MessageSigner;
