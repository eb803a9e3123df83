//! Converts between the API's destination configurations, updates and descriptions, and the stored settings.

use levada_host::Failure;
use levada_host::Host;
use levada_host::protection::Protection;
use levada_outbound::Endpoint;
use levada_shapes::{Convert, FromValue, ToValue, Value};

use super::call::invalid;
use crate::destination::{INTERVAL_SECS_DEFAULT, SIZE_MIB_DEFAULT};
use crate::model::destination::{Kind, retry_secs};
use crate::shapes::{
    self, BufferingHints, DestinationDescription, DestinationSettings, S3DestinationUpdate,
};
use crate::sinks::splunk::ACK_SECS_DEFAULT;

pub(crate) const DESTINATION_ID: &str = "destinationId-000000000001";

type RequestedDestination = (Kind, DestinationSettings);

pub(super) fn from_create(
    input: &shapes::CreateDeliveryStreamInput,
) -> Result<RequestedDestination, Failure> {
    require_one_destination([
        convert(Kind::S3, &input.s3_destination_configuration),
        convert(Kind::S3, &input.extended_s3_destination_configuration),
        convert(
            Kind::HttpEndpoint,
            &input.http_endpoint_destination_configuration,
        ),
        convert(
            Kind::OpenSearch,
            &input.amazonopensearchservice_destination_configuration,
        ),
        convert(
            Kind::Elasticsearch,
            &input.elasticsearch_destination_configuration,
        ),
        convert(Kind::Splunk, &input.splunk_destination_configuration),
        convert(Kind::Redshift, &input.redshift_destination_configuration),
    ])
}

pub(super) fn from_update(
    input: &shapes::UpdateDestinationInput,
) -> Result<RequestedDestination, Failure> {
    require_one_destination([
        convert(Kind::S3, &input.s3_destination_update),
        convert(Kind::S3, &input.extended_s3_destination_update),
        convert(Kind::HttpEndpoint, &input.http_endpoint_destination_update),
        convert(
            Kind::OpenSearch,
            &input.amazonopensearchservice_destination_update,
        ),
        convert(Kind::Elasticsearch, &input.elasticsearch_destination_update),
        convert(Kind::Splunk, &input.splunk_destination_update),
        convert(Kind::Redshift, &input.redshift_destination_update),
    ])
}

fn convert(
    kind: Kind,
    member: &Option<impl Convert<DestinationSettings>>,
) -> Option<RequestedDestination> {
    Some((kind, member.as_ref()?.convert()))
}

fn require_one_destination(
    members: impl IntoIterator<Item = Option<RequestedDestination>>,
) -> Result<RequestedDestination, Failure> {
    let mut present = members.into_iter().flatten();
    match (present.next(), present.next()) {
        (Some(only), None) => Ok(only),
        _ => Err(invalid(
            "Exactly one destination configuration is supported for a Firehose",
        )),
    }
}

/// Replaces the members of `base` that are set in `update`. Unlike [`levada_shapes::merge`], it does not recurse: that would combine
/// the alternatives of a union, and send a stored access key to a new URL.
fn overlay<T: ToValue + FromValue + Default>(base: &T, update: &T) -> T {
    let members = [base, update]
        .into_iter()
        .flat_map(|value| match value.to_value() {
            Value::Structure(members) => members,
            _ => Vec::new(),
        });
    // If a member occurs twice, the later one wins, so `update` overrides `base`.
    T::from_value(Value::Structure(members.collect())).unwrap_or_default()
}

/// Fills the members that a nested update omits with their values from `base`.
fn inherit<T: ToValue + FromValue + Default>(update: &mut Option<T>, base: &Option<T>) {
    if let (Some(update), Some(base)) = (update, base) {
        *update = overlay(base, update);
    }
}

/// Converts `value` to `T`, dropping the members that `T` lacks. This removes passwords and access keys from
/// descriptions.
fn project<T: FromValue>(value: &impl ToValue) -> Option<T> {
    T::from_value(value.to_value())
}

const fn hints(size_mib: u32, interval_secs: u32) -> Option<BufferingHints> {
    Some(BufferingHints {
        size_in_mbs: Some(size_mib),
        interval_in_seconds: Some(interval_secs),
    })
}

fn bucket_defaults() -> S3DestinationUpdate {
    S3DestinationUpdate {
        buffering_hints: hints(SIZE_MIB_DEFAULT, INTERVAL_SECS_DEFAULT),
        compression_format: Some(shapes::CompressionFormat::Uncompressed),
        encryption_configuration: Some(shapes::EncryptionConfiguration {
            no_encryption_config: Some(shapes::NoEncryptionConfig::NoEncryption),
            ..Default::default()
        }),
        cloud_watch_logging_options: Some(shapes::CloudWatchLoggingOptions {
            enabled: Some(false),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Sets omitted members to AWS's defaults.
pub(crate) fn fill_defaults(kind: Kind, settings: &mut DestinationSettings) {
    let mut defaults: DestinationSettings = bucket_defaults().convert();
    if kind != Kind::S3 {
        defaults.compression_format = None;
        defaults.encryption_configuration = None;
        defaults.retry_options = Some(shapes::RetryOptions {
            duration_in_seconds: Some(retry_secs(kind, None)),
        });
    }
    if settings.enabled_conversion().is_some() {
        defaults.buffering_hints = hints(128, INTERVAL_SECS_DEFAULT);
    }
    let backup_mode = match kind {
        Kind::S3 | Kind::Redshift | Kind::Channel => "Disabled",
        Kind::HttpEndpoint => {
            let request = defaults.request_configuration.get_or_insert_default();
            request.content_encoding = Some(shapes::ContentEncoding::None);
            "FailedDataOnly"
        }
        Kind::OpenSearch | Kind::Elasticsearch => {
            defaults.index_rotation_period = Some(shapes::ElasticsearchIndexRotationPeriod::OneDay);
            defaults.document_id_options = Some(shapes::DocumentIdOptions {
                default_document_id_format: shapes::DefaultDocumentIdFormat::FirehoseDefault,
            });
            "FailedDocumentsOnly"
        }
        Kind::Splunk => {
            defaults.buffering_hints = hints(SIZE_MIB_DEFAULT, 60);
            defaults.hec_acknowledgment_timeout_in_seconds = Some(ACK_SECS_DEFAULT);
            "FailedEventsOnly"
        }
    };
    defaults.s3_backup_mode = Some(backup_mode.to_owned());
    inherit(
        &mut settings.s3_destination_description,
        &Some(bucket_defaults()),
    );
    inherit(
        &mut settings.s3_backup_description,
        &Some(bucket_defaults()),
    );
    *settings = overlay(&defaults, settings);
}

pub(super) fn apply_update(
    current: &DestinationSettings,
    mut update: DestinationSettings,
) -> DestinationSettings {
    inherit(
        &mut update.s3_destination_description,
        &current.s3_destination_description,
    );
    inherit(
        &mut update.s3_backup_description,
        &current.s3_backup_description,
    );
    inherit(&mut update.s3_backup_description, &Some(bucket_defaults()));
    inherit(
        &mut update.data_format_conversion_configuration,
        &current.data_format_conversion_configuration,
    );
    inherit(
        &mut update.dynamic_partitioning_configuration,
        &current.dynamic_partitioning_configuration,
    );
    // As on AWS, omitting Enabled keeps its value, but omitting Processors removes them.
    if let (Some(update), Some(current)) = (
        &mut update.processing_configuration,
        &current.processing_configuration,
    ) {
        update.enabled = update.enabled.or(current.enabled);
    }
    let mut updated = overlay(current, &update);
    // An empty string restores the default.
    if update.file_extension.as_deref() == Some("") {
        updated.file_extension = None;
    }
    if update.custom_time_zone.as_deref() == Some("") {
        updated.custom_time_zone = None;
    }
    updated
}

/// Removes the stored protections that are not applied.
fn hide_unapplied(settings: &mut DestinationSettings) {
    settings.vpc_configuration = None;
    let buckets = settings.s3_backup_description.iter_mut();
    let buckets = buckets.chain(&mut settings.s3_destination_description);
    for encryption in buckets
        .map(|bucket| &mut bucket.encryption_configuration)
        .chain([&mut settings.encryption_configuration])
        .filter(|encryption| encryption.is_some())
    {
        *encryption = bucket_defaults().encryption_configuration;
    }
}

pub(super) fn describe(
    host: &Host,
    kind: Kind,
    mut settings: DestinationSettings,
) -> DestinationDescription {
    if !host.accepts(Protection::UnappliedAgainstReaders) {
        hide_unapplied(&mut settings);
    }
    let endpoint = settings.endpoint_configuration.iter_mut();
    for url in endpoint
        .map(|endpoint| &mut endpoint.url)
        .chain(&mut settings.cluster_endpoint)
    {
        if let Some(parsed) = Endpoint::parse(url).ok().filter(|url| url.user().is_some()) {
            *url = parsed.without_user();
        }
    }
    let mut out = DestinationDescription {
        destination_id: DESTINATION_ID.to_owned(),
        ..Default::default()
    };
    match kind {
        Kind::S3 | Kind::Channel => {
            out.s3_destination_description = project(&settings);
            out.extended_s3_destination_description = project(&settings);
        }
        Kind::HttpEndpoint => out.http_endpoint_destination_description = project(&settings),
        Kind::OpenSearch => {
            out.amazonopensearchservice_destination_description = project(&settings)
        }
        Kind::Elasticsearch => out.elasticsearch_destination_description = project(&settings),
        Kind::Splunk => out.splunk_destination_description = project(&settings),
        Kind::Redshift => out.redshift_destination_description = project(&settings),
    }
    if let Some(index) = &mut out.amazonopensearchservice_destination_description {
        index.vpc_configuration_description = project(&settings.vpc_configuration);
    }
    if let Some(index) = &mut out.elasticsearch_destination_description {
        index.vpc_configuration_description = project(&settings.vpc_configuration);
    }
    out
}
