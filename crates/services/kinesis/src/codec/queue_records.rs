//! The actions on the records and dead letters of stream queues: receive, acknowledge, change visibility and restore.

use levada_types::limits::{QUEUE_RECORDS_MAX, VISIBILITY_TIMEOUT_SECS_MAX, WAIT_TIME_SECS_MAX};
use levada_wire::model::{input, output};
use levada_wire::protocol::member::{Blob, EpochTime};

use super::Violations;
use super::constraint::RECEIPT_HANDLE;
use super::shape::{ResponseShape, queue_input, queue_shape};
use crate::codec::constraint::Constraints;

macro_rules! receive {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            queue_input! {
                $(#[$doc])*
                pub struct $name {
                    /// The maximum number of records, from 1 to 10. The default is 10.
                    pub limit: Option<i64>,
                    /// The long-poll time, from 1 to 20 seconds. The default is 9.
                    pub wait_time_seconds: Option<i64>,
                    /// The visibility timeout, from 0 to 43,200 seconds. The default is the queue's setting.
                    pub visibility_timeout_seconds: Option<i64>,
                }
            }

            queue_shape!($name, |request, violations| {
                violations.int("limit", request.limit, 1..=QUEUE_RECORDS_MAX);
                violations.int("waitTimeSeconds", request.wait_time_seconds, 1..=WAIT_TIME_SECS_MAX);
                let timeout = request.visibility_timeout_seconds;
                violations.int("visibilityTimeoutSeconds", timeout, 0..=VISIBILITY_TIMEOUT_SECS_MAX);
            });
        )*
    };
}

receive! {
    /// Receives records.
    ReceiveQueueRecordsRequest;
    /// Receives dead letters.
    ReceiveDeadLetterQueueRecordsRequest;
}

input! {
    /// A batch entry that identifies a received record by its receipt handle.
    pub struct ReceiptEntry {
        /// The receipt handle from the receive.
        pub receipt_handle: Option<String>,
    }
}

input! {
    /// A received record and its new visibility timeout.
    pub struct VisibilityEntry {
        /// The receipt handle from the receive.
        pub receipt_handle: Option<String>,
        /// The visibility timeout from now, from 0 to 43,200 seconds.
        pub visibility_timeout_seconds: Option<i64>,
    }
}

impl ReceiptEntry {
    fn violations(&self, path: &str, violations: &mut Violations) {
        let handle = format!("{path}.receiptHandle");
        violations.text(&handle, &self.receipt_handle, &RECEIPT_HANDLE.required());
    }
}

impl VisibilityEntry {
    fn violations(&self, path: &str, violations: &mut Violations) {
        let handle = format!("{path}.receiptHandle");
        violations.text(&handle, &self.receipt_handle, &RECEIPT_HANDLE.required());
        let path = format!("{path}.visibilityTimeoutSeconds");
        let timeout = self.visibility_timeout_seconds;
        violations.required(&path, &timeout);
        violations.int(&path, timeout, 0..=VISIBILITY_TIMEOUT_SECS_MAX);
    }
}

macro_rules! batches {
    ($($(#[$doc:meta])* $name:ident, $entry:ident, $shape:literal;)*) => {
        $(
            queue_input! {
                $(#[$doc])*
                pub struct $name {
                    /// Between 1 and 10 records.
                    pub entries: Option<Vec<$entry>>,
                }
            }

            queue_shape!($name, |request, violations| {
                violations.required("entries", &request.entries);
                if let Some(entries) = &request.entries {
                    let max = QUEUE_RECORDS_MAX as usize;
                    violations.structures("entries", $shape, entries.len(), max);
                    for (entry, n) in entries.iter().zip(1..) {
                        entry.violations(&format!("entries.{n}.member"), violations);
                    }
                }
            });
        )*
    };
}

batches! {
    /// Acknowledges records: they are not received again.
    AcknowledgeQueueRecordsRequest, ReceiptEntry, "AcknowledgeQueueRecordsRequestEntry";
    /// Acknowledges dead letters.
    AcknowledgeDeadLetterQueueRecordsRequest, ReceiptEntry, "AcknowledgeDeadLetterQueueRecordsRequestEntry";
    /// Puts dead letters back into the queue.
    RestoreDeadLetterQueueRecordsRequest, ReceiptEntry, "RestoreDeadLetterQueueRecordsRequestEntry";
    /// Changes the visibility timeout of records.
    UpdateQueueRecordsVisibilityRequest, VisibilityEntry, "UpdateQueueRecordsVisibilityRequestEntry";
    /// Changes the visibility timeout of dead letters.
    UpdateDeadLetterQueueRecordsVisibilityRequest, VisibilityEntry, "UpdateDeadLetterQueueRecordsVisibilityRequestEntry";
}

output! {
    /// The received records or dead letters.
    pub struct ReceiveQueueRecordsResponse {
        /// The records. Empty if none arrived in time.
        pub queue_records: Vec<QueueRecord>,
    }
}

output! {
    /// A record received from a queue.
    pub struct QueueRecord {
        /// The handle with which to acknowledge the record.
        pub receipt_handle: String,
        /// The record's ID, which is the same on every receive: 1 to 64 characters of `[a-z0-9]`.
        pub record_id: String,
        /// The partition key.
        pub partition_key: Option<String>,
        /// The record's data.
        pub data: Blob,
        /// The time at which the record arrived in the stream.
        pub approximate_arrival_timestamp: EpochTime,
        /// The time at which the record was first received.
        pub first_receive_timestamp: EpochTime,
        /// The number of receives, including this one.
        pub receive_count: u32,
    }
}

output! {
    /// The results of a batch action on records or dead letters.
    pub struct QueueRecordsBatchResponse {
        /// The entries that succeeded.
        pub successful: Vec<BatchResultEntry>,
        /// The entries that failed.
        pub failed: Vec<BatchErrorEntry>,
    }
}

output! {
    /// An entry that succeeded.
    pub struct BatchResultEntry {
        /// The entry's receipt handle.
        pub receipt_handle: String,
    }
}

output! {
    /// An entry that failed.
    pub struct BatchErrorEntry {
        /// The entry's receipt handle.
        pub receipt_handle: String,
        /// The exception's name.
        pub error_code: &'static str,
        /// A human-readable message.
        pub error_message: Option<String>,
    }
}

impl ResponseShape for ReceiveQueueRecordsResponse {
    fn size_hint(&self) -> usize {
        let record =
            |r: &QueueRecord| 512 + r.receipt_handle.len() + r.data.0.len().div_ceil(3) * 4;
        64 + self.queue_records.iter().map(record).sum::<usize>()
    }
}

impl ResponseShape for QueueRecordsBatchResponse {}
