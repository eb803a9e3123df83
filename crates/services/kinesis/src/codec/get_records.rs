//! `GetRecords`.

use levada_types::limits::GET_RECORDS_MAX;
use levada_wire::model::{input, output};
use levada_wire::protocol::member::{Blob, EpochTime};

use super::constraint::{SHARD_ITERATOR, STREAM_ARN};
use super::shape::ResponseShape;
use super::{EncryptionType, HashKeyRange, SequenceNumber, Shape, ShardId, Violations};
use crate::codec::constraint::Constraints;

input! {
    /// Reads records from a position in a shard.
    pub struct GetRecordsRequest {
        /// The iterator from [`super::GetShardIteratorResponse`] or from the previous read.
        pub shard_iterator: Option<String>,
        /// The maximum number of records, from 1 to 10,000.
        pub limit: Option<i64>,
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// Whether to only validate and authorize the request.
        pub dry_run: Option<bool>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for GetRecordsRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text(
            "shardIterator",
            &self.shard_iterator,
            &SHARD_ITERATOR.required(),
        );
        violations.int("limit", self.limit, 1..=GET_RECORDS_MAX);
        violations.text("streamARN", &self.stream_arn, &STREAM_ARN);
        violations.stream_id(&self.stream_id);
    }
}

output! {
    /// The records that were read. At the end of a closed shard, the next iterator is absent *and* there are child
    /// shards; before the end, neither is true. KCL rejects any other combination.
    pub struct GetRecordsResponse {
        /// The records, in order.
        pub records: Vec<Record>,
        /// The iterator for the next read, unless the shard has ended.
        pub next_shard_iterator: Option<String>,
        /// The age of the last record in milliseconds, or 0 if it is the newest.
        pub millis_behind_latest: Option<u64>,
        /// The child shards, once the shard has ended.
        pub child_shards: Option<Vec<ChildShard>>,
    }
}

output! {
    /// A stream record in a response.
    pub struct Record {
        /// The record's sequence number.
        pub sequence_number: SequenceNumber,
        /// The arrival time, accurate to about a second.
        pub approximate_arrival_timestamp: Option<EpochTime>,
        /// The record's data.
        pub data: Blob,
        /// The partition key.
        pub partition_key: Option<String>,
        /// The encryption type.
        pub encryption_type: Option<EncryptionType>,
    }
}

impl Record {
    /// The estimated size in JSON, in bytes.
    pub(super) fn size_hint(&self) -> usize {
        let key = self.partition_key.as_ref().map_or(0, String::len);
        256 + key + self.data.0.len().div_ceil(3) * 4
    }
}

impl ResponseShape for GetRecordsResponse {
    fn size_hint(&self) -> usize {
        1_024 + self.records.iter().map(Record::size_hint).sum::<usize>()
    }
}

output! {
    /// A successor of a shard that was read to its end.
    pub struct ChildShard {
        /// The shard's ID.
        pub shard_id: ShardId,
        /// The parent shards. KCL rejects a child without parents.
        pub parent_shards: Vec<ShardId>,
        /// The shard's hash key range.
        pub hash_key_range: HashKeyRange,
    }
}
