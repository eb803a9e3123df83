//! `GetLogEvents` and `FilterLogEvents`. A token is a direction and an event ID, so it works on every node and never expires.

use std::ops::Range;

use levada_host::Failure;

use super::call::{Call, identifier, invalid, invalid_token, reserve_search};
use super::streams;
use crate::limits::BATCH_EVENTS_MAX;
use crate::model::Group;
use crate::pattern::Pattern;
use crate::shapes::{
    FilterLogEventsRequest, FilterLogEventsResponse, FilteredLogEvent, GetLogEventsRequest,
    GetLogEventsResponse, OutputLogEvent,
};
use crate::store::records::EventId;
use crate::store::search::{Page, Query, Streams, search};

/// Where a read starts: before the event `at`, or at one end of the time range.
#[derive(Clone, Copy)]
struct Cursor {
    is_forward: bool,
    at: Option<EventId>,
}

impl Cursor {
    fn parse(token: Option<&str>, is_forward: bool) -> Result<Self, Failure> {
        let Some(token) = token else {
            return Ok(Self {
                is_forward,
                at: None,
            });
        };
        match token
            .split_once('/')
            .map(|(direction, id)| (direction, id.parse()))
        {
            Some((direction @ ("f" | "b"), Ok(id))) => Ok(Self {
                is_forward: direction == "f",
                at: Some(EventId(id)),
            }),
            _ => Err(invalid_token()),
        }
    }

    /// The remainder of a time range that is still to be read. `end_ms` is exclusive.
    fn remaining(self, start_ms: Option<u64>, end_ms: Option<u64>) -> Range<EventId> {
        let (start, end) = (
            EventId::at(start_ms.unwrap_or(0)),
            EventId::at(end_ms.unwrap_or(u64::MAX)),
        );
        match self.at {
            None => start..end,
            Some(at) if self.is_forward => at.max(start)..end,
            Some(at) => start..at.min(end),
        }
    }
}

fn token(is_forward: bool, at: EventId) -> String {
    format!("{}/{at}", if is_forward { 'f' } else { 'b' })
}

async fn run(call: Call<'_>, group: &Group, query: Query) -> Result<Page, Failure> {
    call.check_key(&group.name, group.settings.kms_key.as_deref(), &[])?;
    search(call.host, group, query)
        .await?
        .map_err(|error| invalid(error.to_string()))
}

pub(super) async fn get(
    call: Call<'_>,
    input: GetLogEventsRequest,
) -> Result<GetLogEventsResponse, Failure> {
    let stream = input.log_stream_name;
    let group = call.group(
        &identifier(input.log_group_name, input.log_group_identifier)?,
        Some(&stream),
    )?;
    let cursor = Cursor::parse(
        input.next_token.as_deref(),
        input.start_from_head.unwrap_or(false),
    )?;
    let _permit = reserve_search(call.caller).await?;
    let query = Query {
        streams: Streams::Named(vec![stream.clone()]),
        pattern: Pattern::default(),
        ids: cursor.remaining(input.start_time, input.end_time),
        is_forward: cursor.is_forward,
        limit: input.limit.map_or(BATCH_EVENTS_MAX, |limit| limit as usize),
    };
    let Page {
        mut events,
        resume_at,
    } = run(call, &group, query).await?;
    if events.is_empty() {
        streams::require(call, &group, &stream).await?;
    }
    events.sort_by_key(|found| found.id);
    // At either end of the stream, clients expect the token that they sent.
    let unchanged = resume_at.or(cursor.at).unwrap_or_default();
    let first = events.first().map_or(unchanged, |found| found.id);
    let end = events.last().map_or(unchanged, |found| found.id.next());
    let events = events.into_iter().map(|found| OutputLogEvent {
        timestamp: Some(found.event.timestamp_ms),
        message: Some(found.event.message),
        ingestion_time: Some(found.ingested_ms),
    });
    Ok(GetLogEventsResponse {
        events: Some(events.collect()),
        next_forward_token: Some(token(true, end)),
        next_backward_token: Some(token(false, first)),
    })
}

pub(super) async fn filter(
    call: Call<'_>,
    input: FilterLogEventsRequest,
) -> Result<FilterLogEventsResponse, Failure> {
    let group = call.group(
        &identifier(input.log_group_name, input.log_group_identifier)?,
        None,
    )?;
    let cursor = Cursor::parse(
        input.next_token.as_deref(),
        input.start_from_head.unwrap_or(true),
    )?;
    let streams = match (input.log_stream_names, input.log_stream_name_prefix) {
        (Some(_), Some(_)) => {
            return Err(invalid(
                "logStreamNames and logStreamNamePrefix are mutually exclusive parameters.",
            ));
        }
        (Some(names), None) => Streams::Named(names),
        (None, prefix) => Streams::Prefix(prefix.unwrap_or_default()),
    };
    let _permit = reserve_search(call.caller).await?;
    let query = Query {
        streams,
        pattern: call
            .parse_pattern(&input.filter_pattern.unwrap_or_default())
            .await?,
        // Unlike in `GetLogEvents`, the end time is inclusive.
        ids: cursor.remaining(
            input.start_time,
            input.end_time.map(|ms| ms.saturating_add(1)),
        ),
        is_forward: cursor.is_forward,
        limit: input.limit.map_or(BATCH_EVENTS_MAX, |limit| limit as usize),
    };
    let page = run(call, &group, query).await?;
    let events = page.events.into_iter().map(|found| FilteredLogEvent {
        event_id: Some(found.id.to_string()),
        log_stream_name: Some(found.stream),
        timestamp: Some(found.event.timestamp_ms),
        message: Some(found.event.message),
        ingestion_time: Some(found.ingested_ms),
    });
    Ok(FilterLogEventsResponse {
        events: Some(events.collect()),
        searched_log_streams: Some(Vec::new()),
        next_token: page.resume_at.map(|at| token(cursor.is_forward, at)),
    })
}
