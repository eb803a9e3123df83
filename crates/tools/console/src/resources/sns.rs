//! The settings of topics and subscriptions.

use super::{AttributesResponse, TOPIC, sqs};
use crate::api::{Attributes, Params, SNS};
use crate::documents::PageError;
use crate::form::Field;
use crate::view::View;

pub(crate) const BASIC: [Field; 1] = [Field::text("DisplayName", "Display name")
    .hint("Identifies the sender in email and SMS messages.")];
pub(crate) const FIFO: [Field; 1] = [sqs::FIFO[0]];
pub(crate) const DELIVERY_POLICY: Field = Field::json("DeliveryPolicy", "Delivery policy")
    .hint("The retry policy for HTTP and HTTPS endpoints, in JSON.");
pub(crate) const ADVANCED: [Field; 4] = [
    Field::select(
        "SignatureVersion",
        "Signature version",
        &[("1", "1 (SHA-1)"), ("2", "2 (SHA-256)")],
    ),
    Field::text("KmsMasterKeyId", "KMS key").hint("A key ID, ARN or alias."),
    Field::json("Policy", "Access policy")
        .hint("A JSON policy that controls which principals can publish and subscribe."),
    DELIVERY_POLICY,
];

/// The parameter that identifies a topic.
pub(crate) fn topic(view: &View<'_>, name: &str) -> Params {
    Params::of("TopicArn", &TOPIC.arn(view, name))
}

pub(crate) async fn attributes(view: &View<'_>, name: &str) -> Result<Attributes, PageError> {
    let mut response: AttributesResponse = SNS
        .call(view, "GetTopicAttributes", topic(view, name))
        .await?;
    response
        .attributes
        .entry("SignatureVersion".to_owned())
        .or_insert_with(|| "1".to_owned());
    Ok(response.attributes)
}

pub(crate) async fn subscription_attributes(
    view: &View<'_>,
    subscription: Params,
) -> Result<Attributes, PageError> {
    let response: AttributesResponse = SNS
        .call(view, "GetSubscriptionAttributes", subscription)
        .await?;
    Ok(sqs::expand_redrive_policy(view, response.attributes))
}
