//! Channels: `CreateChannel`, `DeleteChannel`, `DescribeChannel`, `ListChannels`, `UpdateChannel`.
//!
//! `levada-firehose` stores channels and delivers their records.

use levada_broker::Stream;
use levada_firehose::channel::{
    CHANNEL_KEY_TEMPLATE, Channel, ChannelSettings, Channels, KinesisSource,
};
use levada_firehose::key_pattern;
use levada_host::auth::bucket_workers::BucketAccess;
use levada_host::tags::Tags;
use levada_host::{Failure, random};
use levada_types::Timestamp;
use levada_types::limits::TAGS_MAX;
use levada_wire::AwsError;

use super::access::{self, PolicyTarget};
use super::context::{Context, check_active, reference_to};
use super::list_shards::has_creation_time;
use super::opaque_tokens::Kind;
use super::{encryption, pages};
use crate::codec::{
    ChannelArn, ChannelBucket, ChannelDescription, ChannelDescriptionResponse,
    ChannelDestinationType, ChannelStatus, ChannelStreamDescription, ChannelStreamIdentifier,
    ChannelSummary, CreateChannelRequest, DeadLetterBucket, DeleteChannelRequest,
    DescribeChannelRequest, Empty, KinesisError, KinesisErrorKind, ListChannelsRequest,
    ListChannelsResponse, StreamArn, UpdateChannelRequest, parse_channel_arn,
};

/// The default and the maximum of `MaxResults`.
const PAGE_SIZE_MAX: usize = 100;
/// Maximum number of channels per account and region.
const CHANNELS_MAX: usize = 1_000;
const FRESHNESS_SECS_MAX: i64 = 900;
/// The default data freshness, which is also AWS's minimum. Levada accepts lower values.
const FRESHNESS_SECS_DEFAULT: i64 = 300;
const ERROR_PREFIX_DEFAULT: &str = "kinesis-channel-errors/";

pub(super) async fn create(
    cx: &Context<'_>,
    request: CreateChannelRequest,
) -> Result<ChannelDescriptionResponse, Failure> {
    let name = request.channel_name.unwrap_or_default();
    let [input] = &request.stream_configuration_list.unwrap_or_default()[..] else {
        return Err(invalid(
            "StreamConfigurationList must contain exactly one entry, because a channel reads a single data stream.",
        ));
    };
    let bucket = request.s3_destination_configuration;
    let bucket = bucket.ok_or_else(|| invalid("S3DestinationConfiguration is required."))?;
    let record_configuration = input.record_configuration.clone().unwrap_or_default();
    if record_configuration.record_format_type.as_deref() == Some("GSR_JSON") {
        return Err(invalid(
            "GSR_JSON is not supported, because there is no schema registry. Use JSON.",
        ));
    }
    let tags = request.tags.unwrap_or_default();
    check_tags(&name, &tags)?;
    let arn = input.stream_arn.as_deref().unwrap_or_default();
    let arn: StreamArn = arn
        .parse()
        .map_err(|_| KinesisError::invalid_argument(format!("{arn} is not a valid StreamARN.")))?;
    let stream = cx.current(&reference_to(&arn)).await?;
    check_active(&stream)?;
    if !stream.row.on_demand {
        return Err(invalid(
            "Channels are supported only on data streams in on-demand capacity mode.",
        ));
    }
    check_freshness(bucket.data_freshness_in_seconds)?;
    let settings = ChannelSettings {
        channel_name: name.clone(),
        channel_id: random::uuid().text().to_string(),
        stream_name: stream.row.name.clone(),
        stream_created_ms: stream.created_at().as_millis(),
        record_configuration,
        s3_destination_configuration: with_defaults(*bucket),
        encryption_configuration: request.encryption_configuration.map(|boxed| *boxed),
        logging_configuration: *request.logging_configuration.unwrap_or_default(),
    };
    settings
        .validate()
        .map_err(KinesisError::invalid_argument)?;
    let role = request.service_execution_role_arn.unwrap_or_default();
    authorize_delivery(cx, &role, &settings.s3_destination_configuration, &stream)
        .map_err(|error| KinesisError::new(KinesisErrorKind::AccessDenied, error.message))?;
    authorize_prefixes(cx, &role, &settings.s3_destination_configuration).await?;
    settings
        .check_bucket_owners(cx.host)
        .map_err(|message| KinesisError::new(KinesisErrorKind::AccessDenied, message))?;
    encryption::check_key(cx.host, cx.caller, &stream, encryption::READ_KEY_OPERATIONS)?;
    let channel = Channel {
        created_ms: cx.host.now_ms(),
        tags,
        source: KinesisSource::latest(cx.broker, &stream, arn.to_string(), role).await?,
        settings,
    };
    let account = cx.caller.account;
    let channels = Channels::new(cx.broker, account, &cx.caller.region);
    let existing = channels.list();
    if existing.len() >= CHANNELS_MAX || existing.iter().any(|other| reads_stream(other, &stream)) {
        let message = format!(
            "The limit is one S3 channel per stream, and {CHANNELS_MAX} channels per account in a region."
        );
        return Err(KinesisError::new(KinesisErrorKind::LimitExceeded, message).into());
    }
    let insert = |existing: Option<Channel>| {
        if existing.is_some() {
            let message = format!("Channel {name} under account {account} already exists.");
            return Err(KinesisError::new(KinesisErrorKind::ResourceInUse, message).into());
        }
        Ok(Some(channel.clone()))
    };
    channels.change(&name, &insert).await?;
    let mut response = description(cx, channel, None);
    response.channel_description.channel_status = ChannelStatus::Creating;
    Ok(response)
}

/// Checks that the caller may pass the role, use both buckets and read the stream.
fn authorize_delivery(
    cx: &Context<'_>,
    role: &str,
    s3: &ChannelBucket,
    stream: &Stream,
) -> Result<(), AwsError> {
    let behalf = cx.host.on_behalf_of(cx.caller);
    behalf.pass_role(role, "kinesis.amazonaws.com")?;
    let data = s3.storage_configuration.iter().map(|data| &data.bucket_arn);
    let errors = s3.dead_letters.iter().map(|errors| &errors.bucket_arn);
    for arn in data.chain(errors).flatten() {
        cx.host.permit_bucket(cx.caller.account, arn)?;
    }
    behalf.read_stream(stream)
}

/// Checks that the caller or the role can write the channel's objects to built-in buckets.
async fn authorize_prefixes(
    cx: &Context<'_>,
    role_arn: &str,
    s3: &ChannelBucket,
) -> Result<(), Failure> {
    let data = s3
        .storage_configuration
        .as_ref()
        .map(|data| (&data.bucket_arn, &data.output_key_template));
    let errors = s3
        .dead_letters
        .as_ref()
        .map(|errors| (&errors.bucket_arn, &errors.error_output_prefix));
    for target in [data, errors] {
        let Some((Some(bucket_arn), template)) = target else {
            continue;
        };
        let access = BucketAccess {
            action: "s3:PutObject",
            bucket_arn,
            key: &key_pattern(template.as_deref().unwrap_or_default()),
            role_arn,
            service: "kinesis.amazonaws.com",
        };
        match access.authorize(cx.host, cx.caller).await {
            Err(Failure::Aws(error)) if error.status == 403 => {
                return Err(
                    KinesisError::new(KinesisErrorKind::AccessDenied, error.message).into(),
                );
            }
            other => other?,
        }
    }
    Ok(())
}

pub(super) async fn describe(
    cx: &Context<'_>,
    request: DescribeChannelRequest,
) -> Result<ChannelDescriptionResponse, Failure> {
    let arn = parse_channel_arn(request.channel_arn.as_deref())?;
    let (channels, channel) = authorize(cx, &arn).await?;
    Ok(description(cx, channel, channels.last_error(&arn.name)))
}

pub(super) async fn delete(
    cx: &Context<'_>,
    request: DeleteChannelRequest,
) -> Result<Empty, Failure> {
    let arn = parse_channel_arn(request.channel_arn.as_deref())?;
    let (channels, _) = authorize(cx, &arn).await?;
    channels.change(&arn.name, &|_| Ok(None)).await?;
    Ok(Empty {})
}

pub(super) async fn update(
    cx: &Context<'_>,
    request: UpdateChannelRequest,
) -> Result<ChannelDescriptionResponse, Failure> {
    let bucket = request.s3_destination_configuration.as_ref();
    let secs = bucket.and_then(|bucket| bucket.data_freshness_in_seconds);
    check_freshness(secs)?;
    let arn = parse_channel_arn(request.channel_arn.as_deref())?;
    let channel = modify_channel(cx, &arn, |channel| {
        let bucket = &mut channel.settings.s3_destination_configuration;
        bucket.data_freshness_in_seconds = secs.or(bucket.data_freshness_in_seconds);
        if let Some(logging) = &request.logging_configuration {
            channel.settings.logging_configuration.clone_from(logging);
        }
    })
    .await?;
    Ok(description(cx, channel, None))
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListChannelsRequest,
) -> Result<ListChannelsResponse, Failure> {
    let after = match &request.next_token {
        Some(token) => Some(pages::open::<0>(cx, Kind::Channels, token)?.1),
        None => None,
    };
    cx.broker.catch_up_catalog().await?;
    let matches_filter = |channel: &Channel| {
        let created_at = Timestamp::from_millis(channel.settings.stream_created_ms);
        request.stream_filter.as_ref().is_none_or(|streams| {
            streams.iter().any(|stream| {
                stream.stream_arn.as_ref() == Some(&channel.source.arn)
                    && has_creation_time(created_at, stream.stream_creation_timestamp)
            })
        })
    };
    let summaries = Channels::new(cx.broker, cx.caller.account, &cx.caller.region)
        .list()
        .into_iter()
        .filter(|channel| Some(&channel.settings.channel_name) > after.as_ref())
        .filter(matches_filter)
        .map(|channel| summary(cx, &channel));
    let (page, has_more) =
        pages::take_page(summaries, pages::size(request.max_results, PAGE_SIZE_MAX));
    let last = page.last().filter(|_| has_more);
    Ok(ListChannelsResponse {
        next_token: last.map(|last| pages::token(cx, Kind::Channels, &[], &last.channel_name)),
        channel_summaries: page,
    })
}

/// How many channels read a stream.
pub(super) fn count_stream_channels(cx: &Context<'_>, stream: &Stream) -> u32 {
    let all = Channels::new(cx.broker, stream.account, &stream.region).list();
    let count = all
        .iter()
        .filter(|channel| reads_stream(channel, stream))
        .count();
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Fails if a stream has channels.
pub(super) fn check_no_channels(cx: &Context<'_>, stream: &Stream) -> Result<(), KinesisError> {
    if count_stream_channels(cx, stream) == 0 {
        return Ok(());
    }
    let (name, account) = (&stream.row.name, stream.account);
    Err(KinesisError::new(
        KinesisErrorKind::ResourceInUse,
        format!(
            "Stream {name} under account {account} has channels. Delete every channel on the stream with DeleteChannel first."
        ),
    ))
}

pub(super) async fn tags(cx: &Context<'_>, arn: &ChannelArn) -> Result<Tags, Failure> {
    let (_, channel) = authorize(cx, arn).await?;
    Ok(channel.tags)
}

pub(super) async fn change_tags(
    cx: &Context<'_>,
    arn: &ChannelArn,
    edit: impl Fn(&mut Tags) + Sync,
) -> Result<Empty, Failure> {
    modify_channel(cx, arn, |channel| edit(&mut channel.tags)).await?;
    Ok(Empty {})
}

fn reads_stream(channel: &Channel, stream: &Stream) -> bool {
    channel.source.stream == stream.row.stream
}

fn check_tags(name: &str, tags: &Tags) -> Result<(), KinesisError> {
    if tags.len() <= TAGS_MAX {
        return Ok(());
    }
    Err(KinesisError::invalid_argument(format!(
        "Failed to add tags to channel {name} because a given channel cannot have more than {TAGS_MAX} tags associated with it."
    )))
}

fn check_freshness(secs: Option<i64>) -> Result<(), KinesisError> {
    if secs.is_none_or(|secs| (1..=FRESHNESS_SECS_MAX).contains(&secs)) {
        return Ok(());
    }
    Err(KinesisError::invalid_argument(format!(
        "DataFreshnessInSeconds must be between 1 and {FRESHNESS_SECS_MAX}."
    )))
}

fn with_defaults(mut bucket: ChannelBucket) -> ChannelBucket {
    bucket
        .data_freshness_in_seconds
        .get_or_insert(FRESHNESS_SECS_DEFAULT);
    let storage = bucket.storage_configuration.get_or_insert_default();
    storage
        .output_key_template
        .get_or_insert(CHANNEL_KEY_TEMPLATE.into());
    storage.storage_class.get_or_insert("STANDARD".into());
    let errors = bucket.dead_letters.get_or_insert_with(|| DeadLetterBucket {
        bucket_arn: storage.bucket_arn.clone(),
        expected_bucket_owner: storage.expected_bucket_owner.clone(),
        error_output_prefix: None,
    });
    errors
        .error_output_prefix
        .get_or_insert(ERROR_PREFIX_DEFAULT.into());
    bucket
}

/// Authorizes the request for a channel, after catching up with the catalog's leader.
async fn authorize(cx: &Context<'_>, arn: &ChannelArn) -> Result<(Channels, Channel), Failure> {
    cx.broker.catch_up_catalog().await?;
    let channels = Channels::new(cx.broker, arn.account, &arn.region);
    let channel = channels.get(&arn.name);
    let policy_and_tags = channel.as_ref().map(|channel| ("", &channel.tags));
    access::check_access(cx, PolicyTarget::Stream, arn, arn.account, policy_and_tags)?;
    Ok((channels, channel.ok_or_else(|| not_found(arn))?))
}

async fn modify_channel(
    cx: &Context<'_>,
    arn: &ChannelArn,
    edit: impl Fn(&mut Channel) + Sync,
) -> Result<Channel, Failure> {
    let (channels, _) = authorize(cx, arn).await?;
    let edit = |mut channel: Option<Channel>| {
        if let Some(channel) = &mut channel {
            edit(channel);
            check_tags(&arn.name, &channel.tags)?;
        }
        Ok(channel)
    };
    let channel = channels.change(&arn.name, &edit).await?;
    channel.ok_or_else(|| not_found(arn))
}

fn not_found(arn: &ChannelArn) -> Failure {
    let message = format!("Channel {arn} not found.");
    KinesisError::new(KinesisErrorKind::ResourceNotFound, message).into()
}

fn invalid(message: &'static str) -> Failure {
    KinesisError::new(KinesisErrorKind::Validation, message).into()
}

fn description(
    cx: &Context<'_>,
    channel: Channel,
    last_error: Option<String>,
) -> ChannelDescriptionResponse {
    let summary = summary(cx, &channel);
    let (source, settings) = (channel.source, channel.settings);
    let channel_description = Box::new(ChannelDescription {
        channel_name: summary.channel_name,
        channel_arn: summary.channel_arn,
        channel_id: summary.channel_id,
        channel_status: summary.channel_status,
        channel_status_reason: last_error,
        channel_creation_timestamp: summary.channel_creation_timestamp,
        service_execution_role_arn: source.role_arn,
        stream_configuration_list: vec![ChannelStreamDescription {
            stream_arn: source.arn,
            stream_creation_timestamp: Timestamp::from_millis(settings.stream_created_ms).into(),
            record_configuration: settings.record_configuration,
        }],
        s3_destination_configuration: Some(settings.s3_destination_configuration),
        encryption_configuration: cx.host.report_unapplied(settings.encryption_configuration),
        logging_configuration: settings.logging_configuration,
    });
    ChannelDescriptionResponse {
        channel_description,
    }
}

fn summary(cx: &Context<'_>, channel: &Channel) -> ChannelSummary {
    let settings = &channel.settings;
    let arn = ChannelArn {
        region: cx.caller.region.clone(),
        account: cx.caller.account,
        name: settings.channel_name.as_str().into(),
    };
    ChannelSummary {
        channel_name: settings.channel_name.clone(),
        channel_arn: arn.to_string(),
        channel_id: settings.channel_id.clone(),
        channel_status: ChannelStatus::Active,
        channel_status_reason: None,
        channel_creation_timestamp: Timestamp::from_millis(channel.created_ms).into(),
        channel_destination_type: ChannelDestinationType::S3,
        streams: vec![ChannelStreamIdentifier {
            stream_arn: channel.source.arn.clone(),
            stream_creation_timestamp: Timestamp::from_millis(settings.stream_created_ms).into(),
        }],
    }
}
