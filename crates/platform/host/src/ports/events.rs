//! How services emit events to EventBridge.

use levada_types::{AccountId, Region};

use crate::host::Host;
use crate::service::Pending;

/// EventBridge.
pub trait Events: Send + Sync {
    /// Puts an event on its account's default bus. Success means that the event is durable for every matching target.
    fn put<'a>(&'a self, host: &'a Host, event: ServiceEvent) -> Pending<'a, ()>;
}

/// An event that a service emits about one of its resources.
#[derive(Clone, Debug)]
pub struct ServiceEvent {
    /// The resource's owner.
    pub account: AccountId,
    /// The resource's region.
    pub region: Region,
    /// For example `aws.s3`.
    pub source: &'static str,
    /// For example `Object Created`.
    pub detail_type: &'static str,
    /// The ARNs that the event concerns.
    pub resources: Vec<String>,
    /// When the event occurred.
    pub time_ms: u64,
    /// A JSON object.
    pub detail: String,
}
