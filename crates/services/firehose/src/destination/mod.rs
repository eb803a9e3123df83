//! A destination in the form that workers use, built from its stored settings.

pub(crate) mod compression;
pub(crate) mod key;
pub(crate) mod time_pattern;

use levada_host::time_zones::Database;
use levada_shapes::Convert as _;

pub(crate) use self::compression::Compression;
use self::key::KeyTemplate;
use crate::model::Settings;
use crate::model::destination::{ChannelSettings, Kind, StoredDestination, retry_secs};
use crate::parquet::{self, Conversion};
use crate::processors::partition::FROM_QUERY;
use crate::processors::{Processors, RecordFormat};
use crate::shapes::DestinationSettings;
use crate::sinks::HttpSink;
use crate::sinks::redshift::Redshift;

pub(crate) const SIZE_MIB_DEFAULT: u32 = 5;
pub(crate) const INTERVAL_SECS_DEFAULT: u32 = 300;
/// The default of a channel's `OutputKeyTemplate`.
pub const CHANNEL_KEY_TEMPLATE: &str = "kinesis-channel/!{channel-name}/!{channel-id}/!{yyyy}/!{MM}/!{dd}/!{HH}/!{channel-name}-!{channel-id}-!{yyyy}-!{MM}-!{dd}-!{HH}-!{mm}!{extension}";
/// Maximum size of a channel's batch. It equals the largest `SizeInMBs` of a delivery stream.
const CHANNEL_BATCH_BYTES_MAX: u64 = 128 << 20;

#[derive(Default)]
pub(crate) struct Destination {
    pub(crate) bucket: String,
    /// The bucket of the error output, if it is not `bucket`.
    pub(crate) error_bucket: Option<String>,
    pub(crate) key: KeyTemplate,
    /// A batch is sealed when its records reach this size, or when its oldest record has waited for `wait_ms`.
    pub(crate) bytes_max: u64,
    pub(crate) wait_ms: u64,
    pub(crate) compression: Compression,
    /// How long to retry a failed request to `http_sink` or `redshift`, or a denied write of a dynamic partition's
    /// object.
    pub(crate) retry_ms: u64,
    pub(crate) conversion: Option<Conversion>,
    pub(crate) processors: Processors,
    /// The HTTP destination, if any. The bucket then receives only the error output.
    pub(crate) http_sink: Option<HttpSink>,
    /// The Redshift destination, if any, which loads each object after it is written.
    pub(crate) redshift: Option<Redshift>,
    /// The backup destination, if any, which receives all records before they are processed.
    pub(crate) backup: Option<Box<Self>>,
}

impl Destination {
    pub(crate) fn new(stored: &StoredDestination, zones: &Database) -> Result<Self, String> {
        match stored {
            StoredDestination::Firehose(kind, settings) => {
                Self::for_firehose(*kind, settings, zones)
            }
            StoredDestination::Channel(settings) => Self::for_channel(settings),
        }
    }

    /// Checks settings before they are stored. It is stricter than [`Self::new`], which must accept those of earlier releases.
    pub(crate) fn validate(
        kind: Kind,
        settings: &DestinationSettings,
        zones: &Database,
    ) -> Result<(), String> {
        let destination = Self::for_firehose(kind, settings, zones)?;
        destination.key.validate()?;
        destination
            .backup
            .map_or(Ok(()), |backup| backup.key.validate())?;
        destination
            .conversion
            .as_ref()
            .map_or(Ok(()), Conversion::validate)
    }

    /// A URL without credentials, for display.
    pub(crate) fn address(&self) -> String {
        match (&self.http_sink, &self.redshift) {
            (Some(sink), _) => sink.address(),
            (None, Some(redshift)) => redshift.address(),
            (None, None) => format!("s3://{}", self.bucket),
        }
    }

    /// Whether Lambda events or error output lines include each record's shard and sequence number in the Kinesis
    /// source.
    pub(crate) const fn reports_kinesis_origins(&self) -> bool {
        self.processors.function.is_some() || self.conversion.is_some()
    }

    /// The same destination with the processors and the format that a batch was sealed with.
    pub(crate) fn with_settings(mut self, settings: &Settings) -> Result<Self, String> {
        self.processors = Processors {
            format: self.processors.format,
            ..Processors::new(settings.processing.as_ref())?
        };
        let conversion = settings
            .conversion
            .as_ref()
            .filter(|conversion| conversion.is_enabled());
        self.conversion = conversion.map(Conversion::new).transpose()?;
        Ok(self)
    }

    fn for_firehose(
        kind: Kind,
        settings: &DestinationSettings,
        zones: &Database,
    ) -> Result<Self, String> {
        if settings
            .secrets_manager_configuration
            .as_ref()
            .is_some_and(|secrets| secrets.enabled)
        {
            return Err("SecretsManagerConfiguration is not supported. Put the access key, token or password in the destination's configuration.".to_owned());
        }
        if kind == Kind::S3 {
            return Self::for_bucket(settings, zones);
        }
        let bucket = || Self::for_bucket(&settings.s3_configuration(), zones);
        let mut destination = Self {
            processors: Processors::new(settings.processing_configuration.as_ref())?,
            retry_ms: u64::from(retry_secs(kind, settings.retry_options.as_ref())) * 1_000,
            http_sink: HttpSink::new(kind, settings)?,
            ..bucket()?
        };
        if kind == Kind::Redshift {
            destination.redshift = Some(Redshift::new(settings)?);
            destination.backup = Self::for_backup(settings, zones)?;
        } else {
            (destination.bytes_max, destination.wait_ms) = buffering_limits(settings)?;
            // Matches the backup modes `AllData`, `AllDocuments` and `AllEvents`.
            if non_empty(&settings.s3_backup_mode).is_some_and(|mode| mode.starts_with("All")) {
                destination.backup = Some(Box::new(bucket()?));
            }
        }
        Ok(destination)
    }

    fn for_backup(
        settings: &DestinationSettings,
        zones: &Database,
    ) -> Result<Option<Box<Self>>, String> {
        if settings.s3_backup_mode.as_deref() != Some("Enabled") {
            return Ok(None);
        }
        let bucket = settings.s3_backup_description.as_ref();
        let bucket =
            bucket.ok_or("S3BackupConfiguration is required when S3BackupMode is Enabled.")?;
        Ok(Some(Box::new(Self::for_bucket(&bucket.convert(), zones)?)))
    }

    fn for_bucket(settings: &DestinationSettings, zones: &Database) -> Result<Self, String> {
        let (bytes_max, wait_ms) = buffering_limits(settings)?;
        let format = settings.compression_format.unwrap_or_default();
        let compression = Compression::from_name(format.name()).unwrap_or_default();
        let conversion = settings
            .enabled_conversion()
            .map(Conversion::new)
            .transpose()?;
        let extension = match (&conversion, compression) {
            (None, _) => compression.extension(),
            (Some(_), Compression::Plain) => parquet::EXTENSION,
            (Some(_), _) => return Err("CompressionFormat must be UNCOMPRESSED when format conversion is enabled. Set the Compression of ParquetSerDe instead.".to_owned()),
        };
        let name = non_empty(&settings.custom_time_zone).unwrap_or("UTC");
        let zone = zones
            .require(name)
            .map_err(|advice| format!("Unknown CustomTimeZone. {advice}"))?;
        let key = KeyTemplate::new(
            non_empty(&settings.prefix).unwrap_or_default(),
            non_empty(&settings.error_output_prefix),
            non_empty(&settings.file_extension).unwrap_or(extension),
            zone,
        )?;
        let processors = Processors::new(settings.processing_configuration.as_ref())?;
        let partitioning = settings
            .dynamic_partitioning_configuration
            .clone()
            .unwrap_or_default();
        check_partitioning(&key, &processors, partitioning.enabled == Some(true))?;
        Ok(Self {
            bucket: bucket_name(&settings.bucket_arn)?,
            key,
            bytes_max,
            wait_ms,
            compression,
            retry_ms: u64::from(retry_secs(Kind::S3, partitioning.retry_options.as_ref())) * 1_000,
            conversion,
            processors,
            backup: Self::for_backup(settings, zones)?,
            ..Self::default()
        })
    }

    pub(crate) fn for_channel(settings: &ChannelSettings) -> Result<Self, String> {
        let s3 = settings.s3_destination_configuration.clone();
        let storage = s3.storage_configuration.unwrap_or_default();
        let dead_letter_config = s3.dead_letters.unwrap_or_default();
        let compression = non_empty(&storage.compression_type)
            .and_then(Compression::from_name)
            .unwrap_or_default();
        let key = KeyTemplate::for_channel(
            non_empty(&storage.output_key_template).unwrap_or(CHANNEL_KEY_TEMPLATE),
            settings,
            non_empty(&dead_letter_config.error_output_prefix).unwrap_or_default(),
            compression.extension(),
        )?;
        let format = match settings.record_configuration.record_format_type.as_deref() {
            Some("JSON") => Some(RecordFormat::Json),
            Some("STRING") => Some(RecordFormat::Text),
            _ => None,
        };
        let wait_secs = s3
            .data_freshness_in_seconds
            .map_or(INTERVAL_SECS_DEFAULT.into(), i64::unsigned_abs);
        Ok(Self {
            bucket: bucket_name(&storage.bucket_arn)?,
            error_bucket: Some(bucket_name(&dead_letter_config.bucket_arn)?),
            key,
            bytes_max: CHANNEL_BATCH_BYTES_MAX,
            wait_ms: wait_secs.saturating_mul(1_000),
            compression,
            processors: Processors {
                format,
                // A line feed cannot delimit binary records.
                delimits: format.is_some(),
                ..Processors::default()
            },
            ..Self::default()
        })
    }
}

fn non_empty(member: &Option<String>) -> Option<&str> {
    member.as_deref().filter(|text| !text.is_empty())
}

fn bucket_name(arn: &Option<String>) -> Result<String, String> {
    let arn = arn.as_deref().unwrap_or_default();
    match arn.split_once(":s3:::") {
        Some((_, name)) if !name.is_empty() => Ok(name.to_owned()),
        _ => Err(format!(
            "Invalid BucketARN {arn:?}: expected an ARN such as arn:aws:s3:::my-bucket."
        )),
    }
}

/// The buffering hints, in bytes and milliseconds.
fn buffering_limits(settings: &DestinationSettings) -> Result<(u64, u64), String> {
    let hints = settings.buffering_hints.clone().unwrap_or_default();
    let (mib, secs) = match (hints.size_in_mbs, hints.interval_in_seconds) {
        (Some(mib), Some(secs)) => (mib, secs),
        (None, None) => (SIZE_MIB_DEFAULT, INTERVAL_SECS_DEFAULT),
        _ => {
            return Err(
                "BufferingHints must have both SizeInMBs and IntervalInSeconds, or neither."
                    .to_owned(),
            );
        }
    };
    Ok((u64::from(mib) << 20, u64::from(secs) * 1_000))
}

/// Checks that a processor supplies each partition key of the prefix. The first two messages are AWS's.
fn check_partitioning(
    key: &KeyTemplate,
    processors: &Processors,
    is_enabled: bool,
) -> Result<(), String> {
    let has_keys = key.partition_keys().next().is_some();
    if has_keys && !is_enabled {
        return Err("Dynamic Partitioning Namespaces can only be part of a prefix expression when Dynamic Partitioning is enabled.".to_owned());
    }
    if is_enabled && !has_keys {
        return Err("S3 Prefix should contain Dynamic Partitioning namespaces when Dynamic Partitioning is enabled".to_owned());
    }
    for (namespace, name) in key.partition_keys() {
        let (processor, is_supplied) = if namespace == FROM_QUERY {
            let query = processors.query.as_ref();
            (
                "MetadataExtraction",
                query.is_some_and(|query| query.may_return(name)),
            )
        } else {
            ("Lambda", processors.function.is_some())
        };
        if !is_supplied {
            return Err(format!(
                "Prefix uses !{{{namespace}:{name}}}, but no {processor} processor returns that key."
            ));
        }
    }
    Ok(())
}
