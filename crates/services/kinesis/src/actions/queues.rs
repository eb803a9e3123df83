//! Queues on streams: `CreateQueue`, `DeleteQueue`, `DescribeQueue`, `ListQueues`, `UpdateQueue`.
//!
//! A queue is stored in its stream's row. As in AWS's model, its ARN has its number instead of its name.

use levada_broker::{Stream, StreamQueue};
use levada_engine::proto::{self, StreamQueueRow, StreamQueueStart, StreamRow};
use levada_host::Failure;
use levada_types::Timestamp;
use levada_types::limits::{
    STREAM_CONSUMERS_MAX, STREAM_QUEUE_RECEIVE_COUNT_DEFAULT, TAGS_MAX,
    VISIBILITY_TIMEOUT_SECS_DEFAULT,
};
use levada_wire::AwsError;
use levada_wire::protocol::member::EpochTime;

use super::access::{self, PolicyTarget};
use super::context::{Context, arn_of, check_active, reference_to};
use super::list_shards::has_creation_time;
use super::opaque_tokens::Kind;
use super::pages;
use crate::codec::{
    CreateQueueRequest, DeadLetterConfiguration, DeadLetterTargetType, DeleteQueueRequest,
    DescribeQueueRequest, Empty, KinesisError, KinesisErrorKind, ListQueuesRequest,
    ListQueuesResponse, QueueAttributes, QueueAttributesInput, QueueDescription,
    QueueDescriptionResponse, QueueStartingPosition, QueueStartingPositionInput,
    QueueStartingPositionType, QueueStatus, QueueStreamConfiguration, QueueStreamFilterInput,
    QueueStreamIdentifier, QueueSummary, StreamArn, StreamQueueArn, UpdateQueueRequest,
    Values as _, parse_queue_arn,
};

/// The default and maximum page size. AWS's model allows pages that are shorter than requested.
const PAGE_SIZE_MAX: usize = 100;

pub(super) async fn create(
    cx: &Context<'_>,
    request: CreateQueueRequest,
) -> Result<QueueDescriptionResponse, Failure> {
    let name = request.queue_name.clone().unwrap_or_default();
    let streams = request.stream_configuration_list.unwrap_or_default();
    let [on] = &streams[..] else {
        return Err(invalid(
            "StreamConfigurationList must contain exactly one entry, because a queue delivers records from a single data \
             stream.",
        )
        .into());
    };
    let (start, start_at) = parse_starting_position(cx, on.starting_position.as_ref())?;
    let mut queue = StreamQueueRow {
        name: name.clone(),
        start: start.into(),
        start_at,
        visibility_timeout_ms: u64::from(VISIBILITY_TIMEOUT_SECS_DEFAULT) * 1_000,
        receive_count_max: STREAM_QUEUE_RECEIVE_COUNT_DEFAULT,
        tags: request.tags.unwrap_or_default(),
        ..StreamQueueRow::default()
    };
    apply_attributes(&mut queue, request.queue_attributes.as_ref())?;
    if queue.tags.len() > TAGS_MAX {
        return Err(too_many_tags(&name).into());
    }
    let arn: StreamArn = stream_arn(on.stream_arn.as_deref())?;
    let edit = |stream: &Stream| {
        check_active(stream)?;
        if !stream.row.on_demand {
            return Err(invalid(
                "Queues are supported only on data streams in on-demand capacity mode.",
            ));
        }
        check_reader_limit(stream)?;
        let mut row = stream.row.clone();
        if row.queues.iter().any(|queue| queue.name == name) {
            return Err(queue_exists_error(&name, cx));
        }
        row.queues.push(queue.clone());
        Ok(row.into())
    };
    let (_, after) = cx.change(&reference_to(&arn), &edit).await?;
    let created = StreamQueue::find(after, |queue| queue.name == name);
    Ok(description_response(
        &created.ok_or_else(AwsError::internal_failure)?,
    ))
}

pub(super) async fn delete(
    cx: &Context<'_>,
    request: DeleteQueueRequest,
) -> Result<Empty, Failure> {
    let arn = parse_queue_arn(request.queue_arn.as_deref())?;
    change(cx, &arn, |queue| {
        queue.set_status(proto::StreamStatus::Deleting);
        Ok(())
    })
    .await?;
    Ok(Empty {})
}

pub(super) async fn describe(
    cx: &Context<'_>,
    request: DescribeQueueRequest,
) -> Result<QueueDescriptionResponse, Failure> {
    let arn = parse_queue_arn(request.queue_arn.as_deref())?;
    Ok(description_response(&current(cx, &arn).await?))
}

pub(super) async fn update(
    cx: &Context<'_>,
    request: UpdateQueueRequest,
) -> Result<QueueDescriptionResponse, Failure> {
    let arn = parse_queue_arn(request.queue_arn.as_deref())?;
    let queue = change(cx, &arn, |queue| {
        if queue.status() != proto::StreamStatus::Active {
            let status = status_of(queue).as_str();
            return Err(KinesisError::new(
                KinesisErrorKind::ResourceInUse,
                format!("Queue {arn} not ACTIVE, instead in state {status}"),
            ));
        }
        apply_attributes(queue, request.queue_attributes.as_ref())?;
        queue.set_status(proto::StreamStatus::Updating);
        Ok(())
    })
    .await?;
    Ok(description_response(&queue))
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListQueuesRequest,
) -> Result<ListQueuesResponse, Failure> {
    let after = match &request.next_token {
        Some(token) => {
            let ([], name) = pages::open(cx, Kind::Queues, token)?;
            Some(name)
        }
        None => None,
    };
    cx.broker.catch_up_catalog().await?;
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let filter = match &request.stream_filter {
        Some(filter) => Some(streams_in_filter(cx, filter)?),
        None => None,
    };
    let is_listed = |row: &StreamRow| {
        filter.as_ref().is_none_or(|filter| {
            let mut streams = filter.iter();
            streams.any(|(name, created_at)| {
                *row.name == **name && has_creation_time(created_at_of(row), *created_at)
            })
        })
    };
    let max = pages::size(request.max_results, PAGE_SIZE_MAX);
    let found =
        cx.broker
            .stream_queues()
            .list(account, region, after.as_deref(), max + 1, is_listed);
    let (page, has_more) = pages::take_page(found.into_iter(), max);
    let last = page.last().filter(|_| has_more);
    Ok(ListQueuesResponse {
        next_token: last.map(|last| pages::token(cx, Kind::Queues, &[], &last.row().name)),
        queue_summaries: page.iter().map(summary).collect(),
    })
}

fn created_at_of(row: &StreamRow) -> Timestamp {
    Timestamp::from_millis(row.created_at)
}

/// The name of a stream whose queues are listed, and its creation time if the request gives it.
type FilterStream = (Box<str>, Option<EpochTime>);

/// The streams in a filter that belong to the caller's account and region.
fn streams_in_filter(
    cx: &Context<'_>,
    filter: &[QueueStreamFilterInput],
) -> Result<Vec<FilterStream>, KinesisError> {
    let mut streams = Vec::with_capacity(filter.len());
    for stream in filter {
        let arn = stream_arn(stream.stream_arn.as_deref())?;
        if arn.account == cx.caller.account && arn.region == cx.caller.region {
            streams.push((arn.name, stream.stream_creation_timestamp));
        }
    }
    Ok(streams)
}

/// Returns the queue with this ARN, after catching up with the catalog leader.
pub(super) async fn current(
    cx: &Context<'_>,
    arn: &StreamQueueArn,
) -> Result<StreamQueue, Failure> {
    cx.broker.catch_up_catalog().await?;
    let found =
        parse_queue_number(cx, arn).and_then(|number| cx.broker.stream_queues().get(number));
    Ok(authorize_queue(cx, arn, found)?)
}

/// Checks that the queue found by number matches the whole ARN, and authorizes the request on it.
fn authorize_queue(
    cx: &Context<'_>,
    arn: &StreamQueueArn,
    found: Option<StreamQueue>,
) -> Result<StreamQueue, KinesisError> {
    let found = found.filter(|queue| queue_arn(queue) == *arn);
    let row = found.as_ref().map(StreamQueue::row);
    let policy_and_tags = row.map(|row| (row.policy.as_str(), &row.tags));
    access::check_access(cx, PolicyTarget::Queue, arn, arn.account, policy_and_tags)?;
    found.ok_or_else(|| not_found(arn))
}

/// Finds a queue that can be received from. Fails while it is being created or deleted.
pub(super) async fn usable(cx: &Context<'_>, arn: &StreamQueueArn) -> Result<StreamQueue, Failure> {
    let mut found = match parse_queue_number(cx, arn) {
        Some(number) => cx.broker.stream_queues().find(number).await?,
        None => None,
    };
    if authorize_queue(cx, arn, found.clone()).is_err() {
        // Another node may have just created the queue or changed its policy.
        found = Some(current(cx, arn).await?);
    }
    let is_usable = |queue: &StreamQueue| {
        let status = queue.row().status();
        matches!(
            status,
            proto::StreamStatus::Active | proto::StreamStatus::Updating
        )
    };
    Ok(authorize_queue(cx, arn, found.filter(is_usable))?)
}

/// Changes a queue in its stream's row.
pub(super) async fn change(
    cx: &Context<'_>,
    arn: &StreamQueueArn,
    edit: impl Fn(&mut StreamQueueRow) -> Result<(), KinesisError> + Send + Sync,
) -> Result<StreamQueue, Failure> {
    let queue = current(cx, arn).await?;
    let (stream, number) = (arn_of(&queue.stream), queue.row().queue);
    let (_, after) = cx
        .change(&reference_to(&stream), &|stream: &Stream| {
            let mut row = stream.row.clone();
            edit(find_queue_mut(&mut row, arn)?)?;
            Ok(row.into())
        })
        .await?;
    let found = StreamQueue::find(after, |row| row.queue == number);
    Ok(found.ok_or_else(|| not_found(arn))?)
}

/// Finds the queue with this ARN in a stream row that is being updated.
pub(super) fn find_queue_mut<'a>(
    row: &'a mut StreamRow,
    arn: &StreamQueueArn,
) -> Result<&'a mut StreamQueueRow, KinesisError> {
    let mut queues = row.queues.iter_mut();
    queues
        .find(|queue| format_queue_id(queue) == *arn.name)
        .ok_or_else(|| not_found(arn))
}

/// Parses the queue number in an ARN. Returns `None` if the ARN is invalid or belongs to another region.
fn parse_queue_number(cx: &Context<'_>, arn: &StreamQueueArn) -> Option<u64> {
    let is_same_region = arn.region == cx.caller.region;
    u64::from_str_radix(&arn.name, 16)
        .ok()
        .filter(|_| is_same_region)
}

/// Formats a queue's number for its ARN.
fn format_queue_id(queue: &StreamQueueRow) -> String {
    format!("{:016x}", queue.queue)
}

/// A queue's ARN.
pub(super) fn queue_arn(queue: &StreamQueue) -> StreamQueueArn {
    StreamQueueArn {
        region: queue.stream.region.clone(),
        account: queue.stream.account,
        name: format_queue_id(queue.row()).into(),
    }
}

/// Fails if the stream has the maximum number of readers. Enhanced fan-out consumers and queues count toward the same
/// limit.
pub(super) fn check_reader_limit(stream: &Stream) -> Result<(), KinesisError> {
    let readers = stream.row.consumers.len() + stream.row.queues.len();
    if readers < STREAM_CONSUMERS_MAX {
        return Ok(());
    }
    let (name, account) = (&stream.row.name, stream.account);
    Err(KinesisError::new(
        KinesisErrorKind::LimitExceeded,
        format!(
            "Stream {name} under account {account} has {STREAM_CONSUMERS_MAX} registered consumers, which is the limit."
        ),
    ))
}

/// Fails if the stream has queues. The error message is specific to Levada.
pub(super) fn check_no_queues(stream: &Stream) -> Result<(), KinesisError> {
    if stream.row.queues.is_empty() {
        return Ok(());
    }
    let (name, account) = (&stream.row.name, stream.account);
    Err(KinesisError::new(
        KinesisErrorKind::ResourceInUse,
        format!(
            "Stream {name} under account {account} has queues. Delete every queue on the stream with DeleteQueue first."
        ),
    ))
}

fn stream_arn(arn: Option<&str>) -> Result<StreamArn, KinesisError> {
    let arn = arn.unwrap_or_default();
    // An invalid stream ARN gets the same error message as in the other Kinesis actions.
    arn.parse()
        .map_err(|_| KinesisError::invalid_argument(format!("{arn} is not a valid StreamARN.")))
}

/// Builds a validation error. The queue error messages are specific to Levada, because AWS's model defines only the
/// exception types.
fn invalid(message: &'static str) -> KinesisError {
    KinesisError::new(KinesisErrorKind::Validation, message)
}

pub(super) fn not_found(arn: &StreamQueueArn) -> KinesisError {
    KinesisError::new(
        KinesisErrorKind::ResourceNotFound,
        format!("Queue {arn} not found."),
    )
}

pub(super) fn too_many_tags(queue: &str) -> KinesisError {
    KinesisError::invalid_argument(format!(
        "Failed to add tags to queue {queue} because a given queue cannot have more than {TAGS_MAX} tags \
         associated with it."
    ))
}

fn queue_exists_error(name: &str, cx: &Context<'_>) -> KinesisError {
    let account = cx.caller.account;
    KinesisError::new(
        KinesisErrorKind::ResourceInUse,
        format!("Queue {name} under account {account} already exists."),
    )
}

fn parse_starting_position(
    cx: &Context<'_>,
    start: Option<&QueueStartingPositionInput>,
) -> Result<(StreamQueueStart, u64), KinesisError> {
    let kind = start.and_then(|start| start.kind.as_deref());
    let kind = kind.and_then(QueueStartingPositionType::from_name);
    let timestamp = start.and_then(|start| start.timestamp);
    let kind = match kind.unwrap_or(QueueStartingPositionType::Latest) {
        QueueStartingPositionType::AtTimestamp => {
            let Some(at) = timestamp.map(Timestamp::from) else {
                return Err(invalid(
                    "Timestamp is required when the starting position's Type is AT_TIMESTAMP.",
                ));
            };
            super::start::check_not_in_future(at, cx.host.now_ms())?;
            return Ok((StreamQueueStart::AtTimestamp, at.as_millis()));
        }
        QueueStartingPositionType::TrimHorizon => StreamQueueStart::TrimHorizon,
        QueueStartingPositionType::Latest => StreamQueueStart::Latest,
    };
    if timestamp.is_some() {
        return Err(invalid(
            "Timestamp can be specified only when the starting position's Type is AT_TIMESTAMP.",
        ));
    }
    Ok((kind, 0))
}

/// Applies the request's attributes to the queue.
fn apply_attributes(
    queue: &mut StreamQueueRow,
    attributes: Option<&QueueAttributesInput>,
) -> Result<(), KinesisError> {
    let Some(attributes) = attributes else {
        return Ok(());
    };
    if let Some(secs) = attributes.visibility_timeout_seconds {
        queue.visibility_timeout_ms = u64::try_from(secs).unwrap_or(0) * 1_000;
    }
    if let Some(dead) = &attributes.dead_letter_configuration {
        let kind = dead.target_type.as_deref();
        let kind = kind.and_then(DeadLetterTargetType::from_name);
        let count = dead.max_receive_count.and_then(|n| u32::try_from(n).ok());
        queue.receive_count_max = match (kind.unwrap_or_default(), count) {
            (DeadLetterTargetType::None, _) => 0,
            (DeadLetterTargetType::BuiltIn, Some(count)) => count,
            (DeadLetterTargetType::BuiltIn, None) => {
                return Err(invalid(
                    "MaxReceiveCount is required when TargetType is BUILT_IN.",
                ));
            }
        };
    }
    Ok(())
}

fn description_response(queue: &StreamQueue) -> QueueDescriptionResponse {
    let row = queue.row();
    QueueDescriptionResponse {
        queue_description: QueueDescription {
            queue_name: row.name.clone(),
            queue_arn: queue_arn(queue).to_string(),
            queue_status: status_of(row),
            queue_creation_timestamp: Timestamp::from_millis(row.created_at).into(),
            stream_configuration_list: vec![QueueStreamConfiguration {
                stream_arn: arn_of(&queue.stream).to_string(),
                starting_position: Some(starting_position(row)),
            }],
            queue_attributes: Some(attributes_of(row)),
        },
    }
}

/// Describes the queue's starting position. While the queue is being created, it has a timestamp only if the request
/// specified one.
fn starting_position(row: &StreamQueueRow) -> QueueStartingPosition {
    let kind = match row.start() {
        StreamQueueStart::Latest => QueueStartingPositionType::Latest,
        StreamQueueStart::TrimHorizon => QueueStartingPositionType::TrimHorizon,
        StreamQueueStart::AtTimestamp => QueueStartingPositionType::AtTimestamp,
    };
    let is_creating = row.status() == proto::StreamStatus::Creating;
    let at_ms = match row.start() {
        _ if !is_creating && row.started_at != 0 => Some(row.started_at),
        StreamQueueStart::AtTimestamp => Some(row.start_at),
        _ => None,
    };
    QueueStartingPosition {
        kind,
        timestamp: at_ms.map(|ms| Timestamp::from_millis(ms).into()),
    }
}

fn attributes_of(row: &StreamQueueRow) -> QueueAttributes {
    let count = row.receive_count_max;
    let target_type = if count == 0 {
        DeadLetterTargetType::None
    } else {
        DeadLetterTargetType::BuiltIn
    };
    QueueAttributes {
        visibility_timeout_seconds: u32::try_from(row.visibility_timeout_ms / 1_000).ok(),
        dead_letter_configuration: Some(DeadLetterConfiguration {
            target_type,
            max_receive_count: (count != 0).then_some(count),
        }),
    }
}

fn status_of(row: &StreamQueueRow) -> QueueStatus {
    match row.status() {
        proto::StreamStatus::Creating => QueueStatus::Creating,
        proto::StreamStatus::Active => QueueStatus::Active,
        proto::StreamStatus::Updating => QueueStatus::Updating,
        proto::StreamStatus::Deleting => QueueStatus::Deleting,
    }
}

fn summary(queue: &StreamQueue) -> QueueSummary {
    QueueSummary {
        queue_name: queue.row().name.clone(),
        queue_arn: queue_arn(queue).to_string(),
        queue_status: status_of(queue.row()),
        queue_creation_timestamp: Timestamp::from_millis(queue.row().created_at).into(),
        streams: vec![QueueStreamIdentifier {
            stream_arn: arn_of(&queue.stream).to_string(),
            stream_creation_timestamp: queue.stream.created_at().into(),
        }],
    }
}
