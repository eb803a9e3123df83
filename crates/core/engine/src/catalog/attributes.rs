//! Interprets queue attributes: defaults, value comparison and the redrive policy.
//!
//! Rows store the user's values verbatim, because tools compare what they read back with what they set. [`attribute`]
//! returns the effective value. The gateway validates attributes before proposing. Here an invalid value counts as
//! unset, so that no row can halt a partition.

use levada_types::{QueueArn, limits};
use serde_json::Value;

use crate::proto;

/// The effective value of an attribute: the configured value or the default. `None` for an unknown name, and for an
/// unset attribute that has no default for this queue type (policies, keys).
pub fn attribute<'a>(row: &'a proto::QueueRow, name: &str) -> Option<&'a str> {
    row.attributes
        .get(name)
        .map(String::as_str)
        .or_else(|| attribute_default(row, name))
}

/// The default of an attribute for this queue, from the SQS API reference of `CreateQueue`.
pub fn attribute_default(row: &proto::QueueRow, name: &str) -> Option<&'static str> {
    let fifo = is_fifo(row);
    Some(match name {
        "DelaySeconds" | "ReceiveMessageWaitTimeSeconds" => "0",
        "MaximumMessageSize" => "1048576",
        "MessageRetentionPeriod" => "345600",
        "VisibilityTimeout" => "30",
        "KmsDataKeyReusePeriodSeconds" => "300",
        // Only one encryption mode is active: a KMS key disables SQS-managed encryption.
        "SqsManagedSseEnabled" if row.attributes.contains_key("KmsMasterKeyId") => "false",
        "SqsManagedSseEnabled" => "true",
        "FifoQueue" if fifo => "true",
        "ContentBasedDeduplication" if fifo => "false",
        "DeduplicationScope" if fifo => "queue",
        "FifoThroughputLimit" if fifo => "perQueue",
        _ => return None,
    })
}

/// Whether the queue is FIFO. The name determines this, so it never changes.
pub(crate) fn is_fifo(row: &proto::QueueRow) -> bool {
    row.name.ends_with(".fifo")
}

/// Whether `value` is the effective value of the attribute `name`. JSON is compared structurally. An empty value means
/// unset.
pub(crate) fn has_effective_value(row: &proto::QueueRow, name: &str, value: &str) -> bool {
    let current = attribute(row, name).unwrap_or("");
    current == value || same_json(current, value)
}

fn same_json(a: &str, b: &str) -> bool {
    // Only compare objects: as bare JSON, `1.0` and `1` would be equal.
    if !(a.trim_start().starts_with('{') && b.trim_start().starts_with('{')) {
        return false;
    }
    match (
        serde_json::from_str::<Value>(a),
        serde_json::from_str::<Value>(b),
    ) {
        (Ok(a), Ok(b)) => normalize_receive_count(a) == normalize_receive_count(b),
        _ => false,
    }
}

/// Normalizes `maxReceiveCount`, which AWS accepts as either a number or a numeric string.
fn normalize_receive_count(mut v: Value) -> Value {
    if let Some(count) = v.get_mut("maxReceiveCount")
        && let Some(n) = count.as_str().and_then(|s| s.parse::<u32>().ok())
    {
        *count = n.into();
    }
    v
}

/// A valid redrive policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedrivePolicy {
    /// The dead-letter queue.
    pub target: QueueArn,
    /// The number of receives after which a message moves to the dead-letter queue, 1 to 1,000.
    pub receive_count_max: u32,
}

/// The row's redrive policy, if it has a valid one.
pub fn redrive_policy(row: &proto::QueueRow) -> Option<RedrivePolicy> {
    let json = row
        .attributes
        .get("RedrivePolicy")
        .filter(|json| !json.is_empty())?;
    let policy: Value = serde_json::from_str(json).ok()?;
    let target = policy.get("deadLetterTargetArn")?.as_str()?.parse().ok()?;
    let count = policy.get("maxReceiveCount")?;
    let count = count.as_u64().or_else(|| count.as_str()?.parse().ok())?;
    let receive_count_max = u32::try_from(count)
        .ok()
        .filter(|n| (1..=limits::MAX_RECEIVE_COUNT_MAX).contains(n))?;
    Some(RedrivePolicy {
        target,
        receive_count_max,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, attributes: &[(&str, &str)]) -> proto::QueueRow {
        let attributes = attributes
            .iter()
            .map(|(k, v)| ((*k).into(), (*v).into()))
            .collect();
        proto::QueueRow {
            name: name.into(),
            attributes,
            ..Default::default()
        }
    }

    #[test]
    fn effective_value_is_the_configured_value_or_else_the_default() {
        let plain = row("a", &[("DelaySeconds", "5")]);
        assert!(has_effective_value(&plain, "DelaySeconds", "5"));
        assert!(!has_effective_value(&plain, "DelaySeconds", "0"));
        assert!(has_effective_value(&plain, "VisibilityTimeout", "30"));
        assert!(!has_effective_value(
            &plain,
            "ContentBasedDeduplication",
            "false"
        ));
        assert!(has_effective_value(
            &row("a.fifo", &[]),
            "ContentBasedDeduplication",
            "false"
        ));
        assert!(has_effective_value(&plain, "Policy", ""));
    }

    #[test]
    fn json_attributes_are_compared_structurally() {
        let arn = "arn:aws:sqs:us-east-1:000000000000:dead";
        let set = format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":"5"}}"#);
        let same = format!(r#"{{ "maxReceiveCount": 5, "deadLetterTargetArn": "{arn}" }}"#);
        let other = format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":6}}"#);
        let row = row("a", &[("RedrivePolicy", &set)]);
        assert!(has_effective_value(&row, "RedrivePolicy", &same));
        assert!(!has_effective_value(&row, "RedrivePolicy", &other));
        assert_eq!(redrive_policy(&row).map(|p| p.receive_count_max), Some(5));
    }

    #[test]
    fn invalid_redrive_policy_is_ignored() {
        let arn = "arn:aws:sqs:us-east-1:000000000000:dead";
        for bad in [
            "".into(),
            "{".into(),
            "[]".into(),
            format!(r#"{{"deadLetterTargetArn":"{arn}"}}"#),
            format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":0}}"#),
            format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":1001}}"#),
            r#"{"deadLetterTargetArn":"dead","maxReceiveCount":3}"#.into(),
        ] {
            assert_eq!(
                redrive_policy(&row("a", &[("RedrivePolicy", &bad)])),
                None,
                "{bad}"
            );
        }
    }
}
