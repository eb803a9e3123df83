//! `AWS::Kinesis::Channel`.

use levada_host::Failure;
use levada_host::stacks::{Output, Physical, ResourceType, Schema, StackContext, TagList};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::stream::Encryption;
use crate::codec::API;

/// Maximum length of a generated channel name, which is below Kinesis's limit.
const GENERATED_NAME_LEN_MAX: usize = 64;
/// AWS's default data freshness.
const FRESHNESS_SECS_DEFAULT: i64 = 300;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Channel {
    channel_name: Option<String>,
    encryption_configuration: Option<Encryption>,
    s3_destination_configuration: Destination,
    #[serde(rename = "ServiceExecutionRoleARN")]
    role_arn: String,
    stream_configuration_list: Vec<Source>,
    #[serde(default)]
    tags: TagList,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Source {
    #[serde(rename = "StreamARN")]
    stream_arn: String,
    record_configuration: RecordConfiguration,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct RecordConfiguration {
    record_format_type: String,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Destination {
    data_freshness_in_seconds: Option<i64>,
    dead_letter_queue_s3_configuration: Option<DeadLetterSettings>,
    storage_configuration: Storage,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct DeadLetterSettings {
    #[serde(rename = "BucketARN")]
    bucket_arn: String,
    error_output_prefix: Option<String>,
    expected_bucket_owner: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Storage {
    #[serde(rename = "BucketARN")]
    bucket_arn: String,
    compression_type: Option<String>,
    expected_bucket_owner: Option<String>,
    output_key_template: Option<String>,
    storage_class: Option<String>,
}

fn physical(output: &Output) -> Result<Physical, Failure> {
    let mut physical = Physical::new(output.text("/ChannelDescription/ChannelARN")?);
    for name in ["ChannelARN", "ChannelCreationTimestamp", "ChannelId"] {
        physical.set(name, output.text(&format!("/ChannelDescription/{name}"))?);
    }
    Ok(physical.with("ChannelStatus", "ACTIVE"))
}

impl ResourceType for Channel {
    const SCHEMA: Schema = Schema {
        name_property: Some("ChannelName"),
        tags_property: Some("Tags"),
        replacing: &[
            "EncryptionConfiguration",
            "S3DestinationConfiguration.DeadLetterQueueS3Configuration",
            "S3DestinationConfiguration.StorageConfiguration",
            "ServiceExecutionRoleARN",
            "StreamConfigurationList",
        ],
        ignored: &["LoggingConfiguration"],
        attributes: &[
            "ChannelARN",
            "ChannelCreationTimestamp",
            "ChannelId",
            "ChannelStatus",
        ],
        ..Schema::new("AWS::Kinesis::Channel")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.channel_name.as_deref(), GENERATED_NAME_LEN_MAX);
        let input = json!({"ChannelARN": cx.arn("kinesis", &format!("channel/{name}"))});
        physical(&cx.call(&API, "DescribeChannel", input).await?).map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({
            "ChannelName": cx.name(self.channel_name.as_deref(), GENERATED_NAME_LEN_MAX),
            "EncryptionConfiguration": self.encryption_configuration,
            "S3DestinationConfiguration": self.s3_destination_configuration,
            "ServiceExecutionRoleARN": self.role_arn,
            "StreamConfigurationList": self.stream_configuration_list,
            "Tags": self.tags.map(),
        });
        physical(&cx.call(&API, "CreateChannel", input).await?)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        let freshness = self.s3_destination_configuration.data_freshness_in_seconds;
        if freshness != old.s3_destination_configuration.data_freshness_in_seconds {
            let destination =
                json!({"DataFreshnessInSeconds": freshness.unwrap_or(FRESHNESS_SECS_DEFAULT)});
            let input =
                json!({"ChannelARN": physical.id, "S3DestinationConfiguration": destination});
            cx.call(&API, "UpdateChannel", input).await?;
        }
        cx.update_tags(&physical.id, &old.tags, &self.tags).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteChannel", json!({"ChannelARN": physical.id}))
            .await
            .map(drop)
    }
}
