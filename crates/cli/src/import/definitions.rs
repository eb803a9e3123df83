//! The definitions that are imported: queues, topics and streams as AWS's API describes them, whatever the source.

use std::collections::BTreeMap;

use serde_json::Value;

/// Names and their values.
pub(super) type StringMap = BTreeMap<String, String>;

/// All definitions of a source.
#[derive(Debug, Default)]
pub(super) struct Definitions {
    pub(super) queues: Vec<Queue>,
    pub(super) topics: Vec<Topic>,
    pub(super) streams: Vec<Stream>,
    /// One line for each item that is not imported.
    pub(super) notes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Queue {
    pub(super) name: String,
    pub(super) arn_scope: ArnScope,
    /// The attributes that can be set.
    pub(super) attributes: StringMap,
    pub(super) tags: StringMap,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) arn_scope: ArnScope,
    pub(super) attributes: StringMap,
    pub(super) tags: StringMap,
    pub(super) subscriptions: Vec<Subscription>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Subscription {
    /// None while the endpoint has not confirmed.
    pub(super) arn: Option<String>,
    pub(super) protocol: String,
    pub(super) endpoint: String,
    pub(super) attributes: StringMap,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Stream {
    pub(super) name: String,
    pub(super) arn: String,
    /// Whether the service manages the number of shards.
    pub(super) is_on_demand: bool,
    /// The number of open shards.
    pub(super) shards: u64,
    pub(super) retention_hours: u64,
    pub(super) tags: StringMap,
}

/// The region and account of an ARN.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ArnScope {
    region: String,
    account: String,
}

impl ArnScope {
    /// From an ARN such as `arn:aws:sqs:us-east-1:000000000000:orders`.
    pub(super) fn of(arn: &str) -> Self {
        let mut parts = arn.split(':').skip(3).map(str::to_owned);
        Self {
            region: parts.next().unwrap_or_default(),
            account: parts.next().unwrap_or_default(),
        }
    }

    /// Replaces the region and account in a text's ARNs with those of `to`.
    pub(super) fn moved(&self, text: &str, to: &Self) -> String {
        let here = format!(":{}:{}:", self.region, self.account);
        let there = format!(":{}:{}:", to.region, to.account);
        let moved = text.replace(&here, &there);
        // ARNs of users and roles have no region.
        moved.replace(
            &format!("::{}:", self.account),
            &format!("::{}:", to.account),
        )
    }

    /// Applies `moved` to all values.
    pub(super) fn all_moved(&self, texts: &StringMap, to: &Self) -> StringMap {
        let moved = |(name, value): (&String, &String)| (name.clone(), self.moved(value, to));
        texts.iter().map(moved).collect()
    }
}

/// Whether a value is a JSON document, which may name things that do not exist yet.
pub(super) fn is_document(value: &str) -> bool {
    value.starts_with('{')
}

/// Whether two values of an attribute mean the same: documents may have their members in any order, and a count as a
/// string.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    let document = |text: &str| {
        let mut document: Value = serde_json::from_str(text).ok()?;
        if let Some(count) = document.get_mut("maxReceiveCount")
            && count.is_number()
        {
            *count = Value::String(count.to_string());
        }
        Some(document)
    };
    one == other
        || is_document(one) && document(one).is_some_and(|one| Some(one) == document(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arns_are_rewritten_to_target_region_and_account() {
        let from = ArnScope::of("arn:aws:sqs:elasticmq:000000000000:orders");
        let to = ArnScope::of("arn:aws:sqs:eu-west-1:123456789012:x");
        let text = r#"{"a":"arn:aws:sqs:elasticmq:000000000000:dead","b":"arn:aws:iam::000000000000:root","c":"arn:aws:sqs:eu-west-1:999999999999:x"}"#;
        assert_eq!(
            from.moved(text, &to),
            r#"{"a":"arn:aws:sqs:eu-west-1:123456789012:dead","b":"arn:aws:iam::123456789012:root","c":"arn:aws:sqs:eu-west-1:999999999999:x"}"#
        );
    }

    #[test]
    fn json_documents_are_compared_semantically() {
        assert!(is_same(
            r#"{"maxReceiveCount":3,"deadLetterTargetArn":"a"}"#,
            r#"{ "deadLetterTargetArn": "a", "maxReceiveCount": "3" }"#
        ));
        assert!(!is_same(
            r#"{"maxReceiveCount":3}"#,
            r#"{"maxReceiveCount":4}"#
        ));
        assert!(is_same("30", "30") && !is_same("30", "31"));
    }
}
