//! Topics: their rows in the catalog, their subscriptions, and publishing to a topic's parts.
//!
//! The caller decides who gets a message, from an [`crate::Audience`]: the confirmed subscriptions of one version of the
//! topic. A part refuses a message that was made for an older version than the part has, and every part has the new
//! version before a change is answered: no node's publish misses a subscription that was acknowledged before.

mod archive;
mod fan_out;
mod lifecycle;
mod lookup;
mod publish;
mod reconciler;

pub use archive::ReplayWatch;
pub use fan_out::{FanOutPage, PendingFanOut};
pub use lifecycle::Subscribed;
pub use publish::{Destination, Outgoing, PublishError};
pub use reconciler::keep_topics;
