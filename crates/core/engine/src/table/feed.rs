//! The records that a table appends to its change feeds.

use bytes::Bytes;
use levada_types::attribute::encode_item;
use prost::Message as _;

use super::{Change, Row, Table, key};
use crate::proto::{ChangeFeed, ItemChange, NewRecord, ShardConfig};

/// The retention of change feeds, as in DynamoDB Streams. Replicas must agree on it, so changing it requires a new
/// data format.
pub(crate) const FEED_RETENTION_HOURS: u32 = 24;
/// The length of the partition key's hash at the start of a row's key.
const HASH_BYTES: usize = 8;

impl ChangeFeed {
    /// The configuration that the feed's shard uses until the catalog configures it.
    pub(crate) fn initial_shard_config(&self) -> ShardConfig {
        ShardConfig {
            log: self.log,
            retention_ms: u64::from(FEED_RETENTION_HOURS) * 3_600_000,
            ..ShardConfig::default()
        }
    }
}

impl Table {
    /// The record to append to each feed for a change, with the ID of the feed's shard log. Empty if the item is
    /// unchanged.
    pub(crate) fn feed_records(&self, change: &Change, trace: &Bytes) -> Vec<(u64, NewRecord)> {
        let (before, after) = (change.before.as_ref(), change.after.as_ref());
        if self.config.feeds.is_empty() || before.map(|row| &row.item) == after.map(|row| &row.item)
        {
            return Vec::new();
        }
        let item = after.or(before).map(Row::read).unwrap_or_default();
        let keys = encode_item(&key::attributes(&item, &self.config.key));
        let image = |row: Option<&Row>, is_included: bool| {
            row.filter(|_| is_included)
                .map(|row| row.item.clone())
                .unwrap_or_default()
        };
        let record = |feed: &ChangeFeed| {
            let data = ItemChange {
                keys: keys.clone(),
                old_image: image(before, feed.has_old_image),
                new_image: image(after, feed.has_new_image),
                existed: before.is_some(),
                exists: after.is_some(),
            };
            NewRecord {
                partition_key: levada_types::hex(change.key.get(..HASH_BYTES).unwrap_or_default()),
                data: data.encode_to_vec().into(),
                trace: trace.clone(),
            }
        };
        self.config
            .feeds
            .iter()
            .map(|feed| (feed.log, record(feed)))
            .collect()
    }
}
