//! Encodes a received message as a record of a Lambda event.

use levada_wire::message::StoredAttribute;
use levada_wire::protocol::write_text;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use super::receive_message::{ReceivedMessage, SystemAttributes, text};

/// A message in a Lambda event.
#[derive(Clone, Copy, Debug)]
pub struct FunctionRecord<'a> {
    /// The message.
    pub message: &'a ReceivedMessage,
    /// The ARN of its queue.
    pub queue_arn: &'a str,
    /// The queue's region.
    pub region: &'a str,
}

struct Attributes<'a>(&'a [StoredAttribute]);

impl Serialize for Attributes<'_> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_map(self.0.iter().map(|one| (text(&one.name), Attribute(one))))
    }
}

struct Attribute<'a>(&'a StoredAttribute);

impl Serialize for Attribute<'_> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        use base64::Engine as _;
        const EMPTY_LIST: [&str; 0] = [];
        let mut map = s.serialize_map(Some(4))?;
        if self.0.is_binary {
            let value = base64::prelude::BASE64_STANDARD.encode(&self.0.value);
            map.serialize_entry("binaryValue", &value)?;
        } else {
            map.serialize_entry("stringValue", text(&self.0.value))?;
        }
        map.serialize_entry("stringListValues", &EMPTY_LIST)?;
        map.serialize_entry("binaryListValues", &EMPTY_LIST)?;
        map.serialize_entry("dataType", text(&self.0.data_type))?;
        map.end()
    }
}

impl FunctionRecord<'_> {
    /// The estimated encoded size, in bytes.
    fn size_hint(&self) -> usize {
        self.message.size_hint() + self.queue_arn.len() + 384
    }

    /// The record as JSON.
    ///
    /// # Errors
    /// None occur, because the JSON is written to memory.
    pub fn encode(&self) -> serde_json::Result<Vec<u8>> {
        let mut record = Vec::with_capacity(self.size_hint());
        self.write(&mut record)?;
        Ok(record)
    }

    fn write(&self, event: &mut Vec<u8>) -> serde_json::Result<()> {
        let message = self.message;
        event.extend_from_slice(b"{\"messageId\":");
        write_text(event, message.message_id.as_bytes());
        event.extend_from_slice(b",\"receiptHandle\":");
        write_text(event, message.receipt_handle.as_bytes());
        event.extend_from_slice(b",\"body\":");
        write_text(event, &message.body);
        event.extend_from_slice(b",\"attributes\":");
        serde_json::to_writer(&mut *event, &SystemAttributes(&message.attributes))?;
        event.extend_from_slice(b",\"messageAttributes\":");
        serde_json::to_writer(&mut *event, &Attributes(&message.message_attributes))?;
        event.extend_from_slice(b",\"md5OfMessageAttributes\":");
        serde_json::to_writer(&mut *event, &message.md5_of_message_attributes)?;
        event.extend_from_slice(b",\"md5OfBody\":");
        serde_json::to_writer(&mut *event, &message.md5_of_body)?;
        event.extend_from_slice(b",\"eventSource\":\"aws:sqs\",\"eventSourceARN\":");
        write_text(event, self.queue_arn.as_bytes());
        event.extend_from_slice(b",\"awsRegion\":");
        write_text(event, self.region.as_bytes());
        event.push(b'}');
        Ok(())
    }
}
