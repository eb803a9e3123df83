//! The settings of a channel, which Firehose stores and applies.

/// Declares structures that are read, and told as they were read.
macro_rules! told_again {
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

told_again! {
    /// What records are.
    pub struct RecordConfiguration {
        /// A `RecordFormatType`.
        pub record_format_type: Option<String>,
        /// Of `GSR_JSON`: the schema.
        #[serde(rename = "GSRSchemaARN")]
        pub gsr_schema_arn: Option<String>,
    }
    /// The bucket, and how records get there.
    pub struct ChannelBucket {
        /// How long a record waits at most.
        pub data_freshness_in_seconds: Option<i64>,
        /// Where records go that are not what they should be.
        #[serde(rename = "DeadLetterQueueS3Configuration")]
        pub dead_letters: Option<DeadLetterBucket>,
        /// Where the others go.
        pub storage_configuration: Option<StorageConfiguration>,
    }
    /// Where records go that are not what they should be.
    pub struct DeadLetterBucket {
        /// The bucket.
        #[serde(rename = "BucketARN")]
        pub bucket_arn: Option<String>,
        /// Whose it is.
        pub expected_bucket_owner: Option<String>,
        /// What keys begin with.
        pub error_output_prefix: Option<String>,
    }
    /// Where records go.
    pub struct StorageConfiguration {
        /// The bucket.
        #[serde(rename = "BucketARN")]
        pub bucket_arn: Option<String>,
        /// Whose it is.
        pub expected_bucket_owner: Option<String>,
        /// What keys are made of.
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
        /// With which key.
        pub key_id: Option<String>,
    }
    /// What is logged.
    pub struct ChannelLogging {
        /// To CloudWatch.
        pub cloud_watch_logs: Option<ChannelLog>,
    }
    /// A log.
    pub struct ChannelLog {
        /// Whether it is written.
        pub enabled: Option<bool>,
        /// Its group.
        pub log_group_name: Option<String>,
        /// Its name.
        pub log_stream_name: Option<String>,
    }
}
