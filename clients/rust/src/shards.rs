//! Lists the shards of a stream, and maps hash keys to them.

use std::sync::Arc;

use aws_sdk_kinesis::Client;
use aws_sdk_kinesis::types::{Shard as SdkShard, ShardFilter};

use crate::error::{CallError, within};
use crate::hash::{HashKey, HashRange};
use crate::limits::{CALL_TIMEOUT, PAGES_MAX};

/// A shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shard {
    pub(crate) id: Arc<str>,
    pub(crate) range: HashRange,
    /// The shard that was split, or the two that were merged.
    pub(crate) parents: Vec<String>,
    /// Whether the shard accepts no more records.
    pub(crate) closed: bool,
}

/// Lists the shards that match the filter. Without a filter, lists all shards, including closed ones.
pub(crate) async fn list(
    client: &Client,
    stream: &str,
    filter: Option<ShardFilter>,
) -> Result<Vec<Shard>, CallError> {
    const ACTION: &str = "ListShards";
    let mut shards = Vec::new();
    let mut token = None;
    for _ in 0..PAGES_MAX {
        let page = match token {
            Some(token) => client.list_shards().next_token(token),
            None => client
                .list_shards()
                .stream_name(stream)
                .set_shard_filter(filter.clone()),
        };
        let page = within(ACTION, CALL_TIMEOUT, page.send()).await?;
        for received in page.shards() {
            let shard = Shard::read(received);
            shards.push(
                shard.ok_or_else(|| {
                    CallError::malformed(ACTION, "valid hash key range for a shard")
                })?,
            );
        }
        token = page.next_token;
        if token.is_none() {
            return Ok(shards);
        }
    }
    Err(CallError::malformed(
        ACTION,
        "final page within the page limit",
    ))
}

impl Shard {
    fn read(received: &SdkShard) -> Option<Self> {
        let range = received.hash_key_range()?;
        let parents = [
            received.parent_shard_id(),
            received.adjacent_parent_shard_id(),
        ];
        let numbers = received.sequence_number_range();
        Some(Self {
            id: received.shard_id().into(),
            range: HashRange::parse(range.starting_hash_key(), range.ending_hash_key())?,
            parents: parents.into_iter().flatten().map(str::to_owned).collect(),
            closed: numbers.is_some_and(|range| range.ending_sequence_number().is_some()),
        })
    }
}

/// The open shards, ordered by hash key.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShardMap {
    open: Vec<Shard>,
    closed: Vec<Shard>,
}

impl ShardMap {
    pub(crate) fn new(shards: Vec<Shard>) -> Self {
        let (closed, mut open): (Vec<_>, Vec<_>) = shards.into_iter().partition(|s| s.closed);
        open.sort_by_key(|shard| shard.range.first);
        Self { open, closed }
    }

    /// The number of open shards.
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// The open shard with this index.
    pub(crate) fn get(&self, index: usize) -> Option<&Shard> {
        self.open.get(index)
    }

    /// The index of the open shard for a hash key. For a gap seen during resharding, returns the preceding shard; the
    /// service makes the final decision.
    pub(crate) fn place_of(&self, key: HashKey) -> usize {
        let behind = self.open.partition_point(|shard| shard.range.first <= key);
        behind.saturating_sub(1)
    }

    /// The hash key range of an open or closed shard.
    pub(crate) fn range_of(&self, id: &str) -> Option<HashRange> {
        let mut all = self.open.iter().chain(&self.closed);
        all.find(|shard| &*shard.id == id).map(|shard| shard.range)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Shards that divide the hash key space evenly.
    pub(crate) fn even(count: u128) -> Vec<Shard> {
        let width = u128::MAX / count;
        let first = |n: u128| if n == 0 { 0 } else { n * width + 1 };
        (0..count)
            .map(|n| Shard {
                id: format!("shardId-{n:012}").into(),
                range: HashRange {
                    first: HashKey::new(first(n)),
                    last: if n + 1 == count {
                        HashKey::MAX
                    } else {
                        HashKey::new(first(n + 1) - 1)
                    },
                },
                parents: Vec::new(),
                closed: false,
            })
            .collect()
    }

    proptest! {
        #[test]
        fn hash_key_maps_to_shard_that_contains_it(count in 1_u128..50, number: u128) {
            let key = HashKey::new(number);
            let mut shards = even(count);
            shards.reverse();
            let map = ShardMap::new(shards);
            let shard = map.get(map.place_of(key)).unwrap();
            prop_assert!(shard.range.contains(key));
        }
    }
}
