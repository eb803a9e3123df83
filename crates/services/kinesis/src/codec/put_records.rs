//! `PutRecords`.

use levada_types::limits::{PUT_RECORDS_MAX, RECORDS_BYTES_MAX};
use levada_wire::model::{input, output};
use levada_wire::protocol::member::Blob;

use super::constraint::{HASH_KEY, PARTITION_KEY};
use super::put_record::explicit_hash_key;
use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{
    EncryptionType, HashKey, KinesisError, KinesisErrorKind, SequenceNumber, ShardId, Violations,
};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Puts several records, which succeed or fail individually.
    pub struct PutRecordsRequest {
        /// Between 1 and 500 records, of at most 10 MiB including their keys.
        pub records: Option<Vec<PutRecordsRequestEntry>>,
        /// Whether to only validate and authorize the request.
        pub dry_run: Option<bool>,
    }
}

input! {
    /// One record of a `PutRecords` request.
    pub struct PutRecordsRequestEntry {
        /// The record's data.
        pub data: Option<Blob>,
        /// A hash key that overrides the hash of the partition key.
        pub explicit_hash_key: Option<String>,
        /// The partition key, of 1 to 256 characters. Required unless the service chooses the shard.
        pub partition_key: Option<String>,
    }
}

/// Returns a member's path for a violation message. `number` is the record's 1-based index.
fn path(number: usize, member: &str) -> String {
    format!("records.{number}.member.{member}")
}

impl PutRecordsRequest {
    /// Runs the checks that depend on the stream: the record sizes, and whether partition keys are required.
    pub fn check_against_stream(
        &self,
        bytes_max: usize,
        needs_keys: bool,
    ) -> Result<(), KinesisError> {
        let mut violations = Violations::default();
        for (record, n) in self.records.iter().flatten().zip(1..) {
            if needs_keys && record.partition_key.is_none() {
                violations.required(&path(n, "partitionKey"), &record.partition_key);
            }
            if record
                .data
                .as_ref()
                .is_none_or(|data| data.0.len() > bytes_max)
            {
                violations.data(&path(n, "data"), &record.data, bytes_max);
            }
        }
        violations.finish()
    }
}

impl PutRecordsRequestEntry {
    /// The explicit hash key.
    pub fn hash_key(&self) -> Result<Option<HashKey>, KinesisError> {
        explicit_hash_key(self.explicit_hash_key.as_deref())
    }

    /// The bytes that count toward the request's size limit.
    fn size(&self) -> usize {
        let data = self.data.as_ref().map_or(0, |data| data.0.len());
        data + self.partition_key.as_ref().map_or(0, String::len)
    }
}

stream_shape!(
    PutRecordsRequest,
    |request, violations| {
        violations.required("records", &request.records);
        if let Some(records) = &request.records {
            let shape = "PutRecordsRequestEntry";
            violations.structures("records", shape, records.len(), PUT_RECORDS_MAX);
            for (record, n) in records.iter().zip(1..) {
                let path = |member: &str| path(n, member);
                violations.text(&path("partitionKey"), &record.partition_key, &PARTITION_KEY);
                violations.text(
                    &path("explicitHashKey"),
                    &record.explicit_hash_key,
                    &HASH_KEY,
                );
                violations.data(&path("data"), &record.data, RECORDS_BYTES_MAX);
            }
        }
    },
    fn check_arguments(&self) -> Result<(), KinesisError> {
        let records = self.records.as_deref().unwrap_or_default();
        for record in records {
            record.hash_key()?;
        }
        let bytes: usize = records.iter().map(PutRecordsRequestEntry::size).sum();
        if bytes > RECORDS_BYTES_MAX {
            return Err(KinesisError::invalid_argument(
                "Records size exceeds 10 MB limit",
            ));
        }
        Ok(())
    }
);

output! {
    /// The result for each record.
    pub struct PutRecordsResponse {
        /// The number of failed records.
        pub failed_record_count: u32,
        /// One result per record, in the order of the request.
        pub records: Vec<PutRecordsResultEntry>,
        /// The encryption type.
        pub encryption_type: Option<EncryptionType>,
    }
}

output! {
    /// The result for one record: its shard and sequence number, or an error.
    pub struct PutRecordsResultEntry {
        /// The record's sequence number.
        pub sequence_number: Option<SequenceNumber>,
        /// The shard's ID.
        pub shard_id: Option<ShardId>,
        /// The exception's name.
        pub error_code: Option<&'static str>,
        /// A human-readable message.
        pub error_message: Option<String>,
    }
}

impl PutRecordsResultEntry {
    /// The entry for a stored record.
    pub fn succeeded(shard_id: ShardId, sequence_number: SequenceNumber) -> Self {
        Self {
            sequence_number: Some(sequence_number),
            shard_id: Some(shard_id),
            ..Self::default()
        }
    }

    /// The entry for a failed record. AWS uses two codes here: throughput exceeded, and internal failure.
    pub fn failed(error: KinesisError) -> Self {
        let code = match error.kind {
            // AWS omits the `Exception` suffix of this code in an entry.
            KinesisErrorKind::InternalFailure => "InternalFailure",
            kind => kind.name(),
        };
        Self {
            error_code: Some(code),
            error_message: Some(error.message.into_owned()),
            ..Self::default()
        }
    }
}

/// The estimated JSON size of one entry.
const ENTRY_BYTES: usize = 128;

impl ResponseShape for PutRecordsResponse {
    fn size_hint(&self) -> usize {
        64 + self.records.len() * ENTRY_BYTES
    }
}
