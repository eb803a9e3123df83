//! `AWS::SNS::Subscription`.

use levada_host::Failure;
use levada_host::stacks::{
    JsonText, Physical, ResourceType, Schema, StackContext, attribute_changes, attributes, entries,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::codec::{API, TopicArn};
use crate::subscription_arn;

const SCOPE: &str = "FilterPolicyScope";
/// The values to restore when attributes are removed from a template.
const DEFAULTS: &[(&str, &str)] = &[
    (SCOPE, "MessageAttributes"),
    ("RawMessageDelivery", "false"),
];

/// Serializes to the subscription's attributes.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Subscription {
    #[serde(skip_serializing)]
    topic_arn: String,
    #[serde(skip_serializing)]
    protocol: String,
    #[serde(default, skip_serializing)]
    endpoint: String,
    delivery_policy: Option<JsonText>,
    filter_policy: Option<JsonText>,
    filter_policy_scope: Option<String>,
    raw_message_delivery: Option<bool>,
    redrive_policy: Option<JsonText>,
    replay_policy: Option<JsonText>,
    subscription_role_arn: Option<String>,
}

impl ResourceType for Subscription {
    const SCHEMA: Schema = Schema {
        name_property: Some("Endpoint"),
        replacing: &["Protocol", "TopicArn"],
        ignored: &["Region"],
        attributes: &["Arn"],
        ..Schema::new("AWS::SNS::Subscription")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        Ok(find(cx, &self.topic_arn, &self.protocol, &self.endpoint)
            .await?
            .map(physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({
            "TopicArn": self.topic_arn,
            "Protocol": self.protocol.to_ascii_lowercase(),
            "Endpoint": self.endpoint,
            "Attributes": entries(&attributes(&json!(self))),
            "ReturnSubscriptionArn": true,
        });
        cx.call(&API, "Subscribe", input)
            .await?
            .text("/SubscriptionArn")
            .map(physical)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        let changes = attribute_changes(
            &attributes(&json!(old)),
            &attributes(&json!(self)),
            DEFAULTS,
        );
        let mut changes = Vec::from_iter(changes);
        // A nested filter policy is valid only while the scope is the message body.
        changes.sort_by_key(|(name, value)| name != SCOPE || value != "MessageBody");
        for (name, value) in changes {
            let input = json!({"SubscriptionArn": physical.id, "AttributeName": name, "AttributeValue": value});
            cx.call(&API, "SetSubscriptionAttributes", input).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        unsubscribe(cx, &physical.id).await
    }
}

fn physical(arn: String) -> Physical {
    Physical::new(&arn).with("Arn", arn)
}

/// The ARN of the account's subscription. Reads the catalog, because no action lists the ARN of an unconfirmed
/// subscription.
pub(super) async fn find(
    cx: &StackContext<'_>,
    topic_arn: &str,
    protocol: &str,
    endpoint: &str,
) -> Result<Option<String>, Failure> {
    let (broker, arn) = (cx.host.broker(), TopicArn::parse(topic_arn, "TopicArn")?);
    let Some(topic) = broker
        .topics()
        .find(arn.account, &arn.region, arn.name.as_str())
        .await?
    else {
        return Ok(None);
    };
    let protocol = protocol.to_ascii_lowercase();
    let row = broker
        .topics()
        .find_subscription_by_endpoint(topic.row.topic, &protocol, endpoint)
        .await?;
    let row =
        row.filter(|row| arn.account == cx.account || *row.account == *cx.account.to_string());
    Ok(row.map(|row| subscription_arn::from_row(&topic, &row)))
}

pub(super) async fn unsubscribe(cx: &StackContext<'_>, arn: &str) -> Result<(), Failure> {
    cx.call(&API, "Unsubscribe", json!({"SubscriptionArn": arn}))
        .await
        .map(drop)
}
