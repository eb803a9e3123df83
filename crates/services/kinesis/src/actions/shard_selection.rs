//! Chooses the shard of each record: by its key or, on a stream with the distribution strategy `AUTO`, by round robin.

use levada_broker::{Stream, StreamRecord, decode_hash_key};
use levada_host::random;

use super::describe::distribution_of;
use crate::codec::{HashKey, RecordDistributionStrategy};

/// Chooses the shards for the records of one request.
pub(super) enum ShardSelector {
    /// By hash key, which preserves the order of records with the same key.
    ByKey,
    /// Contains the index of the next open shard in hash key order. Partition keys are stored but do not affect the
    /// choice.
    RoundRobin(usize),
}

impl ShardSelector {
    /// Round robin begins at a random shard, so that requests with one record reach all shards evenly.
    pub(super) fn new(stream: &Stream) -> Self {
        match distribution_of(&stream.row) {
            RecordDistributionStrategy::UserPartitionKey => Self::ByKey,
            RecordDistributionStrategy::Auto => {
                Self::RoundRobin(random::below(stream.open_shards().len()))
            }
        }
    }

    /// Whether a record must have a key.
    pub(super) const fn needs_key(&self) -> bool {
        matches!(self, Self::ByKey)
    }

    /// Builds the record with the hash key that determines its shard.
    pub(super) fn assign(
        &mut self,
        stream: &Stream,
        partition_key: Option<String>,
        explicit: Option<HashKey>,
        data: bytes::Bytes,
    ) -> StreamRecord {
        let partition_key = partition_key.unwrap_or_default();
        let hash = match self {
            Self::ByKey => {
                explicit
                    .unwrap_or_else(|| HashKey::from_partition_key(&partition_key))
                    .0
            }
            Self::RoundRobin(next) => {
                let count = stream.open_shards().len().max(1);
                let shard = stream.open_shards().nth(*next % count);
                *next += 1;
                shard.map_or(0, |shard| decode_hash_key(&shard.first_hash))
            }
        };
        StreamRecord {
            span: None,
            hash,
            partition_key,
            data,
        }
    }
}

/// The stream's maximum record size in bytes.
pub(super) fn record_bytes_max(stream: &Stream) -> usize {
    stream.row.record_kib_max as usize * 1_024
}

#[cfg(test)]
mod tests {
    use levada_engine::proto::{ShardRow, StreamRow};

    use super::*;

    fn stream(on_demand: bool, distribution: &str) -> Stream {
        let shard = |number: u32, first: u128| ShardRow {
            number,
            first_hash: first.to_be_bytes().to_vec().into(),
            ..ShardRow::default()
        };
        let row = StreamRow {
            account: "000000000000".into(),
            region: "eu-west-3".into(),
            on_demand,
            distribution: distribution.into(),
            shards: vec![shard(0, 0), shard(1, 1 << 100), shard(2, 1 << 127)],
            ..StreamRow::default()
        };
        Stream::from_row(row).expect("valid names")
    }

    #[test]
    fn auto_strategy_assigns_shards_round_robin() {
        let stream = stream(true, "AUTO");
        let mut selector = ShardSelector::new(&stream);
        assert!(!selector.needs_key());
        let mut taken = [0; 3];
        for n in 0..30 {
            // A partition key and even an explicit hash key are ignored.
            let key = (n % 2 == 0).then(|| "same".to_owned());
            let record = selector.assign(&stream, key, Some(HashKey(5)), bytes::Bytes::new());
            let shard = stream.shard_for(record.hash).expect("an open shard");
            taken[shard.number as usize] += 1;
        }
        assert_eq!(taken, [10, 10, 10]);
    }

    #[test]
    fn streams_without_auto_strategy_assign_shards_by_key() {
        for stream in [
            stream(true, ""),
            stream(true, "USER_PARTITION_KEY"),
            stream(false, "AUTO"),
        ] {
            let mut selector = ShardSelector::new(&stream);
            assert!(selector.needs_key());
            let key = Some("key".to_owned());
            let record = selector.assign(&stream, key.clone(), None, bytes::Bytes::new());
            assert_eq!(record.hash, HashKey::from_partition_key("key").0);
            let record = selector.assign(&stream, key, Some(HashKey(5)), bytes::Bytes::new());
            assert_eq!(record.hash, 5);
        }
    }
}
