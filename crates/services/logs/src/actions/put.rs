//! Stores log events, for `PutLogEvents` and for other services.

use levada_host::ports::{LogEvent, LogWrite};
use levada_host::{Caller, Failure, Host};
use levada_worker::BatchLimit;

use super::call::{Call, invalid, map_deleted_group};
use super::{groups, streams};
use crate::limits::{
    BATCH_BYTES_MAX, BATCH_EVENTS_MAX, DAY_MS, EVENT_AGE_MS_MAX, EVENT_LEAD_MS_MAX,
    EVENT_OVERHEAD_BYTES,
};
use crate::model::{Group, Settings};
use crate::shapes::{Action, PutLogEventsRequest, PutLogEventsResponse, RejectedLogEventsInfo};
use crate::store::index;
use crate::store::records::{Entry, Event};

const BATCH_LIMIT: BatchLimit = BatchLimit {
    records: BATCH_EVENTS_MAX,
    bytes: BATCH_BYTES_MAX,
};

pub(super) async fn put(
    call: Call<'_>,
    input: PutLogEventsRequest,
) -> Result<PutLogEventsResponse, Failure> {
    let stream = &input.log_stream_name;
    let group = call.group(&input.log_group_name, Some(stream))?;
    let mut events: Vec<Event> = input
        .log_events
        .into_iter()
        .map(|event| Event {
            timestamp_ms: event.timestamp,
            message: event.message,
        })
        .collect();
    let now_ms = call.host.now_ms();
    let rejected = validate(&mut events, now_ms, group.retained_from_ms(now_ms))?;
    streams::require(call, &group, stream).await?;
    store(call, &group, stream, None, events).await?;
    Ok(PutLogEventsResponse {
        next_sequence_token: Some(format!("{now_ms:056}")),
        rejected_log_events_info: (rejected != RejectedLogEventsInfo::default())
            .then_some(rejected),
    })
}

/// Validates a batch, and removes the events whose timestamps are out of range.
fn validate(
    events: &mut Vec<Event>,
    now_ms: u64,
    retained_from_ms: u64,
) -> Result<RejectedLogEventsInfo, Failure> {
    let bytes: usize = events.iter().map(Event::size).sum();
    if bytes > BATCH_BYTES_MAX {
        return Err(invalid(format!(
            "Upload too large: {bytes} bytes exceeds limit of {BATCH_BYTES_MAX}"
        )));
    }
    if !events.is_sorted_by_key(|event| event.timestamp_ms) {
        return Err(invalid(
            "Log events in a single PutLogEvents request must be in chronological order.",
        ));
    }
    let count_before = |ms: u64| events.partition_point(|event| event.timestamp_ms < ms);
    let too_old = count_before(now_ms.saturating_sub(EVENT_AGE_MS_MAX));
    let expired = count_before(retained_from_ms);
    let end = count_before(now_ms + EVENT_LEAD_MS_MAX + 1);
    let rejected = RejectedLogEventsInfo {
        too_old_log_event_end_index: (too_old > 0).then_some(too_old as i64),
        expired_log_event_end_index: (expired > 0).then_some(expired as i64),
        too_new_log_event_start_index: (end < events.len()).then_some(end as i64),
    };
    events.truncate(end);
    events.drain(..too_old.max(expired));
    if let [first, .., last] = &events[..]
        && last.timestamp_ms - first.timestamp_ms > DAY_MS
    {
        return Err(invalid(
            "The batch of log events in a single PutLogEvents request cannot span more than 24 hours.",
        ));
    }
    Ok(rejected)
}

/// Implements [`levada_host::ports::Logs::put`].
pub(crate) async fn put_for_service(
    host: &Host,
    caller: &Caller,
    write: LogWrite,
) -> Result<(), Failure> {
    let call = Call::start(host, caller, Action::PutLogEvents).await?;
    streams::check_name(&write.stream)?;
    if write.creates_group && call.find(&write.group)?.is_none() {
        let create = Call {
            action: Action::CreateLogGroup,
            ..call
        };
        create.authorize(&write.group, None, None)?;
        let settings = Settings {
            retention_days: write.retention_days,
            ..Settings::default()
        };
        groups::insert(create, &write.group, &settings).await?;
    }
    let group = call.group(&write.group, Some(&write.stream))?;
    let events = normalize(&write.events, host.now_ms());
    store(call, &group, &write.stream, write.function, events)
        .await
        .map_err(map_deleted_group)
}

/// Splits oversized messages, and caps future timestamps, because the index relies on that bound.
fn normalize(input: &[LogEvent], now_ms: u64) -> Vec<Event> {
    let mut events = Vec::with_capacity(input.len());
    for event in input {
        let mut rest = event.message.as_str();
        while !rest.is_empty() {
            let message;
            (message, rest) =
                rest.split_at(rest.floor_char_boundary(BATCH_BYTES_MAX - EVENT_OVERHEAD_BYTES));
            events.push(Event {
                timestamp_ms: event.timestamp_ms.min(now_ms + EVENT_LEAD_MS_MAX),
                message: message.to_owned(),
            });
        }
    }
    events
}

async fn store(
    call: Call<'_>,
    group: &Group,
    stream: &str,
    function: Option<String>,
    mut events: Vec<Event>,
) -> Result<(), Failure> {
    call.check_key(&group.name, group.settings.kms_key.as_deref(), &[])?;
    let mut entry = Entry {
        function,
        ..Entry::default()
    };
    while !events.is_empty() {
        let count = BATCH_LIMIT.fit(&events, Event::size);
        entry.events = events.drain(..count).collect();
        let bytes = entry.events.iter().map(Event::size).sum();
        // Unlike a delivery, a function's output is new data, so the quota applies to internal callers too.
        if entry.function.is_none() {
            call.host
                .quotas
                .admit_write("logs", call.caller, group.account(), bytes)
                .await?;
        } else if !call.host.quotas.try_store(group.account(), bytes).await {
            return Err(call
                .host
                .quotas
                .reject_write(group.account())
                .error("logs", call.action.name())
                .into());
        }
        crate::metrics::publish(call.host, group, &entry.events).await?;
        index::write(call.broker, group, stream, &entry).await?;
        group.record_metric(call.host, "IncomingLogEvents", count);
        group.record_metric(call.host, "IncomingBytes", bytes);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_messages_are_split_between_characters() {
        let text = "€".repeat(BATCH_BYTES_MAX / 2);
        let input = [String::new(), text.clone()].map(|message| LogEvent {
            timestamp_ms: u64::MAX,
            message,
        });
        let events = normalize(&input, 0);
        assert_eq!(events.len(), 2);
        assert!(events.iter().all(
            |event| event.size() <= BATCH_BYTES_MAX && event.timestamp_ms == EVENT_LEAD_MS_MAX
        ));
        assert_eq!(
            events
                .into_iter()
                .map(|event| event.message)
                .collect::<String>(),
            text
        );
    }
}
