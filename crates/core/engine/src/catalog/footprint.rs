//! Estimates the memory that each catalog row takes on every node, and determines the account that it counts against.
//!
//! An estimate ignores versions, timestamps and statuses, so it changes only when a command targets that row.

use std::collections::BTreeMap;

use levada_types::AccountId;
use levada_types::memory::of_text;

use crate::proto::{CreateQueue, QueueRow, StreamRow, SubscriptionRow, TableRow, TopicRow};

/// The estimated fixed memory cost of a catalog row and its index entries.
const ROW_OVERHEAD_BYTES: u64 = 1_024;
/// The estimated memory of an attribute or tag, excluding its text.
const ATTRIBUTE_OVERHEAD_BYTES: u64 = 128;
/// The estimated memory of an empty queue, shard or table in one partition.
const PARTITION_STATE_BYTES: u64 = 2_048;
/// The memory of a partition's or a shard's entries in the catalog.
const PARTITION_ENTRY_BYTES: u64 = 192;
/// The part of the fixed cost of a row that a subscription or a value does not need.
const COMPACT_ROW_SAVING_BYTES: u64 = 768;
/// The estimated memory of one topic partition. A topic with three partitions takes about 3.4 KiB in total.
const TOPIC_PARTITION_BYTES: u64 = 768;
/// The estimated memory of an idle background worker, such as that of a delivery stream or pipe.
const IDLE_WORKER_BYTES: u64 = 24 * 1_024;
/// The kinds of catalog key-value entries for which each entry has its own background worker.
const WORKER_VALUE_KINDS: [&str; 4] = ["firehose", "function", "function-mapping", "pipes/pipe"];
/// Appended to a region to form the pseudo-region that holds the streams of its log groups.
pub const LOG_GROUP_REGION_SUFFIX: &str = "-logs";
const ACCOUNT_ID_DIGITS: usize = 12;
/// The kinds of catalog values that belong to no account: cluster settings, and small index rows whose count is bounded
/// by other limits.
pub(super) const CLUSTER_VALUE_KINDS: [&str; 8] = [
    "auth",
    "backup",
    "iam/account-alias",
    "iam/key",
    "iam/secret",
    "quota",
    "quota-revision",
    "tiering-marker",
];

/// The estimated memory of a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Footprint {
    /// The account that the row counts against; `None` for a cluster-wide row.
    pub(super) owner: Option<AccountId>,
    /// The bytes that count against the metadata quota. They include the resource's empty state in its partitions.
    pub(super) bytes: u64,
    /// The memory of the row and of what nodes derive from it, without the state that partitions count themselves.
    pub(super) memory: u64,
}

impl Footprint {
    fn new(account: &str, name: &str, partition_count: usize, content_bytes: u64) -> Self {
        let bytes = ROW_OVERHEAD_BYTES + of_text(name) + content_bytes;
        let row = Self {
            owner: account.parse().ok(),
            bytes,
            memory: bytes,
        };
        row.with_partitions(partition_count)
    }

    pub(super) fn with_partitions(self, added: usize) -> Self {
        Self {
            bytes: self.bytes + added as u64 * PARTITION_STATE_BYTES,
            memory: self.memory + added as u64 * PARTITION_ENTRY_BYTES,
            ..self
        }
    }

    pub(super) fn for_queue(row: &QueueRow) -> Self {
        // A delivery queue is counted with its subscription, against the subscriber's account.
        if row.subscription != 0 {
            return Self::default();
        }
        let content = attribute_map_bytes(&row.attributes) + attribute_map_bytes(&row.tags);
        Self::new(&row.account, &row.name, row.partitions.len(), content)
    }

    pub(super) fn for_new_queue(create: &CreateQueue) -> Self {
        let content = attribute_map_bytes(&create.attributes) + attribute_map_bytes(&create.tags);
        Self::new(
            &create.account,
            &create.name,
            create.partitions.len(),
            content,
        )
    }

    pub(super) fn for_stream(row: &StreamRow) -> Self {
        let member = |name, policy, tags| {
            ROW_OVERHEAD_BYTES + of_text(name) + of_text(policy) + attribute_map_bytes(tags)
        };
        let consumers = row
            .consumers
            .iter()
            .map(|one| member(&one.name, &one.policy, &one.tags));
        let queues = row
            .queues
            .iter()
            .map(|one| member(&one.name, &one.policy, &one.tags));
        let content = of_text(&row.policy)
            + of_text(&row.encryption_key)
            + attribute_map_bytes(&row.tags)
            + consumers.chain(queues).sum::<u64>()
            + log_subscriptions_max(row) as u64 * IDLE_WORKER_BYTES;
        // Requested shards count immediately, because a resharding cannot be rejected halfway.
        let shards = row.shards.len() + row.desired_shards as usize;
        Self::new(
            &row.account,
            &row.name,
            shards * (1 + row.queues.len()),
            content,
        )
    }

    pub(super) fn for_table(row: &TableRow) -> Self {
        let owner = if row.blob_owner.is_empty() {
            &row.account
        } else {
            &row.blob_owner
        };
        let configs = row.indexes.iter().filter_map(|index| index.config.as_ref());
        let indexes = configs.map(|config| of_text(prost::Message::encode_to_vec(config)));
        let destinations = row.feeds.iter().filter(|feed| !feed.destination.is_empty());
        let workers = destinations.count() as u64 * IDLE_WORKER_BYTES;
        let content = attribute_map_bytes(&row.tags) + indexes.sum::<u64>() + workers;
        Self::new(
            owner,
            &row.name,
            1 + row.indexes.len() + row.feeds.len(),
            content,
        )
    }

    pub(super) fn for_topic(row: &TopicRow) -> Self {
        let partition_bytes = row.partitions.len() as u64 * TOPIC_PARTITION_BYTES;
        let content =
            attribute_map_bytes(&row.attributes) + attribute_map_bytes(&row.tags) + partition_bytes;
        Self::new(&row.account, &row.name, 0, content).less_memory(partition_bytes)
    }

    pub(super) fn for_subscription(row: &SubscriptionRow, queue_partition_count: usize) -> Self {
        Self::new(
            &row.account,
            &row.endpoint,
            queue_partition_count,
            attribute_map_bytes(&row.attributes),
        )
        .less_memory(COMPACT_ROW_SAVING_BYTES)
    }

    /// The estimated memory of a catalog key-value entry. It counts against the account whose ID starts its name.
    pub(super) fn for_value(kind: &str, name: &str, value: &[u8]) -> Self {
        if CLUSTER_VALUE_KINDS.contains(&kind) {
            return Self::default();
        }
        let account = name
            .split_at_checked(ACCOUNT_ID_DIGITS)
            .filter(|(_, rest)| rest.is_empty() || rest.starts_with(['/', ':']));
        Self::new(
            account.map_or("", |(account, _)| account),
            name,
            0,
            of_text(value) + u64::from(WORKER_VALUE_KINDS.contains(&kind)) * IDLE_WORKER_BYTES,
        )
        .less_memory(COMPACT_ROW_SAVING_BYTES)
    }

    fn less_memory(self, bytes: u64) -> Self {
        Self {
            memory: self.memory - bytes,
            ..self
        }
    }
}

/// An upper bound on the number of a log group's subscription filters, found without decoding its settings. 0 for other
/// streams.
pub fn log_subscriptions_max(row: &StreamRow) -> usize {
    if row.region.ends_with(LOG_GROUP_REGION_SUFFIX) {
        row.policy.matches("\"destination\":").count()
    } else {
        0
    }
}

fn attribute_map_bytes(entries: &BTreeMap<String, String>) -> u64 {
    entries
        .iter()
        .map(|(key, value)| ATTRIBUTE_OVERHEAD_BYTES + of_text(key) + of_text(value))
        .sum()
}

#[cfg(test)]
mod tests {
    use levada_types::limits::METADATA_BYTES_DEFAULT;

    use super::*;

    #[test]
    fn default_quota_fits_100_000_topics() {
        let topic = TopicRow {
            name: "n".repeat(128),
            partitions: vec![1; crate::QUEUE_PARTITIONS_DEFAULT],
            ..TopicRow::default()
        };
        assert!(Footprint::for_topic(&topic).bytes * 100_000 <= METADATA_BYTES_DEFAULT);
    }
}
