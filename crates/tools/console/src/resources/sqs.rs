//! The settings of a queue.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{AttributesResponse, PAGE_SIZE, QUEUE};
use crate::api::{Attributes, SQS};
use crate::documents::PageError;
use crate::form::Field;
use crate::view::View;
use crate::words;

pub(crate) const BASIC: [Field; 2] = [
    Field::number(
        "VisibilityTimeout",
        "Visibility timeout",
        0,
        43_200,
        "seconds",
    )
    .initial("30")
    .required()
    .hint("A received message is hidden from other consumers for this long."),
    Field::number(
        "MessageRetentionPeriod",
        "Message retention period",
        60,
        1_209_600,
        "seconds",
    )
    .initial("345600")
    .required()
    .hint("Older messages are deleted. One day is 86400 seconds."),
];
pub(crate) const DEAD_LETTER_QUEUE: Field = Field::text("deadLetterTargetArn", "Dead-letter queue")
    .keywords(&["RedrivePolicy", "dead-letter"])
    .hint("The name or ARN of an existing queue for messages that fail repeatedly.");
pub(crate) const MAX_RECEIVES: Field =
    Field::number("maxReceiveCount", "Maximum receives", 1, 1_000, "receives")
        .initial("10")
        .required()
        .hint("Applies only with a dead-letter queue.");
pub(crate) const FIFO: [Field; 3] = [
    Field::checkbox("ContentBasedDeduplication", "Content-based deduplication")
        .hint("Derives the deduplication ID of a FIFO message from its body."),
    Field::select(
        "DeduplicationScope",
        "Deduplication scope",
        &[("queue", "Queue"), ("messageGroup", "Message group")],
    ),
    Field::select(
        "FifoThroughputLimit",
        "FIFO throughput limit",
        &[
            ("perQueue", "Per queue"),
            ("perMessageGroupId", "Per message group"),
        ],
    ),
];
pub(crate) const ADVANCED: [Field; 6] = [
    Field::number("DelaySeconds", "Delivery delay", 0, 900, "seconds")
        .initial("0")
        .required(),
    Field::number(
        "ReceiveMessageWaitTimeSeconds",
        "Receive wait time",
        0,
        20,
        "seconds",
    )
    .initial("0")
    .required()
    .hint("A value above 0 enables long polling."),
    Field::number(
        "MaximumMessageSize",
        "Maximum message size",
        1_024,
        1_048_576,
        "bytes",
    )
    .initial("1048576")
    .required(),
    Field::text("KmsMasterKeyId", "KMS key")
        .keywords(&["encryption"])
        .hint("A key ID, ARN or alias."),
    Field::json("Policy", "Access policy")
        .hint("A JSON policy that grants access to other accounts and services."),
    Field::json("RedriveAllowPolicy", "Redrive allow policy")
        .hint("Limits which queues can use this queue as their dead-letter queue."),
];

/// A queue's attributes, including the members of its redrive policy.
pub(crate) async fn attributes(view: &View<'_>, name: &str) -> Result<Attributes, PageError> {
    let input = json!({ "QueueUrl": view.queue_url(name), "AttributeNames": ["All"] });
    let response: AttributesResponse = SQS.call(view, "GetQueueAttributes", input).await?;
    Ok(expand_redrive_policy(view, response.attributes))
}

pub(super) fn expand_redrive_policy(view: &View<'_>, mut attributes: Attributes) -> Attributes {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct RedrivePolicy {
        dead_letter_target_arn: String,
        /// A number or a string.
        max_receive_count: Option<Value>,
    }
    let policy = attributes
        .get("RedrivePolicy")
        .and_then(|text| serde_json::from_str::<RedrivePolicy>(text).ok());
    if let Some(policy) = policy {
        let arn = &policy.dead_letter_target_arn;
        attributes.insert(
            DEAD_LETTER_QUEUE.name.to_owned(),
            QUEUE.name(view, arn).unwrap_or(arn).to_owned(),
        );
        attributes.extend(
            policy
                .max_receive_count
                .map(|count| (MAX_RECEIVES.name.to_owned(), words::text(&count))),
        );
    }
    attributes
}

/// The first queue names, as completions. A user who cannot list queues gets none.
pub(crate) async fn suggestions(view: &View<'_>) -> Vec<String> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "PascalCase")]
    struct Queues {
        queue_urls: Vec<String>,
    }
    let queues: Queues = SQS
        .call(view, "ListQueues", json!({ "MaxResults": PAGE_SIZE }))
        .await
        .unwrap_or_default();
    queues
        .queue_urls
        .iter()
        .filter_map(|url| url.rsplit('/').next())
        .map(str::to_owned)
        .collect()
}
