//! `AWS::KinesisFirehose::DeliveryStream`.

use levada_broker::RouteError;
use levada_host::Failure;
use levada_host::stacks::{
    Findings, Physical, Provider, ResourceType, Schema, Shape, StackContext, TagList, invalid,
};
use levada_shapes::Convert;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::actions::settings::{DESTINATION_ID, fill_defaults};
use crate::destination::{INTERVAL_SECS_DEFAULT, SIZE_MIB_DEFAULT};
use crate::ingest::find_buffer;
use crate::model::destination::Kind;
use crate::model::{self, StreamKey};
use crate::service::API;
use crate::shapes::{self, BufferingHints, DestinationSettings, ErrorKind, S3DestinationUpdate};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[Provider::new::<DeliveryStream>()];

/// Maximum length of a delivery stream name.
const NAME_LEN_MAX: usize = 64;

/// Serializes to the input of `CreateDeliveryStream`, without the name and tags.
#[derive(Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct DeliveryStream {
    #[serde(skip_serializing)]
    delivery_stream_name: Option<String>,
    #[serde(default, skip_serializing)]
    tags: TagList,
    delivery_stream_type: Option<String>,
    #[serde(rename = "DeliveryStreamEncryptionConfigurationInput")]
    encryption: Option<Encryption>,
    kinesis_stream_source_configuration: Option<KinesisSource>,
    #[serde(rename = "AmazonopensearchserviceDestinationConfiguration")]
    open_search: Option<Shape<shapes::AmazonopensearchserviceDestinationConfiguration>>,
    #[serde(rename = "ElasticsearchDestinationConfiguration")]
    elasticsearch: Option<Shape<shapes::ElasticsearchDestinationConfiguration>>,
    #[serde(rename = "ExtendedS3DestinationConfiguration")]
    extended_s3: Option<Shape<shapes::ExtendedS3DestinationConfiguration>>,
    #[serde(rename = "HttpEndpointDestinationConfiguration")]
    http_endpoint: Option<Shape<shapes::HttpEndpointDestinationConfiguration>>,
    #[serde(rename = "RedshiftDestinationConfiguration")]
    redshift: Option<Shape<shapes::RedshiftDestinationConfiguration>>,
    #[serde(rename = "S3DestinationConfiguration")]
    s3: Option<Shape<shapes::S3DestinationConfiguration>>,
    #[serde(rename = "SplunkDestinationConfiguration")]
    splunk: Option<Shape<shapes::SplunkDestinationConfiguration>>,
}

#[derive(Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct Encryption {
    #[serde(rename = "KeyARN")]
    key_arn: Option<String>,
    key_type: String,
}

#[derive(Deserialize, Serialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct KinesisSource {
    #[serde(rename = "KinesisStreamARN")]
    stream_arn: String,
    #[serde(rename = "RoleARN")]
    role_arn: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct CreateInput<'a> {
    delivery_stream_name: &'a str,
    tags: Option<Value>,
    #[serde(flatten)]
    properties: &'a DeliveryStream,
}

/// The members of any `DestinationUpdate`. The API ignores those that the destination's type lacks.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct DestinationUpdate {
    s3_update: Option<S3DestinationUpdate>,
    s3_backup_update: Option<S3DestinationUpdate>,
    #[serde(flatten)]
    settings: DestinationSettings,
}

impl DestinationUpdate {
    /// Builds an update that replaces all settings. Defaults are explicit, because `UpdateDestination` retains omitted
    /// members.
    fn with_explicit_defaults(kind: Kind, mut settings: DestinationSettings) -> Self {
        fill_defaults(kind, &mut settings);
        for text in [
            &mut settings.prefix,
            &mut settings.error_output_prefix,
            &mut settings.file_extension,
            &mut settings.custom_time_zone,
            &mut settings.type_name,
        ] {
            text.get_or_insert_default();
        }
        let converts = settings.enabled_conversion().is_some();
        settings
            .data_format_conversion_configuration
            .get_or_insert_default()
            .enabled = Some(converts);
        settings
            .dynamic_partitioning_configuration
            .get_or_insert_default()
            .enabled
            .get_or_insert(false);
        settings
            .processing_configuration
            .get_or_insert_default()
            .enabled
            .get_or_insert(false);
        let with_prefixes = |mut s3: S3DestinationUpdate| {
            s3.prefix.get_or_insert_default();
            s3.error_output_prefix.get_or_insert_default();
            s3
        };
        Self {
            s3_update: settings
                .s3_destination_description
                .take()
                .map(with_prefixes),
            s3_backup_update: settings.s3_backup_description.take().map(with_prefixes),
            settings,
        }
    }
}

impl DeliveryStream {
    fn key(&self, cx: &StackContext<'_>) -> StreamKey {
        StreamKey::new(
            cx.account,
            cx.region,
            &cx.name(self.delivery_stream_name.as_deref(), NAME_LEN_MAX),
        )
    }

    /// Returns None unless exactly one destination is specified.
    fn destination(&self) -> Option<(Kind, DestinationSettings)> {
        fn convert(
            kind: Kind,
            property: &Option<Shape<impl Convert<DestinationSettings>>>,
        ) -> Option<(Kind, DestinationSettings)> {
            Some((kind, property.as_ref()?.0.convert()))
        }
        let all = [
            convert(Kind::Elasticsearch, &self.elasticsearch),
            convert(Kind::HttpEndpoint, &self.http_endpoint),
            convert(Kind::OpenSearch, &self.open_search),
            convert(Kind::Redshift, &self.redshift),
            convert(Kind::S3, &self.extended_s3),
            convert(Kind::S3, &self.s3),
            convert(Kind::Splunk, &self.splunk),
        ];
        let mut specified = all.into_iter().flatten();
        specified.next().filter(|_| specified.next().is_none())
    }
}

fn default_hints(kind: Kind, mut settings: DestinationSettings) -> BufferingHints {
    settings.buffering_hints = None;
    fill_defaults(kind, &mut settings);
    settings.buffering_hints.unwrap_or_default()
}

/// Completes the `BufferingHints` of a request's destination with `defaults`, and those of its nested buckets with S3's defaults.
/// A template can specify one hint, but the API requires both.
fn complete_hints(input: &mut Value, defaults: &BufferingHints) {
    let Value::Object(members) = input else {
        return;
    };
    let bucket_defaults = BufferingHints {
        size_in_mbs: Some(SIZE_MIB_DEFAULT),
        interval_in_seconds: Some(INTERVAL_SECS_DEFAULT),
    };
    for member in members.values_mut() {
        if let Some(Value::Object(hints)) = member.get_mut("BufferingHints") {
            for (name, default) in [
                ("SizeInMBs", defaults.size_in_mbs),
                ("IntervalInSeconds", defaults.interval_in_seconds),
            ] {
                if hints.get(name).is_none_or(Value::is_null) {
                    hints.insert(name.to_owned(), json!(default));
                }
            }
        }
        complete_hints(member, &bucket_defaults);
    }
}

async fn update_destination(
    cx: &StackContext<'_>,
    row: &model::DeliveryStream,
    kind: Kind,
    settings: DestinationSettings,
) -> Result<(), Failure> {
    let update = DestinationUpdate::with_explicit_defaults(kind, settings);
    if matches!(kind, Kind::OpenSearch | Kind::Elasticsearch)
        && kind == row.destination.kind()
        && row
            .destination
            .settings()
            .is_some_and(|stored| stored.s3_backup_mode != update.settings.s3_backup_mode)
    {
        return Err(invalid(
            "The S3BackupMode of this destination cannot be updated. Change DeliveryStreamName to replace the delivery stream.",
        ));
    }
    let member = match kind {
        Kind::S3 | Kind::Channel => "ExtendedS3DestinationUpdate",
        Kind::Elasticsearch => "ElasticsearchDestinationUpdate",
        Kind::HttpEndpoint => "HttpEndpointDestinationUpdate",
        Kind::OpenSearch => "AmazonopensearchserviceDestinationUpdate",
        Kind::Redshift => "RedshiftDestinationUpdate",
        Kind::Splunk => "SplunkDestinationUpdate",
    };
    let mut input = json!({
        "DeliveryStreamName": row.name,
        "CurrentDeliveryStreamVersionId": row.version.to_string(),
        "DestinationId": DESTINATION_ID,
        member: update,
    });
    complete_hints(&mut input, &default_hints(kind, update.settings));
    cx.call(&API, "UpdateDestination", input).await.map(drop)
}

fn physical(key: &StreamKey) -> Physical {
    Physical::new(&key.name).with("Arn", key.arn())
}

impl ResourceType for DeliveryStream {
    const SCHEMA: Schema = Schema {
        name_property: Some("DeliveryStreamName"),
        tags_property: Some("Tags"),
        replacing: &["DeliveryStreamType", "KinesisStreamSourceConfiguration"],
        ignored: &[
            "AmazonopensearchserviceDestinationConfiguration.CloudWatchLoggingOptions",
            "AmazonopensearchserviceDestinationConfiguration.VpcConfiguration",
            "DirectPutSourceConfiguration",
            "ElasticsearchDestinationConfiguration.CloudWatchLoggingOptions",
            "ElasticsearchDestinationConfiguration.VpcConfiguration",
            "ExtendedS3DestinationConfiguration.CloudWatchLoggingOptions",
            "ExtendedS3DestinationConfiguration.EncryptionConfiguration",
            "HttpEndpointDestinationConfiguration.CloudWatchLoggingOptions",
            "RedshiftDestinationConfiguration.CloudWatchLoggingOptions",
            "S3DestinationConfiguration.CloudWatchLoggingOptions",
            "S3DestinationConfiguration.EncryptionConfiguration",
            "SplunkDestinationConfiguration.CloudWatchLoggingOptions",
        ],
        attributes: &["Arn"],
        ..Schema::new("AWS::KinesisFirehose::DeliveryStream")
    };

    fn check(&self, findings: &mut Findings) {
        if findings.errors.is_empty() && self.destination().is_none() {
            findings
                .errors
                .push("exactly one destination configuration is required".to_owned());
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let key = self.key(cx);
        Ok(model::StreamHeader::find(cx.host.broker(), &key).map(|_| physical(&key)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let key = self.key(cx);
        let input = CreateInput {
            delivery_stream_name: &key.name,
            tags: self.tags.pairs(),
            properties: self,
        };
        let mut input = json!(input);
        if let Some((kind, settings)) = self.destination() {
            complete_hints(&mut input, &default_hints(kind, settings));
        }
        cx.call(&API, "CreateDeliveryStream", input).await?;
        Ok(physical(&key))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let (broker, key) = (cx.host.broker(), self.key(cx));
        broker.catch_up_catalog().await?;
        let row = model::DeliveryStream::find(broker, &key).ok_or_else(|| {
            ErrorKind::ResourceNotFound
                .error(format!("Delivery stream {} does not exist.", key.name))
        })?;
        if row.source.is_none() {
            // After an interrupted creation, the engine retries until the worker has created the buffer.
            find_buffer(broker, &key, &row.buffer)
                .await?
                .ok_or(RouteError::Unavailable)?;
        }
        let Some(old) = old else { return Ok(()) };
        if let Some((kind, settings)) = self
            .destination()
            .filter(|new| old.destination().as_ref() != Some(new))
        {
            update_destination(cx, &row, kind, settings).await?;
        }
        if self.encryption != old.encryption {
            let action = match self.encryption {
                Some(_) => "StartDeliveryStreamEncryption",
                None => "StopDeliveryStreamEncryption",
            };
            let input = json!({"DeliveryStreamName": key.name, "DeliveryStreamEncryptionConfigurationInput": self.encryption});
            cx.call(&API, action, input).await?;
        }
        cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
            .await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(
            &API,
            "DeleteDeliveryStream",
            json!({"DeliveryStreamName": physical.id}),
        )
        .await
        .map(drop)
    }
}
