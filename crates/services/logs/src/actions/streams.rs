//! Creates, lists and deletes log streams.

use levada_broker::PutResult;
use levada_host::Failure;

use super::call::{
    Call, Paging, already_exists, identifier, invalid, limit_exceeded, not_found, reserve_search,
};
use crate::limits::{STREAM_NAME_BYTES_MAX, STREAMS_MAX};
use crate::model::Group;
use crate::shapes::{
    CreateLogStreamRequest, DeleteLogStreamRequest, DescribeLogStreamsRequest,
    DescribeLogStreamsResponse, LogStream, OrderBy,
};
use crate::store::streams::{self, StreamInfo, StreamQuota};

pub(super) fn check_name(name: &str) -> Result<(), Failure> {
    if !(1..=STREAM_NAME_BYTES_MAX).contains(&name.len()) {
        return Err(invalid(format!(
            "A log stream name must have 1 to {STREAM_NAME_BYTES_MAX} bytes."
        )));
    }
    Ok(())
}

pub(super) async fn require(call: Call<'_>, group: &Group, name: &str) -> Result<(), Failure> {
    if streams::exists(call.broker, group, name).await? {
        Ok(())
    } else {
        Err(not_found("log stream"))
    }
}

pub(super) async fn create(
    call: Call<'_>,
    quota: &StreamQuota,
    input: CreateLogStreamRequest,
) -> Result<(), Failure> {
    let name = &input.log_stream_name;
    let group = call.group(&input.log_group_name, Some(name))?;
    check_name(name)?;
    // Check for existence before the quota: agents create their stream at every start, and must be able to continue at
    // the limit.
    if streams::has_row(call.broker, &group, name).await? {
        return Err(already_exists("log stream"));
    }
    if !quota.try_reserve(call.broker, group.account()).await? {
        return Err(limit_exceeded(format!(
            "An account can create at most {STREAMS_MAX} log streams. Delete unused log streams."
        )));
    }
    match streams::create(call.broker, &group, name).await? {
        PutResult::Done => Ok(()),
        PutResult::Changed => Err(already_exists("log stream")),
        PutResult::Full => Err(limit_exceeded(
            "The cluster's table storage is full. Delete unused log streams or table items.",
        )),
    }
}

pub(super) async fn delete(call: Call<'_>, input: DeleteLogStreamRequest) -> Result<(), Failure> {
    let name = &input.log_stream_name;
    let group = call.group(&input.log_group_name, Some(name))?;
    require(call, &group, name).await?;
    Ok(streams::delete(call.broker, &group, name).await?)
}

pub(super) async fn describe(
    call: Call<'_>,
    input: DescribeLogStreamsRequest,
) -> Result<DescribeLogStreamsResponse, Failure> {
    let group = call.group(
        &identifier(input.log_group_name, input.log_group_identifier)?,
        None,
    )?;
    let is_by_time = input.order_by == Some(OrderBy::LastEventTime);
    if is_by_time && input.log_stream_name_prefix.is_some() {
        return Err(invalid(
            "Cannot order by LastEventTime with a logStreamNamePrefix.",
        ));
    }
    let paging = Paging::new(input.next_token.as_deref(), input.limit)?;
    let _permit = reserve_search(call.caller).await?;
    let mut streams = streams::list(
        call.broker,
        &group,
        &input.log_stream_name_prefix.unwrap_or_default(),
    )
    .await?;
    let key = |(name, info): &(String, StreamInfo)| {
        let last_ms = info
            .span
            .filter(|_| is_by_time)
            .map_or(0, |span| span.last_ms);
        format!("{last_ms:020}{name}")
    };
    streams.sort_by_cached_key(key);
    if input.descending == Some(true) {
        streams.reverse();
        streams.retain(|stream| {
            paging
                .after
                .as_ref()
                .is_none_or(|after| key(stream) < *after)
        });
    } else {
        streams.retain(|stream| paging.includes(&key(stream)));
    }
    let next_token = paging.truncate(&mut streams, key);
    let described = streams
        .into_iter()
        .map(|(name, StreamInfo { created_ms, span })| LogStream {
            arn: Some(format!("{}:log-stream:{name}", group.arn())),
            log_stream_name: Some(name),
            creation_time: Some(created_ms),
            first_event_timestamp: span.map(|span| span.first_ms),
            last_event_timestamp: span.map(|span| span.last_ms),
            last_ingestion_time: span.map(|span| span.last_ingested_ms),
            upload_sequence_token: span.map(|span| format!("{:056}", span.last_ingested_ms)),
            // AWS has deprecated this member, and always returns 0.
            stored_bytes: Some(0),
        });
    Ok(DescribeLogStreamsResponse {
        log_streams: Some(described.collect()),
        next_token,
    })
}
