//! SNS topics and subscriptions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::common::Origin;

/// `topics/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicList {
    #[serde(flatten)]
    pub origin: Origin,
    pub topics: Vec<Topic>,
    pub after: Option<String>,
}

/// A topic, with its numbers of subscriptions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Topic {
    pub name: String,
    pub fifo: bool,
    pub created_at_ms: u64,
    pub confirmed: u64,
    pub pending: u64,
    pub deleted: u64,
}

/// `topics/show`, with one page of subscriptions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicDetails {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub topic: Topic,
    pub attributes: BTreeMap<String, String>,
    pub tags: BTreeMap<String, String>,
    pub partitions: Vec<u32>,
    pub subscriptions: Vec<Subscription>,
    pub after: Option<String>,
}

/// A subscription. Only push subscriptions have a backlog; only `topics/failing` sets `topic`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Subscription {
    pub number: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    pub protocol: String,
    pub endpoint: String,
    pub confirmed: bool,
    pub owner: String,
    pub created_at_ms: u64,
    pub filter: Option<String>,
    pub attributes: BTreeMap<String, String>,
    pub is_pushed: bool,
    pub backlog: Option<u64>,
    pub oldest_age_ms: Option<u64>,
    pub last_error: Option<DeliveryError>,
}

impl Subscription {
    /// Whether the most recent delivery attempt failed.
    pub fn is_failing(&self) -> bool {
        self.last_error
            .as_ref()
            .is_some_and(|error| !error.delivered_since)
    }
}

/// The last failed delivery attempt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryError {
    pub at_ms: u64,
    pub status: Option<u16>,
    pub detail: String,
    pub delivered_since: bool,
}

/// `topics/failing`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Failing {
    pub at_ms: u64,
    pub subscriptions: Vec<Subscription>,
}

/// `topics/try`. `passes` is the result of the policy in the request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FilterTest {
    pub passes: Option<bool>,
    pub reason: Option<String>,
    pub subscriptions: Vec<FilterResult>,
}

/// Whether a subscription would receive the message.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FilterResult {
    pub number: String,
    pub passes: bool,
    /// Why the subscription would not receive it.
    pub reason: Option<String>,
}
