//! Turns a group's records into the compressed messages of a subscription filter.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use levada_engine::proto::Record;
use levada_pipeline::BatchLimit;
use levada_service::random;
use levada_wire::kinesis::HashKey;

use crate::destination::{Destination, Message, MessageEvent};
use crate::model::{Filter, Group};
use crate::pattern::Pattern;
use crate::shapes::Distribution;
use crate::store::records::{Entry, EventId, decode};

/// The events of a message. Even incompressible text then fits into a record or an asynchronous invocation.
const MESSAGE: BatchLimit = BatchLimit {
    records: 2_000,
    bytes: 256 * 1024,
};
/// An event is split if its compressed message exceeds this size. In base64, it is just below Lambda's limit of 1 MiB.
const COMPRESSED_BYTES_MAX: usize = 750 * 1024;

pub(super) struct Payload {
    pub(super) partition_key: String,
    pub(super) data: Bytes,
    pub(super) events: usize,
}

/// Returns the messages of each log stream that has matching events, in order.
pub(super) fn encode(
    group: &Group,
    filter: &Filter,
    records: &[Record],
) -> Result<Vec<VecDeque<Payload>>, String> {
    let pattern = Pattern::parse(&filter.pattern)?;
    let function = Destination::function(&filter.destination);
    let mut streams: BTreeMap<&str, Vec<MessageEvent>> = BTreeMap::new();
    for record in records {
        let entry: Entry = decode(record).map_err(|error| error.to_string())?;
        // Otherwise each invocation would cause another.
        if function.is_some() && entry.function.as_deref() == function {
            continue;
        }
        for (index, event) in entry.events.into_iter().enumerate() {
            if pattern.matches(&event.message) {
                streams
                    .entry(&record.group)
                    .or_default()
                    .push(MessageEvent {
                        id: EventId::new(event.timestamp_ms, record.position, index).to_string(),
                        timestamp: event.timestamp_ms,
                        message: event.message,
                    });
            }
        }
    }
    streams
        .into_iter()
        .map(|(stream, events)| encode_stream(group, filter, stream, events))
        .collect()
}

fn encode_stream(
    group: &Group,
    filter: &Filter,
    stream: &str,
    mut events: Vec<MessageEvent>,
) -> Result<VecDeque<Payload>, String> {
    let mut payloads = VecDeque::new();
    while !events.is_empty() {
        let count = MESSAGE.fit(&events, |event| event.message.len());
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
            let middle = first.message.floor_char_boundary(first.message.len() / 2);
            let second = MessageEvent {
                id: format!("{}-2", first.id),
                timestamp: first.timestamp,
                message: first.message.split_off(middle),
            };
            events.insert(1, second);
            continue;
        }
        let key = match filter.distribution {
            Distribution::ByLogStream => format!("{}:{stream}", group.name),
            Distribution::Random => random::uuid().text().to_string(),
        };
        payloads.push_back(Payload {
            partition_key: format!("{:032x}", HashKey::of_partition_key(&key).0),
            data,
            events: count,
        });
        events.drain(..count);
    }
    Ok(payloads)
}
