//! Amazon SNS.
//!
//! `actions` handles requests, and `publisher` sends a message to queues, or stores it for `fan_out`. Pushed messages
//! wait in an internal delivery queue, which the workers in [`deliver`] drain.

// The type of a request's future nests once per async layer, which exceeds the default limit.
#![recursion_limit = "256"]

mod actions;
mod admin;
mod admission;
mod authorization;
mod certificates;
pub mod codec;
pub mod deliver;
mod document_signer;
mod fan_out;
mod filters;
mod limits;
mod outbox_store;
mod platform_store;
mod publisher;
mod queue_policy;
mod recipients;
mod replays;
mod resource_types;
mod service;
mod sign;
mod signer;
mod signing_load;
mod sms;
mod state;
mod subscription_arn;
mod tagging;
mod target;
mod topic;
pub mod transport;
mod variants;

pub use limits::FanOutLimits;
pub use resource_types::RESOURCE_TYPES;
pub use service::{API, Sns, SnsOptions};
pub use sign::SigningError;
pub use signer::MessageSigner;

#[cfg(test)]
#[allow(dead_code, reason = "the tests of the HTTP client use the rest")]
#[path = "../../../platform/outbound/src/mock_server.rs"]
mod mock_server;
