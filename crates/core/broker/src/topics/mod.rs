//! Topics: their rows in the catalog, their subscriptions, and publishing.
//!
//! The caller chooses a message's destinations from [`crate::Subscribers`], the confirmed subscriptions of one version
//! of the topic. A partition rejects a message that was prepared for an older version, and every partition has the new
//! version before a change is acknowledged. A publish on any node therefore never misses an acknowledged subscription.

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
pub use reconciler::run_topic_reconciler;
