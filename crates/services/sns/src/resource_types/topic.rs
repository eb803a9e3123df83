//! `AWS::SNS::Topic`.

use levada_host::Failure;
use levada_host::stacks::{
    Attributes, Findings, JsonText, Physical, ResourceType, Retention, Schema, StackContext,
    TagList, attribute_changes, attributes, entries,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::subscription;
use crate::codec::API;

/// Maximum length of a generated topic name. It leaves space for `.fifo` within the limit of 256 characters.
const GENERATED_NAME_LEN_MAX: usize = 251;
/// The values to restore when attributes are removed from a template.
const DEFAULTS: &[(&str, &str)] = &[
    ("ContentBasedDeduplication", "false"),
    ("FifoThroughputScope", "Topic"),
    ("MaximumMessageSize", "262144"),
    ("SignatureVersion", "1"),
    ("TracingConfig", "PassThrough"),
];
const SAMPLE_RATE_SUFFIX: &str = "SuccessFeedbackSampleRate";

/// Serializes to the topic's attributes.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Topic {
    #[serde(skip_serializing)]
    topic_name: Option<String>,
    #[serde(default, skip_serializing)]
    tags: TagList,
    #[serde(default, skip_serializing)]
    subscription: Vec<InlineSubscription>,
    #[serde(default, skip_serializing)]
    delivery_status_logging: Vec<Logging>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    fifo_topic: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    content_based_deduplication: bool,
    archive_policy: Option<JsonText>,
    display_name: Option<String>,
    fifo_throughput_scope: Option<String>,
    kms_master_key_id: Option<String>,
    maximum_message_size: Option<i64>,
    signature_version: Option<String>,
    tracing_config: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InlineSubscription {
    protocol: String,
    endpoint: String,
}

impl PartialEq for InlineSubscription {
    fn eq(&self, other: &Self) -> bool {
        self.endpoint == other.endpoint && self.protocol.eq_ignore_ascii_case(&other.protocol)
    }
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Logging {
    #[serde(skip_serializing)]
    protocol: LoggingProtocol,
    failure_feedback_role_arn: Option<String>,
    success_feedback_role_arn: Option<String>,
    success_feedback_sample_rate: Option<i64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum LoggingProtocol {
    Application,
    Firehose,
    #[serde(rename = "http/s")]
    Http,
    Lambda,
    Sqs,
}

impl Topic {
    fn name(&self, cx: &StackContext<'_>) -> String {
        match &self.topic_name {
            Some(name) if !name.is_empty() => name.clone(),
            _ => cx.name(None, GENERATED_NAME_LEN_MAX) + if self.fifo_topic { ".fifo" } else { "" },
        }
    }

    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let name = self.name(cx);
        let arn = cx.arn("sns", &name);
        Physical::new(&arn)
            .with("TopicArn", arn)
            .with("TopicName", name)
    }

    fn attributes(&self) -> Attributes {
        let mut all = attributes(&json!(self));
        for logging in &self.delivery_status_logging {
            let prefix = match logging.protocol {
                LoggingProtocol::Application => "Application",
                LoggingProtocol::Firehose => "Firehose",
                LoggingProtocol::Http => "HTTP",
                LoggingProtocol::Lambda => "Lambda",
                LoggingProtocol::Sqs => "SQS",
            };
            for (name, value) in attributes(&json!(logging)) {
                all.insert(format!("{prefix}{name}"), value);
            }
        }
        all
    }
}

impl ResourceType for Topic {
    const SCHEMA: Schema = Schema {
        name_property: Some("TopicName"),
        tags_property: Some("Tags"),
        replacing: &["FifoTopic"],
        ignored: &["DataProtectionPolicy"],
        attributes: &["TopicArn", "TopicName"],
        ..Schema::new("AWS::SNS::Topic")
    };

    fn check(&self, findings: &mut Findings) {
        // These are stored as attributes, but have no effect.
        if !self.delivery_status_logging.is_empty() {
            findings.ignored.push("DeliveryStatusLogging".to_owned());
        }
        if self.tracing_config.as_deref() == Some("Active") {
            findings.ignored.push("TracingConfig".to_owned());
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = self.name(cx);
        let topic = cx
            .host
            .broker()
            .topics()
            .find(cx.account, cx.region, &name)
            .await?;
        Ok(topic.map(|_| self.physical(cx)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({"Name": self.name(cx), "Attributes": entries(&self.attributes()), "Tags": self.tags.pairs()});
        cx.call(&API, "CreateTopic", input).await?;
        Ok(self.physical(cx))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let arn = &physical.id;
        for added in &self.subscription {
            if !old.is_some_and(|old| old.subscription.contains(added)) {
                let protocol = added.protocol.to_ascii_lowercase();
                let input =
                    json!({"TopicArn": arn, "Protocol": protocol, "Endpoint": added.endpoint});
                cx.call(&API, "Subscribe", input).await?;
            }
        }
        let Some(old) = old else { return Ok(()) };
        for removed in &old.subscription {
            if !self.subscription.contains(removed)
                && let Some(found) =
                    subscription::find(cx, arn, &removed.protocol, &removed.endpoint).await?
            {
                subscription::unsubscribe(cx, &found).await?;
            }
        }
        for (name, value) in attribute_changes(&old.attributes(), &self.attributes(), DEFAULTS) {
            let is_reset = value.is_empty() && name.ends_with(SAMPLE_RATE_SUFFIX);
            set_attribute(cx, arn, &name, if is_reset { "100" } else { &value }).await?;
        }
        cx.update_tags(arn, &old.tags, &self.tags).await
    }

    async fn retention(
        &self,
        cx: &StackContext<'_>,
        physical: &Physical,
    ) -> Result<Option<Retention>, Failure> {
        let topic = cx
            .host
            .broker()
            .topics()
            .find(cx.account, cx.region, physical.attribute("TopicName"))
            .await?;
        Ok(topic.map(|topic| {
            (
                "ArchivePolicy".into(),
                topic.row.attributes.get("ArchivePolicy").cloned().into(),
            )
        }))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteTopic", json!({"TopicArn": physical.id}))
            .await
            .map(drop)
    }
}

pub(super) async fn set_attribute(
    cx: &StackContext<'_>,
    arn: &str,
    name: &str,
    value: &str,
) -> Result<(), Failure> {
    let input = json!({"TopicArn": arn, "AttributeName": name, "AttributeValue": value});
    cx.call(&API, "SetTopicAttributes", input).await.map(drop)
}
