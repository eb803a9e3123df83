//! Encodes page tokens, move task handles and sequence numbers.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_host::pagination;

pub use levada_host::pagination::encode_token;
use levada_types::QueueArn;
use serde::{Deserialize, Serialize};

use super::{SqsError, SqsErrorKind};

/// Decodes a token to the last name of the previous page.
pub fn decode_token(token: &str) -> Result<String, SqsError> {
    // Not verified against AWS.
    let invalid = || SqsError::invalid_parameter("Invalid or expired next token.");
    pagination::decode_token(token).ok_or_else(invalid)
}

/// Formats a FIFO sequence number: 20 digits without a leading zero, increasing with the position.
pub fn sequence_number(position: u64) -> String {
    (18_000_000_000_000_000_000 + u128::from(position)).to_string()
}

/// Identifies a move task. As on AWS, it is encoded as a JSON object in base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskHandle {
    /// The task's number in the catalog; `None` for a handle that Levada did not issue.
    pub task: Option<u64>,
    /// The dead-letter queue.
    pub source: QueueArn,
}

/// Separates the two halves of a task number, so that the ID has the form of a UUID, as on AWS.
const TASK_ID_MIDDLE: &str = "-0000-4000-8000-";

fn task_id(task: u64) -> String {
    let (high, low) = (task >> 48, task & 0xffff_ffff_ffff);
    format!("{high:08x}{TASK_ID_MIDDLE}{low:012x}")
}

/// Extracts the task number from an ID.
fn parse_task_id(id: &str) -> Option<u64> {
    let (high, low) = id.split_once(TASK_ID_MIDDLE)?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    let task = number(high)?.checked_shl(48)? | number(low)?;
    (task_id(task) == id).then_some(task)
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TaskHandleJson {
    task_id: String,
    source_arn: String,
}

impl TaskHandle {
    /// Encodes the handle for the client.
    pub fn encode(&self) -> String {
        let json = TaskHandleJson {
            task_id: self.task.map(task_id).unwrap_or_default(),
            source_arn: self.source.to_string(),
        };
        BASE64_STANDARD.encode(serde_json::to_vec(&json).unwrap_or_default())
    }

    /// Decodes a handle from the client.
    pub fn decode(text: &str) -> Result<Self, SqsError> {
        let parse = || {
            let bytes = BASE64_STANDARD.decode(text).ok()?;
            let json: TaskHandleJson = serde_json::from_slice(&bytes).ok()?;
            Some(Self {
                task: parse_task_id(&json.task_id),
                source: json.source_arn.parse().ok()?,
            })
        };
        parse().ok_or_else(|| {
            SqsError::invalid_parameter("Value for parameter TaskHandle is invalid.")
        })
    }

    /// The error for a task that no longer exists or is not running.
    pub fn not_running() -> SqsError {
        SqsError::new(SqsErrorKind::ResourceNotFound, "Task does not exist.")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn tokens_and_task_handles_round_trip() {
        assert_eq!(
            decode_token(&encode_token("orders.fifo")).unwrap(),
            "orders.fifo"
        );
        let handle = TaskHandle {
            task: Some(u64::MAX),
            source: "arn:aws:sqs:us-east-1:000000000001:dead".parse().unwrap(),
        };
        assert_eq!(TaskHandle::decode(&handle.encode()).unwrap(), handle);
        for task in [0, 1, 1 << 48, u64::MAX] {
            assert_eq!(parse_task_id(&task_id(task)), Some(task));
        }
        assert_eq!(task_id(42), "00000000-0000-4000-8000-00000000002a");
        assert_eq!(parse_task_id("42"), None);
        // A handle that AWS issued is well-formed, but identifies no task here.
        let json = br#"{"taskId":"0b1e7f0c-1111-4222-8333-444455556666","sourceArn":"arn:aws:sqs:us-east-1:000000000001:dead"}"#;
        let foreign = TaskHandle::decode(&BASE64_STANDARD.encode(json)).unwrap();
        assert_eq!((foreign.task, foreign.source), (None, handle.source));
    }

    #[test]
    fn sequence_numbers_sort_lexicographically_by_position() {
        assert_eq!(sequence_number(1), "18000000000000000001");
        assert!(sequence_number(9) < sequence_number(10));
        assert_eq!(sequence_number(u64::MAX).len(), 20);
    }

    #[test]
    fn invalid_tokens_and_handles_return_errors() {
        for bad in ["!", "a", "_w"] {
            assert_eq!(
                decode_token(bad).unwrap_err().message,
                "Invalid or expired next token."
            );
        }
        for bad in ["", "!", "e30=", "bm90IGpzb24="] {
            let error = TaskHandle::decode(bad).unwrap_err();
            assert_eq!(
                error.to_string(),
                "InvalidParameterValue: Value for parameter TaskHandle is invalid."
            );
        }
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_text_does_not_panic(text in any::<String>()) {
            let _ = decode_token(&text);
            let _ = TaskHandle::decode(&text);
        }
    }
}
