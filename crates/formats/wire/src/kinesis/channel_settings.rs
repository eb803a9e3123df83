//! The settings of a channel, which Firehose stores and applies.

/// Declares structures that appear unchanged in both requests and responses.
macro_rules! round_trip_shapes {
    ($($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, serde::Deserialize, serde::Serialize)]
        #[serde(default, rename_all = "PascalCase")]
        pub struct $name {
            $(
                $(#[$member_doc])*
                #[serde(
                    deserialize_with = "crate::protocol::member::read",
                    skip_serializing_if = "Option::is_none"
                )]
                pub $member: $kind,
            )*
        }

        impl crate::protocol::json::JsonStructure for $name {}
        impl crate::protocol::member::Absent for $name {}
    )*};
}

round_trip_shapes! {
    /// The format of a stream's records.
    pub struct RecordConfiguration {
        /// A `RecordFormatType`.
        pub record_format_type: Option<String>,
        /// The schema's ARN, for `GSR_JSON`.
        #[serde(rename = "GSRSchemaARN")]
        pub gsr_schema_arn: Option<String>,
    }
    /// The S3 destination of a channel.
    pub struct ChannelBucket {
        /// The maximum time that a record is buffered.
        pub data_freshness_in_seconds: Option<i64>,
        /// The destination for invalid records.
        #[serde(rename = "DeadLetterQueueS3Configuration")]
        pub dead_letters: Option<DeadLetterBucket>,
        /// The destination for valid records.
        pub storage_configuration: Option<StorageConfiguration>,
    }
    /// The S3 destination for invalid records.
    pub struct DeadLetterBucket {
        /// The bucket.
        #[serde(rename = "BucketARN")]
        pub bucket_arn: Option<String>,
        /// The account that must own the bucket.
        pub expected_bucket_owner: Option<String>,
        /// The prefix of object keys.
        pub error_output_prefix: Option<String>,
    }
    /// The bucket and object format for valid records.
    pub struct StorageConfiguration {
        /// The bucket.
        #[serde(rename = "BucketARN")]
        pub bucket_arn: Option<String>,
        /// The account that must own the bucket.
        pub expected_bucket_owner: Option<String>,
        /// The template for object keys.
        pub output_key_template: Option<String>,
        /// A `StorageClass`.
        pub storage_class: Option<String>,
        /// A `ChannelCompression`.
        pub compression_type: Option<String>,
    }
    /// How objects are encrypted.
    pub struct ChannelEncryption {
        /// `KMS`.
        pub encryption_type: Option<String>,
        /// The KMS key.
        pub key_id: Option<String>,
    }
    /// The logging configuration of a channel.
    pub struct ChannelLogging {
        /// Logging to CloudWatch Logs.
        pub cloud_watch_logs: Option<ChannelLog>,
    }
    /// A CloudWatch Logs destination.
    pub struct ChannelLog {
        /// Whether logging is enabled.
        pub enabled: Option<bool>,
        /// The log group.
        pub log_group_name: Option<String>,
        /// The log stream.
        pub log_stream_name: Option<String>,
    }
}
