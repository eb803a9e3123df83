//! Creating, describing, listing, updating and deleting delivery streams.

use levada_host::auth::cross_account::requester;
use levada_host::auth::resource::Arn;
use levada_host::{Failure, random};
use levada_types::Timestamp;

use super::call::{Call, denied, invalid};
use super::settings::{self, DESTINATION_ID};
use super::tags;
use crate::destination::Destination;
use crate::ingest::{create_buffer, find_buffer};
use crate::model::destination::StoredDestination;
use crate::model::{DeliveryStream, KinesisSource, STREAM_KIND, StreamHeader, StreamKey};
use crate::shapes::{
    self, DeliveryStreamEncryptionConfiguration as Encryption,
    DeliveryStreamEncryptionStatus as EncryptionStatus, DeliveryStreamStatus, DeliveryStreamType,
    ErrorKind,
};

const LIST_LIMIT_DEFAULT: u32 = 10;
/// Maximum number of delivery streams per account and region, as on AWS.
const STREAMS_MAX: usize = 5_000;

pub(super) async fn create(
    call: &Call<'_>,
    input: shapes::CreateDeliveryStreamInput,
) -> Result<shapes::CreateDeliveryStreamOutput, Failure> {
    let StreamKey {
        account,
        region,
        name,
    } = &call.key;
    let (kind, mut settings) = settings::from_create(&input)?;
    settings::fill_defaults(kind, &mut settings);
    Destination::validate(kind, &settings, &call.host.options.time_zones.current())
        .map_err(invalid)?;
    call.authorize_destination(&settings).await?;
    let denied_buckets = call.authorize_new_buckets(kind, &settings).await?;
    let stream_type = input
        .delivery_stream_type
        .unwrap_or(DeliveryStreamType::DirectPut);
    let source = match (stream_type, input.kinesis_stream_source_configuration) {
        (DeliveryStreamType::DirectPut, None) => None,
        (DeliveryStreamType::KinesisStreamAsSource, Some(source)) => {
            Some(open_source(call, source).await?)
        }
        (DeliveryStreamType::DirectPut | DeliveryStreamType::KinesisStreamAsSource, _) => {
            return Err(invalid(
                "KinesisStreamSourceConfiguration and the DeliveryStreamType KinesisStreamAsSource must be specified together.",
            ));
        }
        _ => {
            return Err(invalid(format!(
                "{stream_type} is not supported. Use DirectPut or KinesisStreamAsSource."
            )));
        }
    };
    let (access, arn) = (&call.host.access, call.key.arn());
    access
        .permit_tag_on_create(call.caller, "firehose:TagDeliveryStream", &arn)
        .map_err(denied)?;
    let encryption = input.delivery_stream_encryption_configuration_input;
    let direct_put = input.direct_put_source_configuration;
    let has_processors = settings.processing_configuration.is_some();
    let row = DeliveryStream {
        name: name.clone(),
        created_ms: call.host.now_ms(),
        version: 1,
        tags: input.tags.iter().flatten().map(tags::pair).collect(),
        destination: StoredDestination::Firehose(kind, Box::new(settings)),
        encryption: encryption.map(enabled_encryption),
        buffer: format!("{name}-{}", random::uuid().text()),
        throughput_hint_mbs: direct_put.map(|source| source.throughput_hint_in_mbs),
        source,
        requester: has_processors.then(|| requester(call.caller)),
        denied_buckets,
        ..DeliveryStream::default()
    };
    if (call.broker).catalog().has_at_least_values(
        STREAM_KIND,
        &format!("{account}/{region}/"),
        STREAMS_MAX,
    ) {
        let message =
            format!("An account can have at most {STREAMS_MAX} delivery streams in a region.");
        return Err(ErrorKind::LimitExceeded.error(message).into());
    }
    call.change(|existing| {
        if existing.is_some() {
            let message = format!("Firehose {name} under accountId {account} already exists");
            return Err(ErrorKind::ResourceInUse.error(message).into());
        }
        Ok(Some(row.clone()))
    })
    .await?;
    if row.source.is_none() {
        // After a failure, the status stays CREATING until the worker has created the buffer.
        let _ = create_buffer(call.broker, &call.key, &row.buffer).await;
    }
    Ok(shapes::CreateDeliveryStreamOutput {
        delivery_stream_arn: Some(arn),
    })
}

async fn open_source(
    call: &Call<'_>,
    source: shapes::KinesisStreamSourceConfiguration,
) -> Result<KinesisSource, Failure> {
    let arn = source.kinesis_stream_arn;
    let mut stream = None;
    if let Some(arn) = Arn::parse(&arn).filter(|arn| arn.account == call.caller.account)
        && let ("kinesis", Some(name)) = (arn.service, arn.resource.strip_prefix("stream/"))
    {
        stream = call
            .broker
            .streams()
            .find(arn.account, &arn.region, name)
            .await?;
    }
    let stream = stream
        .ok_or_else(|| invalid(format!("The stream {arn} does not exist in this account.")))?;
    call.authorize_source(&stream)?;
    call.authorize_role(&source.role_arn)?;
    Ok(KinesisSource::latest(call.broker, &stream, arn, source.role_arn).await?)
}

pub(super) async fn update_destination(
    call: &Call<'_>,
    input: shapes::UpdateDestinationInput,
) -> Result<shapes::UpdateDestinationOutput, Failure> {
    if input.destination_id != DESTINATION_ID {
        return Err(invalid(format!(
            "Destination Id {} not found",
            input.destination_id
        )));
    }
    let (kind, update) = settings::from_update(&input)?;
    call.authorize_destination(&update).await?;
    let DeliveryStream {
        source,
        destination,
        version,
        ..
    } = call.load().await?;
    if let Some(current) = destination.settings() {
        let updated = settings::apply_update(current, update.clone());
        call.authorize_updated_buckets(kind, current, &updated)
            .await?;
    }
    // Changing the destination gives access to the source stream's records, so it requires permission to read them.
    if let Some(stream) = source.and_then(|source| call.broker.streams().get(source.stream)) {
        call.authorize_source(&stream)?;
    }
    let expected = &input.current_delivery_stream_version_id;
    call.update(|row| {
        if row.version != version || version.to_string() != *expected {
            let message = format!(
                "Cannot update firehose: {} since the current version id: {} and specified version id: {expected} do not match",
                row.name, row.version
            );
            return Err(ErrorKind::ConcurrentModification.error(message).into());
        }
        let current = row.destination.settings().filter(|_| row.destination.kind() == kind);
        let current = current.ok_or_else(|| invalid("The destination type cannot be changed. Create another delivery stream."))?;
        let updated = settings::apply_update(current, update.clone());
        Destination::validate(kind, &updated, &call.host.options.time_zones.current()).map_err(invalid)?;
        if updated != *current {
            row.destination = StoredDestination::Firehose(kind, Box::new(updated));
            row.version += 1;
            row.updated_ms = Some(call.host.now_ms());
        }
        if update.processing_configuration.is_some() {
            row.requester = Some(requester(call.caller));
        }
        Ok(())
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn delete(
    call: &Call<'_>,
    _: shapes::DeleteDeliveryStreamInput,
) -> Result<shapes::DeleteDeliveryStreamOutput, Failure> {
    let row = call.load().await?;
    call.change(|_| Ok(None)).await?;
    if let Some(buffer) = find_buffer(call.broker, &call.key, &row.buffer).await? {
        // The result is ignored, because a concurrent request may have deleted the buffer already.
        let _ = call.broker.streams().delete(&buffer).await?;
    }
    Ok(Default::default())
}

pub(super) async fn describe(
    call: &Call<'_>,
    input: shapes::DescribeDeliveryStreamInput,
) -> Result<shapes::DescribeDeliveryStreamOutput, Failure> {
    let row = call.load().await?;
    let is_active = row.source.is_some()
        || find_buffer(call.broker, &call.key, &row.buffer)
            .await?
            .is_some();
    let is_listed = Some(DESTINATION_ID) > input.exclusive_start_destination_id.as_deref();
    let destination = row
        .destination
        .settings()
        .filter(|_| is_listed)
        .map(|settings| settings::describe(call.host, row.destination.kind(), settings.clone()));
    let encryption = row
        .encryption
        .filter(|_| call.host.encryption().may_report_enabled());
    let encryption = encryption.map(|stored| Encryption {
        key_arn: call.host.report_unapplied(stored.key_arn),
        key_type: (call.host.report_unapplied(stored.key_type))
            .or(Some(shapes::KeyType::AwsOwnedCmk)),
        ..stored
    });
    let encryption = encryption.unwrap_or(Encryption {
        status: Some(EncryptionStatus::Disabled),
        ..Encryption::default()
    });
    let delivery_stream_type = stream_type(row.source.as_ref());
    let source = shapes::SourceDescription {
        direct_put_source_description: row.throughput_hint_mbs.map(|hint| {
            shapes::DirectPutSourceDescription {
                throughput_hint_in_mbs: Some(hint),
            }
        }),
        kinesis_stream_source_description: row.source.map(|source| {
            shapes::KinesisStreamSourceDescription {
                kinesis_stream_arn: Some(source.arn),
                role_arn: Some(source.role_arn),
                delivery_start_timestamp: Some(Timestamp::from_millis(source.started_ms)),
            }
        }),
    };
    let delivery_stream_description = shapes::DeliveryStreamDescription {
        delivery_stream_name: row.name,
        delivery_stream_arn: call.key.arn(),
        delivery_stream_status: if is_active {
            DeliveryStreamStatus::Active
        } else {
            DeliveryStreamStatus::Creating
        },
        delivery_stream_encryption_configuration: Some(encryption),
        delivery_stream_type,
        version_id: row.version.to_string(),
        create_timestamp: Some(Timestamp::from_millis(row.created_ms)),
        last_update_timestamp: row.updated_ms.map(Timestamp::from_millis),
        source: (source != Default::default()).then_some(source),
        destinations: destination.into_iter().collect(),
        has_more_destinations: false,
    };
    Ok(shapes::DescribeDeliveryStreamOutput {
        delivery_stream_description,
    })
}

pub(super) async fn list(
    call: &Call<'_>,
    input: shapes::ListDeliveryStreamsInput,
) -> Result<shapes::ListDeliveryStreamsOutput, Failure> {
    call.broker.catch_up_catalog().await?;
    let after = input.exclusive_start_delivery_stream_name.as_deref();
    let filter = input.delivery_stream_type;
    let type_of = |key: &StreamKey| {
        StreamHeader::find(call.broker, key).map(|row| stream_type(row.source.as_ref()))
    };
    let mut names = StreamKey::list(call.broker, call.key.account, &call.key.region, after)
        .filter(|key| filter.is_none() || filter == type_of(key))
        .map(|key| key.name);
    let limit = input.limit.unwrap_or(LIST_LIMIT_DEFAULT) as usize;
    Ok(shapes::ListDeliveryStreamsOutput {
        delivery_stream_names: names.by_ref().take(limit).collect(),
        has_more_delivery_streams: names.next().is_some(),
    })
}

const fn stream_type(source: Option<&KinesisSource>) -> DeliveryStreamType {
    match source {
        Some(_) => DeliveryStreamType::KinesisStreamAsSource,
        None => DeliveryStreamType::DirectPut,
    }
}

pub(super) async fn start_encryption(
    call: &Call<'_>,
    input: shapes::StartDeliveryStreamEncryptionInput,
) -> Result<shapes::StartDeliveryStreamEncryptionOutput, Failure> {
    let key = input.delivery_stream_encryption_configuration_input;
    let encryption = enabled_encryption(key.unwrap_or_default());
    call.update(|row| {
        row.encryption = Some(encryption.clone());
        Ok(())
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn stop_encryption(
    call: &Call<'_>,
    _: shapes::StopDeliveryStreamEncryptionInput,
) -> Result<shapes::StopDeliveryStreamEncryptionOutput, Failure> {
    call.update(|row| {
        row.encryption = None;
        Ok(())
    })
    .await?;
    Ok(Default::default())
}

fn enabled_encryption(key: shapes::DeliveryStreamEncryptionConfigurationInput) -> Encryption {
    Encryption {
        key_arn: key.key_arn,
        key_type: Some(key.key_type),
        status: Some(EncryptionStatus::Enabled),
    }
}
