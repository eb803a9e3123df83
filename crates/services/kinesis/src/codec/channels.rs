//! The actions on channels, which deliver a stream's records to a bucket.

use std::collections::BTreeMap;

use levada_types::limits::{QUEUE_STREAMS_MAX, STREAM_LIST_RESULTS_MAX};
use levada_wire::model::{Text, input, output, values};
use levada_wire::named_arn;
use levada_wire::protocol::member::EpochTime;

use super::constraint::{CHANNEL_ARN, CHANNEL_NAME, KEY_ID, NEXT_TOKEN, STREAM_ARN};
use super::queues::{QueueStreamFilter, QueueStreamIdentifier};
use super::shape::ResponseShape;
use super::{KinesisError, KinesisErrorKind, Shape, Violations, tags};
use crate::codec::constraint::Constraints;

// The lengths in AWS's model. Its patterns are not applied, so that other object stores' names are accepted.
const ARN: Text = Text::new(None, 1, 512);
const BUCKET_ARN: Text = Text::new(None, 1, 2_048);
const BUCKET_OWNER: Text = Text::new(None, 12, 12);
const ERROR_PREFIX: Text = Text::new(None, 1, 512);
const KEY_TEMPLATE: Text = Text::new(None, 1, 1_024);
const LOG_NAME: Text = Text::new(None, 1, 512);

named_arn! {
    /// A channel's full name: `arn:aws:kinesis:<region>:<account>:channel/<name>`.
    ChannelArn, "channel"
}

pub use levada_wire::kinesis::channel_settings::*;

values! {
    /// The status of a channel.
    pub enum ChannelStatus {
        /// Being created.
        #[default]
        Creating = "CREATING",
        /// Ready.
        Active = "ACTIVE",
        /// Being changed.
        Updating = "UPDATING",
        /// Being deleted.
        Deleting = "DELETING",
        /// Delivery has failed.
        Failed = "FAILED",
    }
}

values! {
    /// The format of a stream's records.
    pub enum RecordFormatType {
        /// JSON with a schema.
        GsrJson = "GSR_JSON",
        /// JSON.
        Json = "JSON",
        /// Text in UTF-8.
        String = "STRING",
        /// Arbitrary bytes.
        #[default]
        ByteArray = "BYTE_ARRAY",
    }
}

values! {
    /// How objects are compressed.
    pub enum ChannelCompression {
        /// No compression.
        #[default]
        None = "NONE",
        /// gzip.
        Gzip = "GZIP",
        /// Zstandard.
        Zstd = "ZSTD",
    }
}

values! {
    /// The S3 storage class of objects.
    pub enum StorageClass {
        /// S3 Standard.
        #[default]
        Standard = "STANDARD",
        /// S3 Intelligent-Tiering.
        IntelligentTiering = "INTELLIGENT_TIERING",
        /// S3 Glacier Instant Retrieval.
        GlacierIr = "GLACIER_IR",
    }
}

input! {
    /// The source stream of a new channel.
    pub struct ChannelStreamInput {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The record format.
        pub record_configuration: Option<RecordConfiguration>,
    }
}

input! {
    /// An Iceberg table destination. It is not supported, so only its presence is parsed.
    pub struct ChannelTables {}
}

input! {
    /// Creates a channel.
    pub struct CreateChannelRequest {
        /// The channel's name.
        pub channel_name: Option<String>,
        /// The execution role's ARN.
        #[serde(rename = "ServiceExecutionRoleARN")]
        pub service_execution_role_arn: Option<String>,
        /// The stream that it reads.
        pub stream_configuration_list: Option<Vec<ChannelStreamInput>>,
        /// The S3 destination. It is boxed, because requests are moved by value.
        pub s3_destination_configuration: Option<Box<ChannelBucket>>,
        /// The Iceberg destination, as an alternative to S3. It is rejected.
        pub s3_tables_destination_configuration: Option<ChannelTables>,
        /// How objects are encrypted.
        pub encryption_configuration: Option<Box<ChannelEncryption>>,
        /// The tags.
        pub tags: Option<BTreeMap<String, String>>,
        /// The logging configuration.
        pub logging_configuration: Option<Box<ChannelLogging>>,
    }
}

impl CreateChannelRequest {
    fn check(&self, violations: &mut Violations) {
        violations.text("channelName", &self.channel_name, &CHANNEL_NAME.required());
        let role = &self.service_execution_role_arn;
        violations.text("serviceExecutionRoleARN", role, &ARN.required());
        let list = "streamConfigurationList";
        violations.required(list, &self.stream_configuration_list);
        if let Some(streams) = &self.stream_configuration_list {
            let shape = "ChannelStreamConfiguration";
            violations.structures(list, shape, streams.len(), QUEUE_STREAMS_MAX);
            for (stream, n) in streams.iter().zip(1..) {
                let path = |member: &str| format!("{list}.{n}.member.{member}");
                let arn = &stream.stream_arn;
                violations.text(&path("streamARN"), arn, &STREAM_ARN.required());
                violations.required(&path("recordConfiguration"), &stream.record_configuration);
                if let Some(records) = &stream.record_configuration {
                    violations.text(
                        &path("recordConfiguration.gSRSchemaARN"),
                        &records.gsr_schema_arn,
                        &ARN,
                    );
                    let (path, kind) = (
                        path("recordConfiguration.recordFormatType"),
                        &records.record_format_type,
                    );
                    violations.required(&path, kind);
                    violations.one_of::<RecordFormatType>(&path, kind);
                }
            }
        }
        if let Some(bucket) = &self.s3_destination_configuration {
            let path = |member: &str| format!("s3DestinationConfiguration.{member}");
            violations.required(&path("storageConfiguration"), &bucket.storage_configuration);
            if let Some(storage) = &bucket.storage_configuration {
                let path = |member: &str| path(&format!("storageConfiguration.{member}"));
                violations.text(
                    &path("bucketARN"),
                    &storage.bucket_arn,
                    &BUCKET_ARN.required(),
                );
                violations.text(
                    &path("expectedBucketOwner"),
                    &storage.expected_bucket_owner,
                    &BUCKET_OWNER.required(),
                );
                violations.text(
                    &path("outputKeyTemplate"),
                    &storage.output_key_template,
                    &KEY_TEMPLATE,
                );
                violations.one_of::<StorageClass>(&path("storageClass"), &storage.storage_class);
                let (path, kind) = (path("compressionType"), &storage.compression_type);
                violations.required(&path, kind);
                violations.one_of::<ChannelCompression>(&path, kind);
            }
            if let Some(errors) = &bucket.dead_letters {
                let path = |member: &str| path(&format!("deadLetterQueueS3Configuration.{member}"));
                violations.text(&path("bucketARN"), &errors.bucket_arn, &BUCKET_ARN);
                violations.text(
                    &path("expectedBucketOwner"),
                    &errors.expected_bucket_owner,
                    &BUCKET_OWNER,
                );
                violations.text(
                    &path("errorOutputPrefix"),
                    &errors.error_output_prefix,
                    &ERROR_PREFIX,
                );
            }
        }
        if let Some(encryption) = &self.encryption_configuration {
            violations.one_of_names(
                "encryptionConfiguration.encryptionType",
                &encryption.encryption_type,
                &["KMS"],
            );
            violations.text("encryptionConfiguration.keyId", &encryption.key_id, &KEY_ID);
        }
        check_logging(violations, self.logging_configuration.as_deref());
        violations.tags(&self.tags);
    }
}

fn check_logging(violations: &mut Violations, logging: Option<&ChannelLogging>) {
    if let Some(log) = logging.and_then(|logging| logging.cloud_watch_logs.as_ref()) {
        let path = |member: &str| format!("loggingConfiguration.cloudWatchLogs.{member}");
        violations.text(&path("logGroupName"), &log.log_group_name, &LOG_NAME);
        violations.text(&path("logStreamName"), &log.log_stream_name, &LOG_NAME);
    }
}

fn reject_tables(tables: Option<&ChannelTables>) -> Result<(), KinesisError> {
    const MESSAGE: &str =
        "S3TablesDestinationConfiguration is not supported. Use S3DestinationConfiguration.";
    tables.map_or(Ok(()), |_| {
        Err(KinesisError::new(KinesisErrorKind::Validation, MESSAGE))
    })
}

impl Shape for CreateChannelRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.unquoted(|violations| self.check(violations));
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        reject_tables(self.s3_tables_destination_configuration.as_ref())?;
        tags::check(&self.tags)
    }
}

/// Declares a request about one channel, with the member that names it.
macro_rules! about_channel {
    ($($(#[$doc:meta])* $name:ident { $($(#[$member_doc:meta])* $member:ident: $kind:ty,)* })*) => {$(
        input! {
            $(#[$doc])*
            pub struct $name {
                /// The channel's ARN.
                #[serde(rename = "ChannelARN")]
                pub channel_arn: Option<String>,
                $($(#[$member_doc])* pub $member: $kind,)*
            }
        }

        impl $name {
            /// Parses the channel's ARN.
            ///
            /// # Errors
            /// The ARN matches the model's loose pattern but is not a channel ARN.
            pub fn channel(&self) -> Result<ChannelArn, KinesisError> {
                let arn = self.channel_arn.as_deref().unwrap_or_default();
                arn.parse().map_err(|_| {
                    KinesisError::invalid_argument(format!("{arn} is not a valid ChannelARN."))
                })
            }
        }
    )*};
}

about_channel! {
    /// Deletes a channel.
    DeleteChannelRequest {}
    /// Describes a channel.
    DescribeChannelRequest {}
    /// Changes a channel.
    UpdateChannelRequest {
        /// The S3 destination. Only its data freshness can be changed.
        s3_destination_configuration: Option<Box<ChannelBucket>>,
        /// The Iceberg destination. It is rejected.
        s3_tables_destination_configuration: Option<ChannelTables>,
        /// The logging configuration.
        logging_configuration: Option<Box<ChannelLogging>>,
    }
}

fn check_arn(violations: &mut Violations, arn: &Option<String>) {
    violations.unquoted(|violations| violations.text("channelARN", arn, &CHANNEL_ARN.required()));
}

impl Shape for DeleteChannelRequest {
    fn violations(&self, violations: &mut Violations) {
        check_arn(violations, &self.channel_arn);
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.channel().map(drop)
    }
}

impl Shape for DescribeChannelRequest {
    fn violations(&self, violations: &mut Violations) {
        check_arn(violations, &self.channel_arn);
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.channel().map(drop)
    }
}

impl Shape for UpdateChannelRequest {
    fn violations(&self, violations: &mut Violations) {
        check_arn(violations, &self.channel_arn);
        violations.unquoted(|violations| {
            check_logging(violations, self.logging_configuration.as_deref())
        });
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        reject_tables(self.s3_tables_destination_configuration.as_ref())?;
        self.channel().map(drop)
    }
}

input! {
    /// Requests a page of channels.
    pub struct ListChannelsRequest {
        /// Restricts the listing to readers of these streams.
        pub stream_filter: Option<Vec<QueueStreamFilter>>,
        /// The page size, from 1 to 10,000.
        pub max_results: Option<i64>,
        /// The token from the previous page.
        pub next_token: Option<String>,
    }
}

impl Shape for ListChannelsRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.unquoted(|violations| {
            violations.int("maxResults", self.max_results, 1..=STREAM_LIST_RESULTS_MAX);
            violations.text("nextToken", &self.next_token, &NEXT_TOKEN);
            if let Some(filter) = &self.stream_filter {
                violations.structures(
                    "streamFilter",
                    "StreamFilter",
                    filter.len(),
                    QUEUE_STREAMS_MAX,
                );
            }
            for (stream, n) in self.stream_filter.iter().flatten().zip(1..) {
                let path = format!("streamFilter.{n}.member.streamARN");
                violations.text(&path, &stream.stream_arn, &STREAM_ARN.required());
            }
        });
    }
}

output! {
    /// The response of `CreateChannel`, `DescribeChannel` and `UpdateChannel`.
    pub struct ChannelDescriptionResponse {
        /// The channel's description.
        pub channel_description: Box<ChannelDescription>,
    }
}

output! {
    /// A channel.
    pub struct ChannelDescription {
        /// The channel's name.
        pub channel_name: String,
        /// The channel's ARN.
        #[serde(rename = "ChannelARN")]
        pub channel_arn: String,
        /// Distinguishes resources that reuse a name.
        pub channel_id: String,
        /// The current status.
        pub channel_status: ChannelStatus,
        /// The reason for the status, such as a delivery error.
        pub channel_status_reason: Option<String>,
        /// The creation time.
        pub channel_creation_timestamp: EpochTime,
        /// The execution role's ARN.
        #[serde(rename = "ServiceExecutionRoleARN")]
        pub service_execution_role_arn: String,
        /// The stream that it reads.
        pub stream_configuration_list: Vec<ChannelStream>,
        /// The S3 destination.
        pub s3_destination_configuration: Option<ChannelBucket>,
        /// How objects are encrypted.
        pub encryption_configuration: Option<ChannelEncryption>,
        /// The logging configuration.
        pub logging_configuration: ChannelLogging,
    }
}

output! {
    /// A stream that a channel reads.
    pub struct ChannelStream {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The creation time.
        pub stream_creation_timestamp: EpochTime,
        /// The record format.
        pub record_configuration: RecordConfiguration,
    }
}

output! {
    /// A page of channels.
    pub struct ListChannelsResponse {
        /// The channels, sorted by name.
        pub channel_summaries: Vec<ChannelSummary>,
        /// The token for the next page, if there is one.
        pub next_token: Option<String>,
    }
}

output! {
    /// A summary of a channel.
    pub struct ChannelSummary {
        /// The channel's name.
        pub channel_name: String,
        /// The channel's ARN.
        #[serde(rename = "ChannelARN")]
        pub channel_arn: String,
        /// Distinguishes resources that reuse a name.
        pub channel_id: String,
        /// The current status.
        pub channel_status: ChannelStatus,
        /// The reason for the status, such as a delivery error.
        pub channel_status_reason: Option<String>,
        /// The creation time.
        pub channel_creation_timestamp: EpochTime,
        /// `S3`.
        pub channel_destination_type: &'static str,
        /// The stream that it reads.
        pub streams: Vec<QueueStreamIdentifier>,
    }
}

impl ResponseShape for ChannelDescriptionResponse {
    fn size_hint(&self) -> usize {
        1_536
    }
}

impl ResponseShape for ListChannelsResponse {
    fn size_hint(&self) -> usize {
        64 + self.channel_summaries.len() * 512
    }
}
