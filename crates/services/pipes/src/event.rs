//! A queue message or stream record that a pipe is processing.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use levada_engine::proto::{Record, ShardRow};
use levada_host::delivery::Credit;
use levada_host::expressions::JsonPath;
use levada_host::remote::Message;
use levada_host::table_streams::{Cause, TableStream};
use levada_host::trace::SpanContext;
use levada_host::{clock, sequence_number};
use levada_types::json::compact;
use levada_wire::kinesis::ShardId;
use levada_wire::message::MessageAttributeMap;
use serde_json::json;

use crate::model::PipeRow;

#[derive(Default)]
pub(crate) struct Event {
    /// The event's `messageId` or `eventID`.
    pub(crate) id: String,
    /// The sequence number of a stream record.
    pub(crate) sequence_number: String,
    /// What a target receives by default: JSON without whitespace.
    pub(crate) json: String,
    /// The member of `json` that embeds the producer's data, and that data.
    pub(crate) payload: Option<(&'static str, Bytes)>,
    pub(crate) attributes: MessageAttributeMap,
    /// The message group or partition key.
    pub(crate) key: Option<String>,
    /// Whether the event must be delivered after earlier events with the same key.
    pub(crate) is_ordered: bool,
    /// The storage quota that is freed when the event is deleted from its source in this cluster.
    pub(crate) credit: Credit,
    pub(crate) trace: String,
    pub(crate) span: Option<SpanContext>,
}

impl Event {
    pub(crate) fn from_message(row: &PipeRow, mut message: Message, json: String) -> Self {
        Self {
            id: message.message_id,
            json,
            payload: Some(("body", message.body.into())),
            attributes: message
                .message_attributes
                .into_iter()
                .map(|(name, value)| (name, value.into()))
                .collect(),
            key: message.attributes.remove("MessageGroupId"),
            is_ordered: row.settings.source.ends_with(".fifo"),
            trace: message
                .attributes
                .remove("AWSTraceHeader")
                .unwrap_or_default(),
            ..Self::default()
        }
    }

    pub(crate) fn from_record(
        row: &PipeRow,
        table: Option<&TableStream>,
        shard: &ShardRow,
        record: &Record,
    ) -> Self {
        let cause = Cause::from_record(record);
        let common = Self {
            key: Some(record.group.clone()),
            is_ordered: true,
            span: cause.span,
            trace: cause.trace.to_owned(),
            ..Self::default()
        };
        if let Some(table) = table {
            let event = table.event(record);
            return Self {
                json: serde_json::to_string(&event).unwrap_or_default(),
                id: event.event_id,
                sequence_number: table.sequence_number(record.position),
                ..common
            };
        }
        let number = sequence_number(shard, record.position).to_string();
        let id = format!("{}:{number}", ShardId(shard.number.into()));
        let json = json!({
            "kinesisSchemaVersion": "1.0",
            "partitionKey": record.group,
            "sequenceNumber": number,
            "data": BASE64_STANDARD.encode(&record.payload),
            "approximateArrivalTimestamp": clock::seconds(record.sent_at),
            "eventSource": "aws:kinesis",
            "eventVersion": "1.0",
            "eventID": id,
            "eventName": "aws:kinesis:record",
            "invokeIdentityArn": row.settings.role_arn,
            "awsRegion": row.settings.source.split(':').nth(3),
            "eventSourceARN": row.settings.source,
        });
        Self {
            id,
            sequence_number: number,
            json: json.to_string(),
            payload: Some(("data", record.payload.clone())),
            ..common
        }
    }

    pub(crate) fn ordering_key(&self) -> Option<&str> {
        self.is_ordered
            .then(|| self.key.as_deref().unwrap_or_default())
    }

    /// Whether the producer's data is a JSON object or array.
    pub(crate) fn has_json_payload(&self) -> bool {
        let payload = self.payload.as_ref();
        payload.is_some_and(|(_, payload)| {
            str::from_utf8(payload)
                .ok()
                .and_then(compact_json)
                .is_some()
        })
    }

    /// The event as filters and paths see it: its payload is decoded, and parsed if it is an object or array.
    pub(crate) fn parsed(&self) -> Cow<'_, str> {
        let replaced = self.payload.as_ref().and_then(|(member, payload)| {
            let text = str::from_utf8(payload).ok()?;
            let value = compact_json(text).unwrap_or_else(|| json!(text).to_string());
            // The first match is the payload member: it precedes all keys from the producer, and quotes inside strings
            // are escaped.
            let (before, rest) = self.json.split_once(&format!("\"{member}\":"))?;
            let encoded = JsonPath::parse("$")?.select(rest)?;
            Some(format!(
                "{before}\"{member}\":{value}{}",
                &rest[encoded.len()..]
            ))
        });
        replaced.map_or(Cow::Borrowed(&self.json), Cow::Owned)
    }
}

/// The text without whitespace, if it is a JSON object or array.
fn compact_json(text: &str) -> Option<String> {
    compact(text)
        .ok()
        .filter(|json| json.starts_with(['{', '[']))
}
