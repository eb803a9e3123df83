//! `AWS::Kinesis::Queue`.

use levada_host::Failure;
use levada_host::stacks::{Physical, ResourceType, Schema, StackContext, TagList, invalid};
use levada_types::calendar::rfc3339_ms;
use levada_types::limits::{STREAM_QUEUE_RECEIVE_COUNT_DEFAULT, VISIBILITY_TIMEOUT_SECS_DEFAULT};
use serde::Deserialize;
use serde_json::{Value, json};

use super::wait::wait_until_stable;
use crate::codec::API;

/// Maximum length of a generated queue name, which is below Kinesis's limit.
const GENERATED_NAME_LEN_MAX: usize = 64;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Queue {
    queue_name: Option<String>,
    #[serde(default)]
    queue_attributes: Attributes,
    stream_configuration_list: Vec<Source>,
    #[serde(default)]
    tags: TagList,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "PascalCase")]
struct Attributes {
    dead_letter_configuration: DeadLetterSettings,
    visibility_timeout_seconds: Option<u32>,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct DeadLetterSettings {
    max_receive_count: Option<u32>,
    target_type: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Source {
    #[serde(rename = "StreamARN")]
    stream_arn: String,
    starting_position: Option<StartingPosition>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StartingPosition {
    r#type: String,
    timestamp: Option<String>,
}

impl StartingPosition {
    fn input(&self) -> Result<Value, Failure> {
        let seconds = self.timestamp.as_ref().map(|text| {
            let seconds = rfc3339_ms(text)
                .map(|ms| ms as f64 / 1_000.0)
                .or_else(|| text.parse().ok());
            seconds.ok_or_else(|| {
                invalid(
                    "Timestamp must be in epoch seconds, or a time such as 2026-12-24T18:00:00Z.",
                )
            })
        });
        Ok(json!({"Type": self.r#type, "Timestamp": seconds.transpose()?}))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListQueuesOutput {
    queue_summaries: Vec<Summary>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CreateQueueOutput {
    queue_description: Summary,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Summary {
    queue_name: String,
    #[serde(rename = "QueueARN")]
    queue_arn: String,
    queue_creation_timestamp: f64,
}

impl Summary {
    fn physical(self) -> Physical {
        Physical::new(&self.queue_arn)
            .with("QueueARN", self.queue_arn)
            .with(
                "QueueCreationTimestamp",
                self.queue_creation_timestamp.to_string(),
            )
            .with("QueueStatus", "ACTIVE")
    }
}

impl Queue {
    fn source(&self) -> Result<&Source, Failure> {
        match &self.stream_configuration_list[..] {
            [source] => Ok(source),
            _ => Err(invalid(
                "StreamConfigurationList must contain exactly one entry.",
            )),
        }
    }

    /// Builds the queue's attributes. Defaults are explicit, so that an update resets properties that were removed from
    /// the template.
    fn attributes(&self) -> Value {
        let Attributes {
            dead_letter_configuration: dead_letters,
            visibility_timeout_seconds,
        } = &self.queue_attributes;
        json!({
            "VisibilityTimeoutSeconds": visibility_timeout_seconds.unwrap_or(VISIBILITY_TIMEOUT_SECS_DEFAULT),
            "DeadLetterConfiguration": {
                "MaxReceiveCount": dead_letters.max_receive_count.unwrap_or(STREAM_QUEUE_RECEIVE_COUNT_DEFAULT),
                "TargetType": dead_letters.target_type.as_deref().unwrap_or("BUILT_IN"),
            },
        })
    }

    async fn wait(&self, cx: &StackContext<'_>) -> Result<(), Failure> {
        let stream = self
            .source()?
            .stream_arn
            .rsplit('/')
            .next()
            .unwrap_or_default();
        wait_until_stable(cx, stream).await.map(drop)
    }
}

impl ResourceType for Queue {
    const SCHEMA: Schema = Schema {
        name_property: Some("QueueName"),
        tags_property: Some("Tags"),
        replacing: &["StreamConfigurationList"],
        attributes: &["QueueARN", "QueueCreationTimestamp", "QueueStatus"],
        ..Schema::new("AWS::Kinesis::Queue")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.queue_name.as_deref(), GENERATED_NAME_LEN_MAX);
        // No paging is needed, because all queues of one stream fit in one page.
        let input = json!({"StreamFilter": [{"StreamARN": self.source()?.stream_arn}]});
        let listing: ListQueuesOutput = cx.call(&API, "ListQueues", input).await?.parse()?;
        Ok(listing
            .queue_summaries
            .into_iter()
            .find(|queue| queue.queue_name == name)
            .map(Summary::physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let source = self.source()?;
        let start = source
            .starting_position
            .as_ref()
            .map(StartingPosition::input)
            .transpose()?;
        let input = json!({
            "QueueName": cx.name(self.queue_name.as_deref(), GENERATED_NAME_LEN_MAX),
            "QueueAttributes": self.attributes(),
            "StreamConfigurationList": [{"StreamARN": source.stream_arn, "StartingPosition": start}],
            "Tags": self.tags.map(),
        });
        let created: CreateQueueOutput = cx.call(&API, "CreateQueue", input).await?.parse()?;
        Ok(created.queue_description.physical())
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        self.wait(cx).await?;
        let Some(old) = old else { return Ok(()) };
        if self.queue_attributes != old.queue_attributes {
            let input = json!({"QueueARN": physical.id, "QueueAttributes": self.attributes()});
            cx.call(&API, "UpdateQueue", input).await?;
            self.wait(cx).await?;
        }
        cx.update_tags(&physical.id, &old.tags, &self.tags).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteQueue", json!({"QueueARN": physical.id}))
            .await?;
        self.wait(cx).await
    }
}
