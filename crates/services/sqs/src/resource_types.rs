//! The CloudFormation resource types of SQS.

use levada_host::Failure;
use levada_host::stacks::{
    Attributes, JsonText, Optional as _, Physical, Provider, ResourceType, Retention, Schema,
    StackContext, TagList, attribute_changes, attributes,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::codec::API;

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<Queue>(),
    Provider::new::<QueuePolicy>(),
    Provider::new::<QueueInlinePolicy>(),
];

/// Maximum length of a generated queue name. It leaves space for `.fifo` within the limit of 80 characters.
const GENERATED_NAME_LEN_MAX: usize = 75;
/// The values to restore when attributes are removed from a template.
const DEFAULTS: &[(&str, &str)] = &[
    ("ContentBasedDeduplication", "false"),
    ("DeduplicationScope", "queue"),
    ("DelaySeconds", "0"),
    ("FifoThroughputLimit", "perQueue"),
    ("KmsDataKeyReusePeriodSeconds", "300"),
    ("MaximumMessageSize", "1048576"),
    ("MessageRetentionPeriod", "345600"),
    ("ReceiveMessageWaitTimeSeconds", "0"),
    ("VisibilityTimeout", "30"),
];

/// Serializes to the queue's attributes.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Queue {
    #[serde(skip_serializing)]
    queue_name: Option<String>,
    #[serde(default, skip_serializing)]
    tags: TagList,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    fifo_queue: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    content_based_deduplication: bool,
    deduplication_scope: Option<String>,
    delay_seconds: Option<i64>,
    fifo_throughput_limit: Option<String>,
    kms_data_key_reuse_period_seconds: Option<i64>,
    kms_master_key_id: Option<String>,
    maximum_message_size: Option<i64>,
    message_retention_period: Option<i64>,
    receive_message_wait_time_seconds: Option<i64>,
    redrive_allow_policy: Option<JsonText>,
    redrive_policy: Option<JsonText>,
    sqs_managed_sse_enabled: Option<bool>,
    visibility_timeout: Option<i64>,
}

impl Queue {
    fn name(&self, cx: &StackContext<'_>) -> String {
        match &self.queue_name {
            Some(name) if !name.is_empty() => name.clone(),
            _ => cx.name(None, GENERATED_NAME_LEN_MAX) + if self.fifo_queue { ".fifo" } else { "" },
        }
    }

    fn attributes(&self) -> Attributes {
        attributes(&json!(self))
    }

    fn physical(&self, cx: &StackContext<'_>, url: &str) -> Physical {
        let name = self.name(cx);
        Physical::new(url)
            .with("Arn", cx.arn("sqs", &name))
            .with("QueueName", name)
            .with("QueueUrl", url)
    }
}

impl ResourceType for Queue {
    const SCHEMA: Schema = Schema {
        name_property: Some("QueueName"),
        tags_property: Some("Tags"),
        replacing: &["FifoQueue"],
        attributes: &["Arn", "QueueName", "QueueUrl"],
        ..Schema::new("AWS::SQS::Queue")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let output = cx
            .call(&API, "GetQueueUrl", json!({"QueueName": self.name(cx)}))
            .await?;
        Ok(Some(self.physical(cx, &output.text("/QueueUrl")?)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({"QueueName": self.name(cx), "Attributes": self.attributes(), "tags": self.tags.map()});
        let output = cx.call(&API, "CreateQueue", input).await?;
        Ok(self.physical(cx, &output.text("/QueueUrl")?))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        let is_encrypted =
            self.kms_master_key_id.is_none() && cx.host.encryption().may_report_enabled();
        let encryption = [(
            "SqsManagedSseEnabled",
            if is_encrypted { "true" } else { "false" },
        )];
        let changes = attribute_changes(
            &old.attributes(),
            &self.attributes(),
            &[DEFAULTS, &encryption].concat(),
        );
        if !changes.is_empty() {
            let input = json!({"QueueUrl": physical.id, "Attributes": changes});
            cx.call(&API, "SetQueueAttributes", input).await?;
        }
        cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
            .await
    }

    async fn retention(
        &self,
        cx: &StackContext<'_>,
        physical: &Physical,
    ) -> Result<Option<Retention>, Failure> {
        let input = json!({"QueueUrl": physical.id, "AttributeNames": ["MessageRetentionPeriod"]});
        let secs = cx
            .call(&API, "GetQueueAttributes", input)
            .await?
            .text("/Attributes/MessageRetentionPeriod")?;
        Ok(Some(("MessageRetentionPeriod".into(), secs.into())))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteQueue", json!({"QueueUrl": physical.id}))
            .await
            .map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct QueuePolicy {
    policy_document: JsonText,
    queues: Vec<String>,
}

impl ResourceType for QueuePolicy {
    const SCHEMA: Schema = Schema {
        attributes: &["Id"],
        policy_targets: Some("Queues"),
        ..Schema::new("AWS::SQS::QueuePolicy")
    };

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        physical.set("Id", physical.id.clone());
        for url in &self.queues {
            set_policy(cx, url, &self.policy_document.0).await?;
        }
        for url in old.map_or(&[][..], |old| &old.queues) {
            if !self.queues.contains(url) {
                remove_policy(cx, url).await?;
            }
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        for url in &self.queues {
            remove_policy(cx, url).await?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct QueueInlinePolicy {
    policy_document: JsonText,
    queue: String,
}

impl ResourceType for QueueInlinePolicy {
    const SCHEMA: Schema = Schema {
        replacing: &["Queue"],
        policy_targets: Some("Queue"),
        ..Schema::new("AWS::SQS::QueueInlinePolicy")
    };

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        _: Option<&Self>,
    ) -> Result<(), Failure> {
        physical.id.clone_from(&self.queue);
        set_policy(cx, &self.queue, &self.policy_document.0).await
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        remove_policy(cx, &self.queue).await
    }
}

async fn set_policy(cx: &StackContext<'_>, url: &str, policy: &str) -> Result<(), Failure> {
    let input = json!({"QueueUrl": url, "Attributes": {"Policy": policy}});
    cx.call(&API, "SetQueueAttributes", input).await.map(drop)
}

async fn remove_policy(cx: &StackContext<'_>, url: &str) -> Result<(), Failure> {
    set_policy(cx, url, "").await.optional().map(drop)
}
