//! A queue with its settings, parsed from the catalog row, and the types of a receive.

use std::collections::BTreeMap;

use levada_engine::partition_of_group;
use levada_engine::proto::{QueueRow, Record};
use levada_types::{
    AccountId, PartitionId, QueueArn, QueueName, Receipt, Region, ResourceId, Timestamp,
};

/// An immutable snapshot of a queue's definition.
#[derive(Clone, Debug)]
pub struct Queue {
    /// The ID, which is never reused.
    pub id: ResourceId,
    /// Increases with every change of the attributes.
    pub version: u64,
    /// The owning account.
    pub account: AccountId,
    /// The region.
    pub region: Region,
    /// The name.
    pub name: QueueName,
    /// The ARN, formatted in advance because every request is authorized against it.
    pub arn: Box<str>,
    /// Attributes as they were set, verbatim; defaults are not filled in.
    pub attributes: BTreeMap<String, String>,
    /// The tags.
    pub tags: BTreeMap<String, String>,
    /// The partitions that store the queue's messages.
    pub partitions: Vec<PartitionId>,
    /// The creation time.
    pub created_at: Timestamp,
    /// The time of the last change of the attributes.
    pub modified_at: Timestamp,
    /// The time of the last purge, or zero.
    pub purged_at: Timestamp,
    /// The parsed attributes that sends and receives use.
    pub settings: QueueSettings,
    /// For a delivery queue (the hidden queue of messages to push to an SNS subscriber), the ID of its subscription.
    pub subscription: Option<u64>,
}

/// The parsed queue attributes that sends and receives use. Unset attributes have AWS's defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueSettings {
    /// Whether this is a FIFO queue.
    pub fifo: bool,
    /// FIFO: the deduplication ID defaults to the SHA-256 of the body.
    pub content_based_deduplication: bool,
    /// FIFO: deduplication IDs are scoped to the message group.
    pub deduplicate_by_group: bool,
    /// Maximum size of a message's body and attributes.
    pub message_size_max_bytes: u32,
    /// The default wait time of a receive.
    pub wait_time_secs: u32,
    /// The default visibility timeout of a receive.
    pub visibility_timeout_secs: u32,
    /// The default delay of a message.
    pub delay_secs: u32,
}

impl Queue {
    /// Parses a catalog row. Returns `None` for an invalid account, region or name, which writers never store.
    pub fn from_row(row: &QueueRow) -> Option<Self> {
        let arn = QueueArn {
            region: row.region.parse().ok()?,
            account: row.account.parse().ok()?,
            name: row.name.parse().ok()?,
        };
        Some(Self {
            id: ResourceId(row.queue),
            version: row.version,
            arn: arn.to_string().into(),
            account: arn.account,
            region: arn.region,
            name: arn.name,
            attributes: row.attributes.clone(),
            tags: row.tags.clone(),
            partitions: row.partitions.iter().copied().map(PartitionId).collect(),
            created_at: Timestamp::from_millis(row.created_at),
            modified_at: Timestamp::from_millis(row.modified_at),
            purged_at: Timestamp::from_millis(row.purged_at),
            settings: QueueSettings::from_attributes(&row.attributes),
            subscription: Some(row.subscription).filter(|number| *number != 0),
        })
    }
}

/// The partitions in which a receive may find messages, with the ID and version of their queue.
#[derive(Clone, Debug)]
pub(crate) struct PartitionSet {
    pub(crate) id: ResourceId,
    pub(crate) version: u64,
    pub(crate) partitions: Vec<PartitionId>,
}

impl Queue {
    pub(crate) fn partition_set(&self) -> PartitionSet {
        PartitionSet {
            id: self.id,
            version: self.version,
            partitions: self.partitions.clone(),
        }
    }

    /// Whether this is a FIFO queue whose message groups are spread over several partitions.
    pub fn is_partitioned_fifo(&self) -> bool {
        self.settings.fifo && self.partitions.len() > 1
    }

    /// The sequence number of the FIFO message at a position in a partition. It is unique in the queue, increases
    /// within each partition, and equals the position if the queue has one partition.
    pub fn sequence(&self, partition: PartitionId, position: u64) -> u64 {
        let index = self.partitions.iter().position(|other| *other == partition);
        position
            .saturating_mul(self.partitions.len() as u64)
            .saturating_add(index.unwrap_or(0) as u64)
    }

    /// Chooses the partition for a message: by message group for a FIFO queue, and round-robin by `rotation` for a
    /// standard queue.
    pub fn partition_for(&self, group: &str, rotation: u64) -> Option<PartitionId> {
        if self.settings.fifo {
            let partitions: Vec<u32> = self.partitions.iter().map(|p| p.0).collect();
            return partition_of_group(group, &partitions);
        }
        let rotation = usize::try_from(rotation % self.partitions.len().max(1) as u64).ok()?;
        self.partitions.get(rotation).copied()
    }
}

impl QueueSettings {
    fn from_attributes(attributes: &BTreeMap<String, String>) -> Self {
        use levada_types::limits as l;
        let number = |name: &str, default: u32| {
            attributes
                .get(name)
                .and_then(|v| v.parse().ok())
                .unwrap_or(default)
        };
        let flag = |name: &str| {
            attributes
                .get(name)
                .is_some_and(|v| v.eq_ignore_ascii_case("true"))
        };
        Self {
            fifo: flag("FifoQueue"),
            content_based_deduplication: flag("ContentBasedDeduplication"),
            deduplicate_by_group: attributes
                .get("DeduplicationScope")
                .is_some_and(|v| v == "messageGroup"),
            message_size_max_bytes: number("MaximumMessageSize", l::MESSAGE_BYTES_MAX as u32),
            wait_time_secs: number("ReceiveMessageWaitTimeSeconds", 0),
            visibility_timeout_secs: number(
                "VisibilityTimeout",
                l::VISIBILITY_TIMEOUT_SECS_DEFAULT,
            ),
            delay_secs: number("DelaySeconds", 0),
        }
    }
}

/// The parameters of a receive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiveOptions {
    /// Maximum number of messages, from 1 to 10.
    pub messages_max: u32,
    /// Overrides the queue's visibility timeout.
    pub visibility_timeout_ms: Option<u64>,
    /// For a FIFO queue, a 16-byte hash of the `ReceiveRequestAttemptId`.
    pub attempt: Option<[u8; 16]>,
    /// How long to wait for the first message.
    pub wait_ms: u64,
}

/// The result of a receive.
#[derive(Clone, Debug, Default)]
pub struct Received {
    /// The messages, each claimed for the caller.
    pub messages: Vec<ReceivedMessage>,
    /// Whether nothing was received because a standard queue has reached its limit of in-flight messages.
    pub over_limit: bool,
}

/// One claimed message.
#[derive(Clone, Debug)]
pub struct ReceivedMessage {
    /// The decoded receipt handle.
    pub receipt: Receipt,
    /// The number of receives, including this one and those before the message became a dead letter.
    pub receive_count: u32,
    /// The time of the first receive.
    pub first_received_at: Timestamp,
    /// The stored message.
    pub record: Record,
}

/// The number of messages in a queue, by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueCounts {
    /// Available to a receive.
    pub ready: u64,
    /// Received, but neither deleted nor visible again.
    pub in_flight: u64,
    /// Not available until their delay ends.
    pub delayed: u64,
}
