//! `RedrivePolicy` and `RedriveAllowPolicy`: JSON in a queue's attribute.
//!
//! The policies are parsed for use, but stored and returned as set, because Terraform compares what it wrote with what
//! it reads. The one exception is a count given as a string, which is returned as a number.

use levada_types::QueueArn;
use levada_types::limits::{MAX_RECEIVE_COUNT_MAX, REDRIVE_ALLOW_SOURCES_MAX};
use serde::Deserialize;
use serde_json::Value;

use super::SqsError;

/// A queue's dead-letter queue configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedrivePolicy {
    /// The dead-letter queue.
    pub dead_letter_target: QueueArn,
    /// The number of receives after which a message moves to the dead-letter queue instead of becoming visible again, 1
    /// to 1000.
    pub max_receive_count: u32,
}

impl RedrivePolicy {
    /// Parses the attribute value.
    pub fn parse(text: &str) -> Result<Self, SqsError> {
        let reject = |reason: &str| SqsError::invalid_value(text, "RedrivePolicy", reason);
        let Ok(Value::Object(map)) = levada_wire::protocol::tree::from_slice(text.as_bytes())
        else {
            let reason = "Redrive policy is not a valid JSON map.";
            return Err(SqsError::invalid_attribute_value_because(
                "RedrivePolicy",
                reason,
            ));
        };
        let mandatory = |name: &str| {
            let reason = format!("Redrive policy does not contain mandatory attribute: {name}.");
            map.get(name)
                .filter(|value| !value.is_null())
                .ok_or_else(|| reject(&reason))
        };
        let count = mandatory("maxReceiveCount")?;
        let target = mandatory("deadLetterTargetArn")?;
        if map.len() > 2 {
            return Err(reject(
                "Only following attributes are supported: [deadLetterTargetArn, maxReceiveCount].",
            ));
        }
        let target = target.as_str().unwrap_or("");
        let dead_letter_target = target.parse().map_err(|_| {
            let other_service =
                target.starts_with("arn:") && target.split(':').nth(2) != Some("sqs");
            reject(if other_service {
                "Only SQS queues are valid resources for deadLetterTargetArn."
            } else {
                "Invalid value for deadLetterTargetArn."
            })
        })?;
        let number = match count {
            Value::Number(n) => n.as_u64(),
            Value::String(s) => s.parse().ok(),
            _ => None,
        };
        let max_receive_count = number
            .and_then(|n| u32::try_from(n).ok())
            .filter(|n| (1..=MAX_RECEIVE_COUNT_MAX).contains(n))
            .ok_or_else(|| {
                let formatted = count.as_str().map_or_else(|| count.to_string(), str::to_owned);
                reject(&format!(
                    "Invalid value for maxReceiveCount: {formatted}, valid values are from 1 to {MAX_RECEIVE_COUNT_MAX} both inclusive."
                ))
            })?;
        Ok(Self {
            dead_letter_target,
            max_receive_count,
        })
    }

    /// Rewrites a policy whose count is a string, so that it is a number. Returns `None` for any other policy.
    pub(super) fn normalize_receive_count(text: &str) -> Option<String> {
        let document: Value = serde_json::from_str(text).ok()?;
        let count = document.get("maxReceiveCount")?.as_str()?;
        let number: u32 = count.parse().ok()?;
        // A valid policy has no other string of digits. Whitespace and key order are preserved.
        Some(text.replacen(&format!("\"{count}\""), &number.to_string(), 1))
    }

    /// The error for a dead-letter queue that does not exist.
    pub fn target_does_not_exist(text: &str) -> SqsError {
        SqsError::invalid_value(text, "RedrivePolicy", "Dead letter target does not exist.")
    }

    /// The error for a dead-letter queue whose type (FIFO or standard) differs from the source's.
    pub fn target_of_other_type(text: &str) -> SqsError {
        SqsError::invalid_value(
            text,
            "RedrivePolicy",
            "Dead-letter queue must be same type of queue as the source.",
        )
    }

    /// The error for a dead-letter queue whose redrive allow policy excludes the source. The message is not verified
    /// against AWS.
    pub fn target_denies_source_error(text: &str) -> SqsError {
        let reason =
            "Dead-letter queue does not allow this queue to use it as a dead-letter queue.";
        SqsError::invalid_value(text, "RedrivePolicy", reason)
    }
}

/// Which queues may use this one as their dead-letter queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RedrivePermission {
    /// All queues.
    #[default]
    AllowAll,
    /// No queue.
    DenyAll,
    /// The listed queues.
    ByQueue,
}

/// Which queues may use this one as their dead-letter queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RedriveAllowPolicy {
    /// The permission type.
    pub permission: RedrivePermission,
    /// For `ByQueue`, the 1 to 10 allowed queues.
    pub source_queues: Vec<QueueArn>,
}

impl RedriveAllowPolicy {
    /// Parses the attribute value.
    pub fn parse(text: &str) -> Result<Self, SqsError> {
        let unsupported = || {
            SqsError::invalid_attribute_value_because(
                "RedriveAllowPolicy",
                "Amazon SQS can't create the redrive allow policy, as it\u{2019}s in an unsupported format.",
            )
        };
        let reject = |reason: &str| {
            let reason = format!("Amazon SQS can't create the redrive allow policy. {reason}");
            SqsError::invalid_value(text, "RedriveAllowPolicy", &reason)
        };
        if !text.trim_start().starts_with('{') {
            return Err(unsupported());
        }
        let document: RedriveAllowDocument =
            serde_json::from_str(text).map_err(|_| unsupported())?;
        let permission = match &*document.redrive_permission {
            "allowAll" => RedrivePermission::AllowAll,
            "denyAll" => RedrivePermission::DenyAll,
            "byQueue" => RedrivePermission::ByQueue,
            _ => return Err(unsupported()),
        };
        let sources = document.source_queue_arns.unwrap_or_default();
        if permission == RedrivePermission::ByQueue && sources.is_empty() {
            return Err(reject(
                "When you specify the byQueue permission type, you must also specify one or more sourceQueueArns values.",
            ));
        }
        if permission != RedrivePermission::ByQueue && !sources.is_empty() {
            return Err(reject(
                "To specify one or more source queue ARNs, you must set redrivePermission to byQueue.",
            ));
        }
        if sources.len() > REDRIVE_ALLOW_SOURCES_MAX {
            return Err(reject(
                "The maximum number of source queue ARNs you can specify is 10.",
            ));
        }
        let source_queues = sources
            .iter()
            .map(|arn| arn.parse().map_err(|_| unsupported()))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            permission,
            source_queues,
        })
    }

    /// Whether this policy allows `queue` as a source of dead letters.
    pub fn allows(&self, queue: &QueueArn) -> bool {
        match self.permission {
            RedrivePermission::AllowAll => true,
            RedrivePermission::DenyAll => false,
            RedrivePermission::ByQueue => self.source_queues.contains(queue),
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RedriveAllowDocument {
    redrive_permission: String,
    /// Terraform writes `null` for an unset list.
    source_queue_arns: Option<Vec<String>>,
}
