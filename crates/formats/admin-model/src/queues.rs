//! SQS queues. A count is None if the leader of a partition did not respond.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::common::Origin;

/// `queues/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueList {
    #[serde(flatten)]
    pub origin: Origin,
    pub queues: Vec<Queue>,
    pub after: Option<String>,
}

/// A queue in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Queue {
    pub name: String,
    pub fifo: bool,
    #[serde(flatten)]
    pub counts: Counts,
    pub dead_letters: Option<DeadLetters>,
}

/// Message counts. `accepted` counts all messages ever sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    pub waiting: Option<u64>,
    pub in_flight: Option<u64>,
    pub delayed: Option<u64>,
    #[serde(rename = "taken")]
    pub accepted: Option<u64>,
    pub oldest_age_ms: Option<u64>,
}

impl Counts {
    /// All stored messages.
    pub fn total(&self) -> Option<u64> {
        Some(self.waiting? + self.in_flight? + self.delayed?)
    }
}

/// The dead-letter queue of a queue.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeadLetters {
    pub queue: String,
    pub receive_count_max: u64,
    pub exists: bool,
    pub messages: Option<u64>,
}

/// `queues/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueDetails {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub queue: Queue,
    pub created_at_ms: u64,
    pub modified_at_ms: u64,
    pub tags: BTreeMap<String, String>,
    #[serde(rename = "dead_letters_of")]
    pub dead_letter_sources: Vec<String>,
    pub partitions: Vec<QueuePartition>,
    /// The first few blocked FIFO groups, oldest first.
    pub blocked_groups: Vec<BlockedGroup>,
}

/// A FIFO group whose messages wait for the in-flight message `message_id`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BlockedGroup {
    pub group: String,
    pub message_id: String,
    pub first_received_at_ms: u64,
    pub visible_at_ms: u64,
    pub blocked_messages: u64,
}

/// The state of a message that is not available.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    InFlight,
    Delayed,
    /// An earlier message of its FIFO group is in flight.
    Blocked,
}

impl State {
    pub const fn label(self) -> &'static str {
        match self {
            Self::InFlight => "in flight",
            Self::Delayed => "delayed",
            Self::Blocked => "blocked",
        }
    }
}

/// `queues/release-messages`: the IDs of the messages that became available.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Released {
    pub released: Vec<String>,
}

/// The share of a queue that is stored in one partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct QueuePartition {
    pub partition: u32,
    pub leader: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_name: Option<String>,
    #[serde(flatten)]
    pub counts: Counts,
}

impl QueuePartition {
    /// The leader's host name, or else its ID.
    pub fn leader_label(&self) -> Option<&str> {
        self.leader_name.as_deref().or(self.leader.as_deref())
    }
}

/// `queues/peek`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Peek {
    pub queue: String,
    pub at_ms: u64,
    pub messages: Vec<Message>,
    pub after: String,
    pub more: bool,
    #[serde(rename = "silent_partitions")]
    pub unavailable_partitions: Vec<u32>,
}

/// A stored message. One that cannot be read has an `error` instead of a body.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Message {
    pub partition: u32,
    pub position: u64,
    pub receive_count: u64,
    pub first_received_at_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<State>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub visible_at_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_at_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_letter_source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deduplication_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_header: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attributes: Option<BTreeMap<String, Attribute>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A message attribute, with a text or a binary value.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Attribute {
    #[serde(rename = "type")]
    pub data_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
}

impl Attribute {
    /// The value, in base64 if it is binary.
    pub fn text(&self) -> &str {
        self.value
            .as_deref()
            .or(self.base64.as_deref())
            .unwrap_or_default()
    }
}

/// `queues/delete-messages` and `queues/redrive-messages`. A `missing` message is in flight or no longer exists.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Removed {
    pub removed: u64,
    pub missing: u64,
}
