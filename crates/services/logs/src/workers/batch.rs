//! Turns a group's records into the compressed messages of a subscription filter.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use levada_engine::proto::Record;
use levada_host::{Host, random};
use levada_wire::kinesis::HashKey;
use levada_worker::BatchLimit;

use crate::destination::{Destination, EventEnd, Message, MessageEvent};
use crate::model::{Filter, Group};
use crate::pattern::Pattern;
use crate::shapes::Distribution;
use crate::store::records::{Entry, EventId, decode};

/// Limits the events of one message, so that even incompressible text fits into a record or an asynchronous invocation.
const MESSAGE_LIMIT: BatchLimit = BatchLimit {
    records: 2_000,
    bytes: 256 * 1024,
};
/// An event is split if its compressed message exceeds this size. In base64, it is just below Lambda's limit of 1 MiB.
const COMPRESSED_BYTES_MAX: usize = 750 * 1024;

pub(super) struct SelectedEvents {
    /// Events by the name of their log stream.
    streams: BTreeMap<String, Vec<MessageEvent>>,
    pattern: Pattern,
}

pub(super) struct Payload {
    pub(super) partition_key: String,
    pub(super) data: Bytes,
    pub(super) events: usize,
    /// Where the payload's last event ends in the log group.
    pub(super) end: EventEnd,
}

/// Returns the events of each log stream that the filter delivers, in order, after those that are `confirmed`.
pub(super) async fn select(
    host: &Host,
    group: &Group,
    filter: &Filter,
    records: &[Record],
    confirmed: &BTreeMap<u64, EventEnd>,
) -> Result<SelectedEvents, String> {
    let looping = functions_invoked_by(host, group, &filter.destination);
    let mut last_confirmed = BTreeMap::new();
    for record in records {
        if let Some(end) = confirmed.get(&record.position) {
            last_confirmed.insert(&record.group, *end);
        }
    }
    let mut events = Vec::new();
    for record in records {
        let last = last_confirmed.get(&record.group).copied();
        let entry: Entry = decode(record).map_err(|error| error.to_string())?;
        if entry
            .function
            .is_none_or(|function| !looping.contains(&function))
        {
            events.extend(
                entry
                    .events
                    .into_iter()
                    .enumerate()
                    .filter(|(index, event)| Some(end_of(record, *index, &event.message)) > last)
                    .map(|(index, event)| (record, index, event)),
            );
        }
    }
    let (expressions, account) = (&host.expressions, group.account());
    let parsed = expressions.evaluate(account, |budget| Pattern::parse(&filter.pattern, budget));
    // An older version may have stored a pattern that exceeds the work limit. Any event might match it.
    let pattern = parsed
        .await
        .map_err(|error| error.to_string())?
        .unwrap_or_else(|error| {
            tracing::warn!(%account, group = group.name, filter = filter.name, %error, "failed to compile a subscription filter; delivering all events");
            Ok(Pattern::default())
        })?;
    let matches = expressions
        .filter(account, &events, |(_, _, event), budget| {
            pattern.matches(&event.message, budget)
        })
        .await;
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for ((record, index, event), _) in events
        .into_iter()
        .zip(matches)
        .filter(|(_, is_match)| *is_match)
    {
        streams
            .entry(record.group.clone())
            .or_default()
            .push(MessageEvent {
                id: EventId::new(event.timestamp_ms, record.position, index).to_string(),
                timestamp: event.timestamp_ms,
                end: end_of(record, index, &event.message),
                message: event.message,
                ..MessageEvent::default()
            });
    }
    Ok(SelectedEvents { streams, pattern })
}

const fn end_of(record: &Record, index: usize, text: &str) -> EventEnd {
    EventEnd {
        position: record.position,
        index,
        offset: text.len(),
    }
}

/// The functions that a delivery to `destination` invokes, directly or through the subscription filters of their log
/// groups. Delivering their output would start an endless loop.
fn functions_invoked_by(host: &Host, group: &Group, destination: &str) -> BTreeSet<String> {
    let (mut pending, mut functions) = (vec![destination.to_owned()], BTreeSet::new());
    while let Some(arn) = pending.pop() {
        if Destination::function(&arn).is_some_and(|name| functions.insert(name.to_owned()))
            && let Some(name) = host
                .ports
                .functions
                .as_ref()
                .and_then(|port| port.log_group(host, &arn))
            && let Ok(Some(next)) =
                Group::find(host.broker(), group.account(), &group.region, &name)
        {
            pending.extend(
                next.settings
                    .filters
                    .into_iter()
                    .map(|filter| filter.destination),
            );
        }
    }
    functions
}

/// Returns the messages of each log stream, in order.
pub(super) fn encode(
    group: &Group,
    filter: &Filter,
    SelectedEvents { streams, pattern }: SelectedEvents,
) -> Result<Vec<VecDeque<Payload>>, String> {
    streams
        .into_iter()
        .map(|(stream, events)| encode_stream(group, filter, &pattern, &stream, events))
        .collect()
}

fn encode_stream(
    group: &Group,
    filter: &Filter,
    pattern: &Pattern,
    stream: &str,
    mut events: Vec<MessageEvent>,
) -> Result<VecDeque<Payload>, String> {
    let mut payloads = VecDeque::new();
    // How many of the first events are parts of a split event.
    let mut parts = 0_usize;
    while !events.is_empty() {
        let count = if parts > 0 {
            1
        } else {
            MESSAGE_LIMIT.fit(&events, |event| event.message.len())
        };
        // The parts of a split event have no fields.
        for event in events[..count].iter_mut().filter(|_| parts == 0) {
            event.fields = pattern.named_fields(&event.message);
        }
        let message = Message {
            message_type: "DATA_MESSAGE",
            owner: &group.account().to_string(),
            log_group: &group.name,
            log_stream: stream,
            subscription_filters: &[&filter.name],
            log_events: &events[..count],
        };
        let data = message.compress().map_err(|error| error.to_string())?;
        if count == 1 && data.len() > COMPRESSED_BYTES_MAX {
            let first = &mut events[0];
            parts = parts.max(1);
            if !std::mem::take(&mut first.fields).is_empty() {
                continue;
            }
            parts += 1;
            let middle = first.message.floor_char_boundary(first.message.len() / 2);
            let second = MessageEvent {
                id: format!("{}-2", first.id),
                timestamp: first.timestamp,
                message: first.message.split_off(middle),
                end: first.end,
                ..MessageEvent::default()
            };
            first.end.offset -= second.message.len();
            events.insert(1, second);
            continue;
        }
        let key = match filter.distribution {
            Distribution::ByLogStream => format!("{}:{stream}", group.name),
            Distribution::Random => random::uuid().text().to_string(),
        };
        payloads.push_back(Payload {
            partition_key: format!("{:032x}", HashKey::from_partition_key(&key).0),
            data,
            events: count,
            end: events[count - 1].end,
        });
        events.drain(..count);
        parts = parts.saturating_sub(1);
    }
    Ok(payloads)
}
