//! Searches of queues and streams.

use serde::{Deserialize, Serialize};

/// One step of `queues/search` or `streams/search`. The search is complete when `after` is None.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SearchStep {
    pub matches: Vec<Match>,
    /// The messages examined in this step, including `unreadable` ones.
    pub scanned: u64,
    pub unreadable: u64,
    /// The number of stored messages. Only the first step reports it.
    pub total: Option<u64>,
    pub after: Option<String>,
}

/// A matching message or record.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Match {
    /// The queue's partition, or the stream's shard number.
    pub partition: u32,
    pub position: u64,
    /// The message ID or sequence number.
    pub id: String,
    pub sent_at_ms: u64,
    pub excerpt: Excerpt,
}

/// The part of a body around the search text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Excerpt {
    pub before: String,
    pub matched: String,
    pub after: String,
}
