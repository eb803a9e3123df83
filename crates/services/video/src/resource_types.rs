//! `AWS::KinesisVideo::Stream`.

use levada_broker::RouteError;
use levada_host::Failure;
use levada_host::stacks::{
    Physical, Provider, ResourceType, Retention, Schema, StackContext, TagList,
};
use serde::Deserialize;
use serde_json::json;

use crate::shapes::{DescribeStreamOutput, Status, StreamInfo};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[Provider::new::<Stream>()];

/// Maximum length of a generated stream name. It is below the limit of Kinesis Video Streams.
const GENERATED_NAME_LEN_MAX: usize = 128;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Stream {
    name: Option<String>,
    #[serde(default)]
    data_retention_in_hours: u32,
    device_name: Option<String>,
    media_type: Option<String>,
    #[serde(default)]
    tags: TagList,
}

async fn describe(cx: &StackContext<'_>, name: &str) -> Result<StreamInfo, Failure> {
    let output = cx
        .rest("POST", "/describeStream", json!({"StreamName": name}))
        .await?;
    Ok(output
        .parse::<DescribeStreamOutput>()?
        .stream_info
        .unwrap_or_default())
}

impl ResourceType for Stream {
    const SCHEMA: Schema = Schema {
        name_property: Some("Name"),
        tags_property: Some("Tags"),
        ignored: &["KmsKeyId", "StreamStorageConfiguration"],
        attributes: &["Arn"],
        ..Schema::new("AWS::KinesisVideo::Stream")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.name.as_deref(), GENERATED_NAME_LEN_MAX);
        let arn = describe(cx, &name).await?.stream_arn;
        Ok(Some(Physical::new(name).with("Arn", arn)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.name.as_deref(), GENERATED_NAME_LEN_MAX);
        let input = json!({
            "StreamName": name,
            "DataRetentionInHours": self.data_retention_in_hours,
            "DeviceName": self.device_name,
            "MediaType": self.media_type,
            "Tags": self.tags.map(),
        });
        let output = cx.rest("POST", "/createStream", input).await?;
        Ok(Physical::new(name).with("Arn", output.text("/StreamARN")?))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let (name, arn) = (&physical.id, physical.attribute("Arn"));
        if describe(cx, name).await?.status != Some(Status::Active) {
            return Err(RouteError::Unavailable.into());
        }
        let Some(old) = old else { return Ok(()) };
        cx.update_tags(arn, &old.tags, &self.tags).await?;
        let mut stream = describe(cx, name).await?;
        if self.device_name != old.device_name || self.media_type != old.media_type {
            let input = json!({
                "StreamARN": arn,
                "CurrentVersion": stream.version,
                "DeviceName": self.device_name,
                "MediaType": self.media_type,
            });
            cx.rest("POST", "/updateStream", input).await?;
            stream = describe(cx, name).await?;
        }
        // The API accepts a difference. Computing it from the stored value makes this step idempotent.
        let (current, target) = (
            stream.data_retention_in_hours.unwrap_or(0),
            self.data_retention_in_hours,
        );
        if target != old.data_retention_in_hours && target != current {
            let input = json!({
                "StreamARN": arn,
                "CurrentVersion": stream.version,
                "Operation": if target > current { "INCREASE_DATA_RETENTION" } else { "DECREASE_DATA_RETENTION" },
                "DataRetentionChangeInHours": target.abs_diff(current),
            });
            cx.rest("POST", "/updateDataRetention", input).await?;
        }
        Ok(())
    }

    async fn retention(
        &self,
        cx: &StackContext<'_>,
        physical: &Physical,
    ) -> Result<Option<Retention>, Failure> {
        let hours = describe(cx, &physical.id).await?.data_retention_in_hours;
        Ok(Some(("DataRetentionInHours".into(), hours.into())))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.rest(
            "POST",
            "/deleteStream",
            json!({"StreamARN": physical.attribute("Arn")}),
        )
        .await
        .map(drop)
    }
}
