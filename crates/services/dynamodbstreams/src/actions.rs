//! The four DynamoDB Streams actions. A stream has one shard, which closes when the stream is disabled.

use std::cmp::Reverse;

use levada_host::auth::access::AccessRequest;
use levada_host::auth::resource::Arn;
use levada_host::signed_tokens::{Fields, Kind};
use levada_host::table_streams::{ChangeEvent, TableStream, UserIdentity};
use levada_host::{Context, Failure};
use levada_wire::{AwsError, Encoded};
use serde::Serialize;

use crate::shapes::{
    self, Action, ErrorKind, KeyType, Request, Response, ShardIteratorType, StreamStatus,
    StreamViewType,
};

// The following limits are from the DynamoDB Streams API reference.
pub(crate) const RECORDS_BYTES_MAX: usize = 1 << 20;
const RECORDS_PER_READ_MAX: u32 = 1_000;
const STREAMS_PER_PAGE_MAX: u32 = 100;
const ITERATOR_LIFETIME_MS: u64 = 15 * 60_000;
/// How far a `Timestamp` can be in the future, because the caller's clock may be ahead.
const CLOCK_SKEW_MAX_MS: u64 = 1_000;
/// The position that precedes every record. Reading from it starts at the oldest record that has not expired.
const SHARD_START: u64 = 0;

pub(crate) async fn execute(cx: Context<'_>, request: Request) -> Result<Encoded, Failure> {
    let response = match request {
        Request::GetRecords(input) => return get_records(cx, input).await,
        Request::DescribeStream(input) => Response::DescribeStream(describe(cx, input).await?),
        Request::GetShardIterator(input) => {
            Response::GetShardIterator(get_iterator(cx, input).await?)
        }
        Request::ListStreams(input) => Response::ListStreams(list(cx, input).await?),
    };
    Ok(response.encode(cx.protocol, cx.request_id))
}

fn not_found(what: &str, name: &str) -> AwsError {
    ErrorKind::ResourceNotFound.error(format!(
        "Requested resource not found: {what}: {name} not found"
    ))
}

fn invalid(reason: &str) -> AwsError {
    ErrorKind::Validation.error(format!(
        "One or more parameter values were invalid: {reason}"
    ))
}

fn trimmed_data_error() -> Failure {
    ErrorKind::TrimmedDataAccess
        .error("The records at this position have expired. Continue from TRIM_HORIZON.")
        .into()
}

fn authorize(cx: Context<'_>, action: Action, resource: &str) -> Result<(), AwsError> {
    let owner = Arn::parse(resource).map_or(cx.caller.account, |arn| arn.account);
    cx.host.access.permit(
        cx.caller,
        AccessRequest {
            action: &format!("dynamodb:{action}"),
            resource,
            owner,
            keys: &[],
            tags: None,
        },
    )
}

async fn find_authorized_stream(
    cx: Context<'_>,
    action: Action,
    text: &str,
) -> Result<TableStream, Failure> {
    authorize(cx, action, text)?;
    let broker = cx.host.broker();
    let find = || {
        TableStream::find(
            broker,
            &Arn::parse(text).filter(|arn| arn.region == cx.caller.region)?,
        )
    };
    if let Some(stream) = find().filter(|_| action == Action::GetRecords) {
        return Ok(stream);
    }
    broker.catch_up_catalog().await?;
    Ok(find().ok_or_else(|| not_found("Stream", text))?)
}

/// Returns a sort key that puts the newest stream first. It is derived from the ARN alone, so paging can continue after
/// a stream that has expired.
fn list_sort_key(arn: &str) -> Option<(Reverse<String>, String)> {
    let (table, label) = arn.rsplit_once("/stream/")?;
    Some((Reverse(label.to_owned()), table.to_owned()))
}

async fn list(
    cx: Context<'_>,
    input: shapes::ListStreamsInput,
) -> Result<shapes::ListStreamsOutput, Failure> {
    let table = input.table_name.as_deref();
    authorize(
        cx,
        Action::ListStreams,
        &cx.caller.regional_arn(
            "dynamodb",
            &format!("table/{}/stream/*", table.unwrap_or("*")),
        ),
    )?;
    cx.host.broker().catch_up_catalog().await?;
    let mut streams = TableStream::list(
        cx.host.broker(),
        cx.caller.account,
        &cx.caller.region,
        table,
    );
    let after = input.exclusive_start_stream_arn.as_deref();
    let after = after
        .map(|arn| list_sort_key(arn).ok_or_else(|| invalid("Invalid ExclusiveStartStreamArn")))
        .transpose()?;
    streams.retain(|stream| stream.is_public() && list_sort_key(&stream.arn()) > after);
    streams.sort_by_cached_key(|stream| list_sort_key(&stream.arn()));
    let limit = input.limit.unwrap_or(u32::MAX).min(STREAMS_PER_PAGE_MAX) as usize;
    streams.truncate(limit);
    // As on AWS, every full page has a cursor, even the last one.
    let last = streams.last().filter(|_| streams.len() == limit);
    let last_evaluated_stream_arn = last.map(TableStream::arn);
    let summary = |stream: TableStream| shapes::Stream {
        stream_arn: Some(stream.arn()),
        table_name: Some(stream.table),
        stream_label: Some(stream.label),
    };
    Ok(shapes::ListStreamsOutput {
        streams: Some(streams.into_iter().map(summary).collect()),
        last_evaluated_stream_arn,
    })
}

async fn describe(
    cx: Context<'_>,
    input: shapes::DescribeStreamInput,
) -> Result<shapes::DescribeStreamOutput, Failure> {
    let stream = find_authorized_stream(cx, Action::DescribeStream, &input.stream_arn).await?;
    let last = stream.shard.end.checked_sub(1);
    let shard = shapes::Shard {
        shard_id: Some(stream.shard_id()),
        sequence_number_range: Some(shapes::SequenceNumberRange {
            starting_sequence_number: Some(stream.sequence_number(SHARD_START)),
            ending_sequence_number: last.map(|last| stream.sequence_number(last)),
        }),
        parent_shard_id: None,
    };
    let is_listed = input.shard_filter.is_none() && shard.shard_id > input.exclusive_start_shard_id;
    let key = stream
        .key
        .hash
        .iter()
        .chain(&stream.key.range)
        .zip([KeyType::Hash, KeyType::Range]);
    let description = shapes::StreamDescription {
        stream_arn: Some(input.stream_arn),
        stream_status: Some(match last {
            Some(_) => StreamStatus::Disabled,
            None if stream.stream.row.is_closed_feed() => StreamStatus::Disabling,
            None => StreamStatus::Enabled,
        }),
        stream_view_type: StreamViewType::from_name(stream.view_type()),
        creation_request_date_time: Some(stream.stream.created_at()),
        key_schema: Some(
            key.map(|(part, key_type)| shapes::KeySchemaElement {
                attribute_name: part.name.clone(),
                key_type,
            })
            .collect(),
        ),
        shards: Some(Vec::from_iter(is_listed.then_some(shard))),
        stream_label: Some(stream.label),
        table_name: Some(stream.table),
        last_evaluated_shard_id: None,
    };
    Ok(shapes::DescribeStreamOutput {
        stream_description: Some(description),
    })
}

fn iterator(cx: Context<'_>, stream: &TableStream, position: u64) -> String {
    let mut fields = [cx.host.now_ms(), stream.shard.epoch(), position]
        .map(u64::to_be_bytes)
        .concat();
    fields.extend(stream.arn().bytes());
    let signer = cx.host.token_signer();
    signer.sign(Kind::TableShardIterator, &fields)
}

/// Checks that the request has exactly the members that its iterator type requires.
fn check_members(input: &shapes::GetShardIteratorInput, now_ms: u64) -> Result<(), AwsError> {
    use ShardIteratorType::{AfterSequenceNumber, AtSequenceNumber, AtTimestamp};
    let kind = input.shard_iterator_type;
    let needs_number = matches!(kind, AtSequenceNumber | AfterSequenceNumber);
    let reason = match (&input.sequence_number, input.timestamp) {
        (None, _) if needs_number => "SequenceNumber cannot be null",
        (Some(_), _) if !needs_number => {
            "SequenceNumber should not be passed for this iterator type"
        }
        (_, None) if kind == AtTimestamp => {
            "Valid timestamp must be provided when the iterator type is AT_TIMESTAMP"
        }
        (_, Some(_)) if kind != AtTimestamp => {
            "Timestamp should not be passed for this iterator type"
        }
        (_, Some(at)) if at.as_millis() > now_ms + CLOCK_SKEW_MAX_MS => {
            "Timestamp parameter cannot be greater than the current timestamp"
        }
        _ => return Ok(()),
    };
    Err(invalid(reason))
}

async fn get_iterator(
    cx: Context<'_>,
    input: shapes::GetShardIteratorInput,
) -> Result<shapes::GetShardIteratorOutput, Failure> {
    let stream = find_authorized_stream(cx, Action::GetShardIterator, &input.stream_arn).await?;
    if input.shard_id != stream.shard_id() {
        return Err(not_found("Shard", &input.shard_id).into());
    }
    check_members(&input, cx.host.now_ms())?;
    let (ends, kind) = (
        cx.host
            .broker()
            .streams()
            .shard_ends(&stream.shard, input.timestamp)
            .await?,
        input.shard_iterator_type,
    );
    let position = match kind {
        ShardIteratorType::TrimHorizon => SHARD_START,
        ShardIteratorType::Latest => ends.next,
        ShardIteratorType::AtTimestamp => ends.since,
        ShardIteratorType::AtSequenceNumber | ShardIteratorType::AfterSequenceNumber => {
            let number = input
                .sequence_number
                .as_deref()
                .and_then(TableStream::parse_sequence_number);
            let (epoch, position) = number
                .filter(|(epoch, position)| {
                    stream.shard.resume_position(*position, *epoch) <= ends.next
                })
                .ok_or_else(|| {
                    ErrorKind::Validation.error("Invalid SequenceNumber for the shard")
                })?;
            let skips = kind == ShardIteratorType::AfterSequenceNumber && position != SHARD_START;
            let position = stream
                .shard
                .resume_position(position.saturating_add(skips.into()), epoch);
            if position != SHARD_START && position < ends.horizon {
                return Err(trimmed_data_error());
            }
            position.min(ends.next)
        }
    };
    Ok(shapes::GetShardIteratorOutput {
        shard_iterator: Some(iterator(cx, &stream, position)),
    })
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Records<'a> {
    records: Vec<ChangeEvent<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_shard_iterator: Option<String>,
}

async fn get_records(cx: Context<'_>, input: shapes::GetRecordsInput) -> Result<Encoded, Failure> {
    let fields = cx
        .host
        .token_signer()
        .verify(Kind::TableShardIterator, &input.shard_iterator)
        .unwrap_or_default();
    let mut fields = Fields(&fields);
    let (Some(issued_ms), Some(epoch), Some(position), Some(arn)) =
        (fields.u64(), fields.u64(), fields.u64(), fields.text())
    else {
        return Err(ErrorKind::Validation
            .error("Invalid ShardIterator. Request one with GetShardIterator.")
            .into());
    };
    let stream = find_authorized_stream(cx, Action::GetRecords, &arn).await?;
    cx.host
        .authorize_table_source_key(cx.caller, &stream.stream)?;
    if cx.host.now_ms().saturating_sub(issued_ms) > ITERATOR_LIFETIME_MS {
        return Err(ErrorKind::ExpiredIterator
            .error(
                "The iterator is older than 15 minutes. Request a new one with GetShardIterator.",
            )
            .into());
    }
    let from = stream.shard.resume_position(position, epoch);
    let read = cx
        .host
        .broker()
        .streams()
        .read_shard_current(
            &stream.shard,
            from.max(1),
            input.limit.unwrap_or(RECORDS_PER_READ_MAX) as usize,
            RECORDS_BYTES_MAX,
        )
        .await?;
    // A gap after `from` means that records have expired, unless the epoch changed: a shard recreated by recovery
    // starts at a higher position.
    if from != SHARD_START
        && epoch == stream.shard.epoch()
        && read
            .records
            .first()
            .map_or(read.next, |first| first.position)
            > from
    {
        return Err(trimmed_data_error());
    }
    let output = Records {
        records: read
            .records
            .iter()
            .map(|record| {
                let mut event = stream.event(record);
                event.user_identity = event.user_identity.and(Some(UserIdentity::IN_API));
                event
            })
            .collect(),
        next_shard_iterator: (!read.at_end).then(|| iterator(cx, &stream, read.next)),
    };
    Ok(Encoded::ok(
        cx.protocol,
        serde_json::to_vec(&output).map_err(|_| AwsError::internal_failure())?,
    ))
}
