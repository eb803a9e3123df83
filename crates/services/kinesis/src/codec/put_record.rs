//! `PutRecord`.

use levada_types::limits::RECORDS_BYTES_MAX;
use levada_wire::model::output;
use levada_wire::opaque_token::OpaqueToken;
use levada_wire::protocol::member::Blob;

use super::constraint::{HASH_KEY, PARTITION_KEY, SEQUENCE_NUMBER};
use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{EncryptionType, HashKey, KinesisError, SequenceNumber, ShardId, Violations};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Puts one record.
    pub struct PutRecordRequest {
        /// The record's data, up to the stream's maximum record size.
        pub data: Option<Blob>,
        /// The partition key, of 1 to 256 characters. Required unless the service chooses the shard.
        pub partition_key: Option<String>,
        /// A hash key that overrides the hash of the partition key.
        pub explicit_hash_key: Option<String>,
        /// The sequence number of an earlier record with the same key, which this record must follow.
        pub sequence_number_for_ordering: Option<OpaqueToken>,
        /// Whether to only validate and authorize the request.
        pub dry_run: Option<bool>,
    }
}

impl PutRecordRequest {
    /// The explicit hash key.
    pub fn hash_key(&self) -> Result<Option<HashKey>, KinesisError> {
        explicit_hash_key(self.explicit_hash_key.as_deref())
    }

    /// Runs the checks that depend on the stream: the record size, and whether a partition key is required.
    pub fn check_against_stream(
        &self,
        bytes_max: usize,
        needs_key: bool,
    ) -> Result<(), KinesisError> {
        let mut violations = Violations::default();
        if needs_key {
            violations.required("partitionKey", &self.partition_key);
        }
        violations.data("data", &self.data, bytes_max);
        violations.finish()
    }
}

/// Parses a hash key that matches the pattern. The pattern allows any 39 digits, so the value may be out of range.
pub(super) fn explicit_hash_key(text: Option<&str>) -> Result<Option<HashKey>, KinesisError> {
    text.map(|key| {
        key.parse()
            .map_err(|_| KinesisError::hash_key_out_of_range("ExplicitHashKey", key))
    })
    .transpose()
}

stream_shape!(
    PutRecordRequest,
    |request, violations| {
        let ordering = &request.sequence_number_for_ordering;
        violations.text("sequenceNumberForOrdering", ordering, &SEQUENCE_NUMBER);
        violations.text("partitionKey", &request.partition_key, &PARTITION_KEY);
        violations.text("explicitHashKey", &request.explicit_hash_key, &HASH_KEY);
        violations.data("data", &request.data, RECORDS_BYTES_MAX);
    },
    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.hash_key().map(|_| ())
    }
);

output! {
    /// The shard and sequence number of the stored record.
    pub struct PutRecordResponse {
        /// The shard's ID.
        pub shard_id: ShardId,
        /// The record's sequence number.
        pub sequence_number: SequenceNumber,
        /// The encryption type.
        pub encryption_type: Option<EncryptionType>,
    }
}

impl ResponseShape for PutRecordResponse {}
