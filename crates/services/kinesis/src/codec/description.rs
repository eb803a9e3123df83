//! Descriptions of streams, shards and consumers that several responses share.

use levada_wire::model::{input, output, values};
use levada_wire::protocol::member::EpochTime;

use super::{HashKey, SequenceNumber, Shape, ShardId, Violations};

values! {
    /// The status of a stream.
    pub enum StreamStatus {
        /// Being created.
        #[default]
        Creating = "CREATING",
        /// Being deleted.
        Deleting = "DELETING",
        /// Ready.
        Active = "ACTIVE",
        /// Being changed; it can be read and written.
        Updating = "UPDATING",
    }
}

values! {
    /// The capacity mode of a stream.
    pub enum StreamMode {
        /// The service scales the shard count.
        OnDemand = "ON_DEMAND",
        /// The owner sets the shard count.
        #[default]
        Provisioned = "PROVISIONED",
    }
}

values! {
    /// Whether a stream is encrypted with a KMS key.
    pub enum EncryptionType {
        /// Not encrypted.
        #[default]
        None = "NONE",
        /// Encrypted with a KMS key.
        Kms = "KMS",
    }
}

values! {
    /// The status of a consumer.
    pub enum ConsumerStatus {
        /// Being registered.
        #[default]
        Creating = "CREATING",
        /// Being deregistered.
        Deleting = "DELETING",
        /// Ready.
        Active = "ACTIVE",
    }
}

values! {
    /// A shard-level metric.
    pub enum MetricsName {
        /// Bytes put.
        #[default]
        IncomingBytes = "IncomingBytes",
        /// Records put.
        IncomingRecords = "IncomingRecords",
        /// Bytes read.
        OutgoingBytes = "OutgoingBytes",
        /// Records read.
        OutgoingRecords = "OutgoingRecords",
        /// Puts that were throttled.
        WriteProvisionedThroughputExceeded = "WriteProvisionedThroughputExceeded",
        /// Reads that were throttled.
        ReadProvisionedThroughputExceeded = "ReadProvisionedThroughputExceeded",
        /// The age of the last record read.
        IteratorAgeMilliseconds = "IteratorAgeMilliseconds",
        /// All of these.
        All = "ALL",
    }
}

values! {
    /// How records are assigned to shards.
    pub enum RecordDistributionStrategy {
        /// The service chooses the shard.
        Auto = "AUTO",
        /// The record's partition key determines the shard.
        #[default]
        UserPartitionKey = "USER_PARTITION_KEY",
    }
}

input! {
    /// The requested capacity mode.
    pub struct StreamModeInput {
        /// A [`StreamMode`].
        pub stream_mode: Option<String>,
    }
}

impl Shape for StreamModeInput {
    fn violations(&self, violations: &mut Violations) {
        let path = "streamModeDetails.streamMode";
        violations.required(path, &self.stream_mode);
        violations.one_of::<StreamMode>(path, &self.stream_mode);
    }
}

output! {
    /// The mode of a stream.
    pub struct StreamModeDetails {
        /// The mode.
        pub stream_mode: StreamMode,
    }
}

output! {
    /// The inclusive range of hash keys that a shard owns.
    pub struct HashKeyRange {
        /// The lowest hash key.
        pub starting_hash_key: HashKey,
        /// The highest hash key.
        pub ending_hash_key: HashKey,
    }
}

output! {
    /// The range of sequence numbers in a shard.
    pub struct SequenceNumberRange {
        /// The lowest possible sequence number.
        pub starting_sequence_number: SequenceNumber,
        /// The highest possible sequence number, if the shard is closed.
        pub ending_sequence_number: Option<SequenceNumber>,
    }
}

output! {
    /// A shard.
    pub struct Shard {
        /// The shard's ID.
        pub shard_id: ShardId,
        /// The parent shard, unless the shard was created with the stream.
        pub parent_shard_id: Option<ShardId>,
        /// The second parent, if the shard resulted from a merge.
        pub adjacent_parent_shard_id: Option<ShardId>,
        /// The shard's hash key range.
        pub hash_key_range: HashKeyRange,
        /// The shard's sequence number range.
        pub sequence_number_range: SequenceNumberRange,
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

output! {
    /// The enabled shard-level metrics.
    pub struct EnhancedMetrics {
        /// Their names.
        pub shard_level_metrics: Vec<MetricsName>,
    }
}

output! {
    /// The warm throughput of an on-demand stream.
    pub struct WarmThroughput {
        /// The requested throughput, in MiB/s.
        #[serde(rename = "TargetMiBps")]
        pub target_mibps: Option<u32>,
        /// The current throughput, in MiB/s.
        #[serde(rename = "CurrentMiBps")]
        pub current_mibps: Option<u32>,
    }
}

output! {
    /// A consumer with enhanced fan-out.
    pub struct Consumer {
        /// The consumer's name.
        pub consumer_name: String,
        /// The consumer's ARN.
        #[serde(rename = "ConsumerARN")]
        pub consumer_arn: String,
        /// The current status.
        pub consumer_status: ConsumerStatus,
        /// When it was registered.
        pub consumer_creation_timestamp: EpochTime,
        /// Its stream's ARN, where a single consumer is described.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
    }
}
