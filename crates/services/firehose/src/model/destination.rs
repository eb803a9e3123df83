//! The stored settings of a destination.

use levada_broker::DestinationKind;
use levada_host::Host;
use levada_shapes::Convert as _;
use levada_wire::kinesis::{ChannelBucket, ChannelEncryption, ChannelLogging, RecordConfiguration};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::shapes::{
    DataFormatConversionConfiguration, DestinationSettings, Processor, ProcessorParameterName,
    RetryOptions,
};

const RETRY_SECS_DEFAULT: u32 = 300;
const RETRY_SECS_MAX: u32 = 7_200;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    #[default]
    S3,
    HttpEndpoint,
    OpenSearch,
    Elasticsearch,
    Splunk,
    Redshift,
    Channel,
}

impl Kind {
    /// Selects the `DeliveryTo*` metrics. Channels have none.
    pub(crate) const fn metric_group(self) -> Option<DestinationKind> {
        match self {
            Self::S3 => Some(DestinationKind::Bucket),
            Self::HttpEndpoint => Some(DestinationKind::HttpEndpoint),
            Self::OpenSearch | Self::Elasticsearch => Some(DestinationKind::OpenSearch),
            Self::Splunk => Some(DestinationKind::Splunk),
            Self::Redshift => Some(DestinationKind::Warehouse),
            Self::Channel => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Encoded", into = "Encoded")]
pub(crate) enum StoredDestination {
    Firehose(Kind, Box<DestinationSettings>),
    Channel(Box<ChannelSettings>),
}

impl StoredDestination {
    pub(crate) const fn kind(&self) -> Kind {
        match self {
            Self::Firehose(kind, _) => *kind,
            Self::Channel(_) => Kind::Channel,
        }
    }

    /// Returns the Firehose settings, or `None` for a Kinesis channel.
    pub(crate) fn settings(&self) -> Option<&DestinationSettings> {
        match self {
            Self::Firehose(_, settings) => Some(settings),
            Self::Channel(_) => None,
        }
    }
}

impl Default for StoredDestination {
    fn default() -> Self {
        Self::Firehose(Kind::S3, Box::default())
    }
}

/// The configuration of a Kinesis channel.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
#[allow(missing_docs, reason = "the fields are members of Kinesis's API")]
pub struct ChannelSettings {
    pub channel_name: String,
    pub channel_id: String,
    pub stream_name: String,
    pub stream_created_ms: u64,
    pub record_configuration: RecordConfiguration,
    pub s3_destination_configuration: ChannelBucket,
    pub encryption_configuration: Option<ChannelEncryption>,
    pub logging_configuration: ChannelLogging,
}

impl ChannelSettings {
    /// Checks `ExpectedBucketOwner` against the built-in buckets that exist.
    ///
    /// # Errors
    /// Another account owns a bucket.
    pub fn check_bucket_owners(&self, host: &Host) -> Result<(), String> {
        let s3 = &self.s3_destination_configuration;
        let data = s3.storage_configuration.iter();
        let data = data.map(|data| (&data.bucket_arn, &data.expected_bucket_owner));
        let errors = s3.dead_letters.iter();
        let errors = errors.map(|errors| (&errors.bucket_arn, &errors.expected_bucket_owner));
        for target in data.chain(errors) {
            if let (Some(arn), Some(expected)) = target
                && let Some(buckets) = host.built_in_buckets()
                && let Some((_, name)) = arn.rsplit_once(':')
                && let Some((owner, ..)) = buckets.describe(host, name)
                && !expected.is_empty()
                && expected.parse() != Ok(owner)
            {
                return Err(format!(
                    "The bucket {name} does not belong to the ExpectedBucketOwner {expected:.20}."
                ));
            }
        }
        Ok(())
    }
}

/// The serialized form of [`StoredDestination`].
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Encoded {
    kind: Kind,
    destination: Value,
}

impl From<StoredDestination> for Encoded {
    fn from(stored: StoredDestination) -> Self {
        let destination = match &stored {
            StoredDestination::Firehose(_, settings) => serde_json::to_value(settings),
            StoredDestination::Channel(settings) => serde_json::to_value(settings),
        };
        Self {
            kind: stored.kind(),
            destination: destination.unwrap_or_default(),
        }
    }
}

impl From<Encoded> for StoredDestination {
    fn from(
        Encoded {
            kind,
            mut destination,
        }: Encoded,
    ) -> Self {
        if kind == Kind::Channel {
            return Self::Channel(Box::deserialize(destination).unwrap_or_default());
        }
        let coerced = DestinationSettings::deserialize(&destination).and_then(serde_json::to_value);
        remove_mistyped(&mut destination, &coerced.unwrap_or_default());
        let mut settings = DestinationSettings::deserialize(&destination).unwrap_or_default();
        let processing = settings.processing_configuration.iter_mut();
        for processor in processing
            .flat_map(|processing| &mut processing.processors)
            .flatten()
        {
            if let Some(parameters) = &mut processor.parameters {
                parameters.retain(|parameter| !parameter.parameter_value.is_empty());
            }
        }
        Self::Firehose(kind, Box::new(settings))
    }
}

/// Removes the members that lenient decoding would coerce. The previous release stored requests unvalidated and ignored a member
/// such as `"Enabled": "true"`, so it must not take effect after an upgrade.
fn remove_mistyped(stored: &mut Value, coerced: &Value) {
    match (stored, coerced) {
        (Value::Object(members), Value::Object(coerced)) => {
            // `AttributeValue` is exempt, because the previous release sent it to HTTP endpoints regardless of its
            // type.
            for (name, member) in members
                .iter_mut()
                .filter(|(name, _)| *name != "AttributeValue")
            {
                remove_mistyped(member, coerced.get(name).unwrap_or(&Value::Null));
            }
        }
        // Decoding dropped an element, so the two arrays cannot be compared by index.
        (Value::Array(items), Value::Array(coerced)) if items.len() != coerced.len() => {}
        (Value::Array(items), Value::Array(coerced)) => {
            for (item, coerced) in items.iter_mut().zip(coerced) {
                remove_mistyped(item, coerced);
            }
        }
        (stored, coerced) if stored != coerced => *stored = Value::Null,
        _ => {}
    }
}

impl DestinationSettings {
    /// The `S3Configuration` of a destination other than S3.
    pub(crate) fn s3_configuration(&self) -> Self {
        self.s3_destination_description
            .as_ref()
            .map(|bucket| bucket.convert())
            .unwrap_or_default()
    }

    pub(crate) fn enabled_conversion(&self) -> Option<&DataFormatConversionConfiguration> {
        self.data_format_conversion_configuration
            .as_ref()
            .filter(|conversion| conversion.is_enabled())
    }
}

impl DataFormatConversionConfiguration {
    pub(crate) fn is_enabled(&self) -> bool {
        self.enabled.unwrap_or(true)
    }
}

impl Processor {
    /// The last parameter with this name.
    pub(crate) fn parameter(&self, name: ProcessorParameterName) -> Option<&str> {
        let mut parameters = self.parameters.iter().flatten();
        Some(
            &parameters
                .rfind(|parameter| parameter.parameter_name == name)?
                .parameter_value,
        )
    }
}

/// The retry duration in seconds. A stored value that is out of range counts as absent.
pub(crate) fn retry_secs(kind: Kind, options: Option<&RetryOptions>) -> u32 {
    let default = if kind == Kind::Redshift {
        3_600
    } else {
        RETRY_SECS_DEFAULT
    };
    options
        .and_then(|options| options.duration_in_seconds)
        .filter(|secs| *secs <= RETRY_SECS_MAX)
        .unwrap_or(default)
}
