//! `PutEvents`. The whole request is authorized first; after that, each entry succeeds or fails independently.

use std::sync::Arc;

use futures::future::join_all;
use levada_broker::{DropReason, RouteError};
use levada_host::auth::access::AccessRequest;
use levada_host::{Failure, random};
use levada_types::Timestamp;
use levada_wire::AwsError;

use super::call::Call;
use crate::delivery::dispatcher::{Dispatcher, matching};
use crate::event::{Event, NewEvent};
use crate::limits::{ENTRIES_BYTES_MAX, EVENT_BYTES_MAX};
use crate::model::{BusKey, PUT_EVENTS, SERVICE};
use crate::rules::compiled::CompiledBus;
use crate::shapes::{
    ErrorKind, PutEventsRequest, PutEventsRequestEntry, PutEventsResponse, PutEventsResultEntry,
};

/// The size of an entry's `Time`. Source: "Calculating PutEvents event entry size".
const TIME_BYTES: usize = 14;

/// The error code and message of a failed entry.
type EntryError = (&'static str, String);

pub(super) async fn put(
    call: Call<'_>,
    dispatcher: &Dispatcher,
    input: &PutEventsRequest,
) -> Result<PutEventsResponse, Failure> {
    if input.entries.iter().map(size).sum::<usize>() > ENTRIES_BYTES_MAX {
        return Err(ErrorKind::Validation
            .error("Total size of the entries in the request is over the limit.")
            .into());
    }
    dispatcher.rules.confirm(call.broker()).await?;
    let mut puts = Vec::with_capacity(input.entries.len());
    for entry in &input.entries {
        let key = call.resolve_bus(entry.event_bus_name.as_deref());
        let bus = dispatcher.rules.bus(call.host, &key).await;
        authorize(call, &key, bus.as_deref(), entry)?;
        call.host
            .quotas
            .admit_write(SERVICE, call.caller, key.account, size(entry))
            .await?;
        puts.push(put_entry(call, dispatcher, key, bus, entry));
    }
    let results = join_all(puts).await;
    let failed = results.iter().filter(|result| result.is_err()).count();
    let entries = results.into_iter().map(|result| match result {
        Ok(id) => PutEventsResultEntry {
            event_id: Some(id),
            ..PutEventsResultEntry::default()
        },
        Err((code, message)) => PutEventsResultEntry {
            event_id: None,
            error_code: Some(code.to_owned()),
            error_message: Some(message),
        },
    });
    Ok(PutEventsResponse {
        failed_entry_count: Some(failed as i64),
        entries: Some(entries.collect()),
    })
}

fn size(entry: &PutEventsRequestEntry) -> usize {
    let texts = [&entry.source, &entry.detail_type, &entry.detail]
        .into_iter()
        .flatten();
    let text_bytes: usize = texts
        .chain(entry.resources.iter().flatten())
        .map(String::len)
        .sum();
    text_bytes + entry.time.map_or(0, |_| TIME_BYTES)
}

fn authorize(
    call: Call<'_>,
    key: &BusKey,
    bus: Option<&CompiledBus>,
    entry: &PutEventsRequestEntry,
) -> Result<(), AwsError> {
    let request = AccessRequest {
        action: PUT_EVENTS,
        resource: match bus {
            Some(bus) => &bus.arn,
            None => &key.arn(),
        },
        owner: key.account,
        keys: &[
            ("events:source", entry.source.as_deref().unwrap_or_default()),
            (
                "events:detail-type",
                entry.detail_type.as_deref().unwrap_or_default(),
            ),
            ("events:eventBusInvocation", "false"),
        ],
        tags: bus.map(|bus| &bus.row.tags),
    };
    call.host.access.permit_with_policy(
        call.caller,
        bus.and_then(|bus| bus.row.policy.as_deref()),
        request,
    )
}

async fn put_entry(
    call: Call<'_>,
    dispatcher: &Dispatcher,
    key: BusKey,
    bus: Option<Arc<CompiledBus>>,
    entry: &PutEventsRequestEntry,
) -> Result<String, EntryError> {
    let mut event = build(call, entry)?;
    let id = event.id.clone();
    let Some(bus) = bus else {
        dispatcher
            .record_matches(call.host, call.caller, &key, &[], &mut event)
            .await;
        // AWS also accepts and discards events for a bus that does not exist. All such buses share one metric label,
        // because a node has a limited number of labels.
        let key = BusKey::new(call.caller.account, &call.caller.region, "*");
        call.broker()
            .count_dropped(SERVICE, &key.arn(), DropReason::Rejected, 1);
        return Ok(id);
    };
    let result = match matching(call.host, &key, bus, &event).await {
        Ok(Ok(rules)) => {
            let reservation = dispatcher
                .reserve(call.host, key.account, &rules, &event)
                .await;
            let _reservation =
                reservation.map_err(|error| ("ThrottlingException", error.message))?;
            dispatcher
                .record_matches(call.host, call.caller, &key, &rules, &mut event)
                .await;
            dispatcher.trigger(call.host, &rules, event).await
        }
        Ok(Err(exceeded)) => return Err(("InvalidArgument", exceeded.to_string())),
        Err(error) => Err(error),
    };
    match result {
        Ok(()) => Ok(id),
        Err(RouteError::Overloaded) => Err(("ThrottlingException", "Rate exceeded.".to_owned())),
        Err(error) => Err((
            "InternalFailure",
            format!("Failed to store the event: {error}. Retry this entry."),
        )),
    }
}

fn build(call: Call<'_>, entry: &PutEventsRequestEntry) -> Result<Event, EntryError> {
    let now_ms = call.host.now_ms();
    let new = NewEvent {
        account: call.caller.account,
        region: &call.caller.region,
        source: required("Source", entry.source.as_deref())?,
        detail_type: required("DetailType", entry.detail_type.as_deref())?,
        detail: required("Detail", entry.detail.as_deref())?,
        resources: entry.resources.as_deref().unwrap_or_default(),
        time_ms: entry.time.map_or(now_ms, Timestamp::as_millis),
    };
    if new.source.starts_with("aws.") {
        return Err((
            "NotAuthorizedForSourceException",
            "Not authorized for the source.".to_owned(),
        ));
    }
    let mut event = new
        .build(random::uuid(), now_ms)
        .ok_or_else(|| ("MalformedDetail", "Detail is malformed.".to_owned()))?;
    if event.json.len() > EVENT_BYTES_MAX {
        return Err((
            "InvalidArgument",
            format!("The event with its envelope exceeds {EVENT_BYTES_MAX} bytes. Shorten Detail."),
        ));
    }
    let request_trace = str::from_utf8(call.caller.trace())
        .ok()
        .filter(|trace| !trace.is_empty());
    event.trace_header = entry
        .trace_header
        .as_deref()
        .or(request_trace)
        .map(str::to_owned);
    Ok(event)
}

fn required<'a>(member: &str, value: Option<&'a str>) -> Result<&'a str, EntryError> {
    let missing = || {
        (
            "InvalidArgument",
            format!("Parameter {member} is not valid. Reason: {member} is a required argument."),
        )
    };
    value.filter(|value| !value.is_empty()).ok_or_else(missing)
}
