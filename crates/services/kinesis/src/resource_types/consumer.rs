//! `AWS::Kinesis::StreamConsumer`.

use levada_host::Failure;
use levada_host::stacks::{Output, Physical, ResourceType, Schema, StackContext, TagList};
use serde::Deserialize;
use serde_json::json;

use super::wait::wait_until_stable;
use crate::codec::API;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Consumer {
    consumer_name: String,
    #[serde(rename = "StreamARN")]
    stream_arn: String,
    #[serde(default)]
    tags: TagList,
}

impl Consumer {
    fn physical(&self, output: &Output, member: &str) -> Result<Physical, Failure> {
        let arn = output.text(&format!("/{member}/ConsumerARN"))?;
        let created = output.text(&format!("/{member}/ConsumerCreationTimestamp"))?;
        Ok(Physical::new(&arn)
            .with("ConsumerARN", arn)
            .with("ConsumerCreationTimestamp", created)
            .with("ConsumerName", self.consumer_name.as_str())
            .with("ConsumerStatus", "ACTIVE")
            .with("StreamARN", self.stream_arn.as_str()))
    }
}

impl ResourceType for Consumer {
    const SCHEMA: Schema = Schema {
        tags_property: Some("Tags"),
        replacing: &["ConsumerName", "StreamARN"],
        attributes: &[
            "ConsumerARN",
            "ConsumerCreationTimestamp",
            "ConsumerName",
            "ConsumerStatus",
            "StreamARN",
        ],
        ..Schema::new("AWS::Kinesis::StreamConsumer")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let input = json!({"StreamARN": self.stream_arn, "ConsumerName": self.consumer_name});
        let output = cx.call(&API, "DescribeStreamConsumer", input).await?;
        self.physical(&output, "ConsumerDescription").map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({"StreamARN": self.stream_arn, "ConsumerName": self.consumer_name, "Tags": self.tags.map()});
        let output = cx.call(&API, "RegisterStreamConsumer", input).await?;
        self.physical(&output, "Consumer")
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        wait_until_stable(cx, self.stream_arn.rsplit('/').next().unwrap_or_default()).await?;
        cx.update_tags(&physical.id, &old.unwrap_or(self).tags, &self.tags)
            .await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(
            &API,
            "DeregisterStreamConsumer",
            json!({"ConsumerARN": physical.id}),
        )
        .await
        .map(drop)
    }
}
