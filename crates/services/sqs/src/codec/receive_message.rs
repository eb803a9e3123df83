//! `ReceiveMessage`.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bytes::Bytes;
use levada_types::Timestamp;
use levada_types::limits::{RECEIVE_MESSAGES_MAX, WAIT_TIME_SECS_MAX};
use levada_wire::error::AwsError;
use levada_wire::message::{StoredAttribute, StoredMessage, is_message_text};
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::{FlatList, XmlWriter};
use levada_wire::protocol::{Output, json};
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

use super::{ATTRIBUTES, Md5, SqsError, digest, paging, validate};

/// Receives messages.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ReceiveMessageRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The deprecated form of `message_system_attribute_names`.
    #[serde(default, deserialize_with = "json::texts")]
    pub attribute_names: Vec<String>,
    /// The system attributes to return.
    #[serde(default, deserialize_with = "json::texts")]
    pub message_system_attribute_names: Vec<String>,
    /// The message attributes to return: names, prefixes such as `a.*`, `All` or `.*`.
    #[serde(default, deserialize_with = "json::long_text_list")]
    pub message_attribute_names: Vec<String>,
    /// The maximum number of messages to return, 1 to 10.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub max_number_of_messages: Option<i64>,
    /// Overrides the queue's visibility timeout.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub visibility_timeout: Option<i64>,
    /// Overrides the queue's wait time.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub wait_time_seconds: Option<i64>,
    /// FIFO only: a retried receive with the same ID returns the same messages.
    #[serde(default, deserialize_with = "json::opt_text")]
    pub receive_request_attempt_id: Option<String>,
}

impl ReceiveMessageRequest {
    /// The maximum number of messages to receive. Call it only after validation.
    pub fn messages_max(&self) -> u32 {
        self.max_number_of_messages
            .and_then(|n| u32::try_from(n).ok())
            .unwrap_or(1)
            .clamp(1, RECEIVE_MESSAGES_MAX)
    }

    /// The requested visibility timeout, if any. Call it only after validation.
    pub fn visibility_timeout_secs(&self) -> Option<u32> {
        self.visibility_timeout.and_then(|n| u32::try_from(n).ok())
    }

    /// The requested wait time, if any. Call it only after validation.
    pub fn wait_time_secs(&self) -> Option<u32> {
        self.wait_time_seconds.and_then(|n| u32::try_from(n).ok())
    }

    /// The attributes to return.
    pub fn selection(&self) -> Selection {
        Selection::new(self)
    }

    /// Runs the checks that depend on the queue. The messages are not verified against AWS.
    pub fn check_against(&self, fifo: bool) -> Result<(), SqsError> {
        match &self.receive_request_attempt_id {
            Some(id) if !fifo => {
                let reason = "The request include parameter that is not valid for this queue type.";
                Err(SqsError::invalid_value(
                    id,
                    "ReceiveRequestAttemptId",
                    reason,
                ))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn from_form(form: &Form) -> Result<Self, AwsError> {
        let (attribute_names, message_system_attribute_names) = intersect_names(
            form.texts("AttributeName"),
            form.texts("MessageSystemAttributeName"),
        );
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            attribute_names,
            message_system_attribute_names,
            message_attribute_names: form.texts("MessageAttributeName"),
            max_number_of_messages: form.opt_int("MaxNumberOfMessages")?,
            visibility_timeout: form.opt_int("VisibilityTimeout")?,
            wait_time_seconds: form.opt_int("WaitTimeSeconds")?,
            receive_request_attempt_id: form.opt_text("ReceiveRequestAttemptId"),
        })
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        for name in self
            .attribute_names
            .iter()
            .chain(&self.message_system_attribute_names)
        {
            if name != "All" && SystemAttributeName::from_name(name).is_none() {
                return Err(SqsError::unknown_attribute(name));
            }
        }
        match self.max_number_of_messages {
            Some(n) if !(1..=i64::from(RECEIVE_MESSAGES_MAX)).contains(&n) => {
                let reason = "Must be between 1 and 10, if provided.";
                return Err(SqsError::invalid_value(n, "MaxNumberOfMessages", reason));
            }
            _ => {}
        }
        match self.wait_time_seconds {
            Some(n) if !(0..=i64::from(WAIT_TIME_SECS_MAX)).contains(&n) => {
                return Err(SqsError::invalid_value(
                    n,
                    "WaitTimeSeconds",
                    "Must be >= 0 and <= 20, if provided.",
                ));
            }
            _ => {}
        }
        if let Some(seconds) = self.visibility_timeout {
            validate::receive_visibility_timeout(seconds)?;
        }
        if let Some(id) = &self.receive_request_attempt_id {
            validate::fifo_id(id, "ReceiveRequestAttemptId")?;
        }
        Ok(())
    }
}

/// Combines the deprecated and the current list of attribute names in a form. If both are set, their intersection
/// applies unless it is empty. This matches recordings of AWS, whose JSON protocol uses the union instead.
fn intersect_names(older: Vec<String>, newer: Vec<String>) -> (Vec<String>, Vec<String>) {
    let has = |names: &[String], name: &String| names.iter().any(|n| n == "All" || n == name);
    let both = older.iter().filter(|name| has(&newer, name));
    let both = both.chain(newer.iter().filter(|name| has(&older, name)));
    let both: Vec<String> = both.cloned().collect();
    if both.is_empty() {
        (older, newer)
    } else {
        (Vec::new(), both)
    }
}

levada_wire::names! {
    /// The name of a message system attribute, excluding `All`.
    SystemAttributeName {
        SenderId, SentTimestamp, ApproximateReceiveCount, ApproximateFirstReceiveTimestamp, SequenceNumber,
        MessageDeduplicationId, MessageGroupId, AWSTraceHeader, DeadLetterQueueSourceArn,
    }
}

/// The attributes that a receive requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// A bitmask of the requested system attributes, indexed by position in [`SystemAttributeName::ALL`].
    system: u16,
    all: bool,
    names: BTreeSet<Box<[u8]>>,
    prefixes: BTreeSet<Box<[u8]>>,
}

impl Selection {
    /// Selects all attributes.
    #[must_use]
    pub fn everything() -> Self {
        Self {
            system: u16::MAX,
            all: true,
            ..Self::default()
        }
    }

    fn new(request: &ReceiveMessageRequest) -> Self {
        let mut selection = Self::default();
        for name in request
            .attribute_names
            .iter()
            .chain(&request.message_system_attribute_names)
        {
            if name == "All" {
                selection.system = u16::MAX;
            } else if let Some(known) = SystemAttributeName::from_name(name) {
                selection.system |= 1 << known as u16;
            }
        }
        for name in &request.message_attribute_names {
            if name == "All" || name == ".*" || name == "*" {
                selection.all = true;
            } else if let Some(prefix) = name.strip_suffix(".*") {
                selection.prefixes.insert(prefix.as_bytes().into());
            } else {
                selection.names.insert(name.as_bytes().into());
            }
        }
        selection
    }

    fn includes_system_attribute(&self, name: SystemAttributeName) -> bool {
        self.system & (1 << name as u16) != 0
    }

    fn includes_attribute(&self, attribute: &StoredAttribute) -> bool {
        let name = &*attribute.name;
        self.all
            || self.names.contains(name)
            || self.prefixes.iter().any(|prefix| name.starts_with(prefix))
    }
}

/// The metadata of a received message that is not in its stored payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageProperties {
    /// The message's id.
    pub message_id: String,
    /// The receipt handle; see [`super::receipt`].
    pub receipt_handle: String,
    /// When the message was sent.
    pub sent_at: Timestamp,
    /// The number of times that the message was received, including this time.
    pub receive_count: u32,
    /// When the message was first received.
    pub first_received_at: Timestamp,
    /// FIFO only: the message's position in the queue.
    pub sequence: Option<u64>,
    /// For a dead letter, the ARN of its source queue.
    pub dead_letter_source: Option<String>,
}

/// The response to `ReceiveMessage`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ReceiveMessageResponse {
    /// The messages. Omitted from the response if empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<ReceivedMessage>,
}

/// One received message.
#[derive(Clone, Debug, PartialEq)]
pub struct ReceivedMessage {
    pub(super) message_id: String,
    pub(super) receipt_handle: String,
    pub(super) md5_of_body: Md5,
    pub(super) body: Bytes,
    pub(super) attributes: Vec<(SystemAttributeName, String)>,
    pub(super) md5_of_message_attributes: Option<Md5>,
    pub(super) message_attributes: Vec<StoredAttribute>,
}

impl ReceivedMessage {
    /// The message ID.
    pub fn id(&self) -> &str {
        &self.message_id
    }

    /// The message body.
    pub fn body(&self) -> &str {
        text(&self.body)
    }

    /// Builds the message from its stored payload and its metadata.
    pub fn new(
        stored: StoredMessage,
        properties: MessageProperties,
        selection: &Selection,
    ) -> Self {
        let attributes = system_attributes(&stored, &properties, selection);
        let md5_of_body = stored.body_digest();
        let sent = stored.attributes.len();
        let mut message_attributes = stored.attributes;
        message_attributes.retain(|a| selection.includes_attribute(a));
        // Clients verify the digest against the attributes that they receive, not all that were sent.
        let md5_of_message_attributes = match Md5::from_slice(&stored.attributes_md5) {
            Some(md5) if message_attributes.len() == sent => Some(md5),
            _ => digest::of_stored_attributes(message_attributes.iter()),
        };
        Self {
            message_id: properties.message_id,
            receipt_handle: properties.receipt_handle,
            md5_of_body,
            body: stored.body,
            attributes,
            md5_of_message_attributes,
            message_attributes,
        }
    }

    /// Replaces the characters that XML cannot represent, which only a topic's raw delivery can store. Clients verify
    /// the digests, so these cover the replaced text.
    fn for_xml(&self) -> Cow<'_, Self> {
        let is_valid = |bytes: &Bytes| is_message_text(text(bytes));
        let mut attributes = self.message_attributes.iter();
        if is_valid(&self.body) && attributes.all(|each| each.is_binary || is_valid(&each.value)) {
            return Cow::Borrowed(self);
        }
        let is_invalid = |c: char| !is_message_text(c.encode_utf8(&mut [0; 4]));
        let replaced = |bytes: &Bytes| Bytes::from(text(bytes).replace(is_invalid, "\u{FFFD}"));
        let mut message = self.clone();
        message.body = replaced(&self.body);
        message.md5_of_body = Md5::compute(&message.body);
        for attribute in &mut message.message_attributes {
            if !attribute.is_binary {
                attribute.value = replaced(&attribute.value);
            }
        }
        message.md5_of_message_attributes =
            digest::of_stored_attributes(message.message_attributes.iter());
        Cow::Owned(message)
    }

    pub(super) fn size_hint(&self) -> usize {
        let message_attributes = self
            .message_attributes
            .iter()
            .map(|a| a.value.len() * 4 / 3 + 160)
            .sum::<usize>();
        self.body.len()
            + self.body.len() / 8
            + self.attributes.len() * 96
            + message_attributes
            + 384
    }
}

fn system_attributes(
    stored: &StoredMessage,
    properties: &MessageProperties,
    selection: &Selection,
) -> Vec<(SystemAttributeName, String)> {
    use SystemAttributeName as Name;
    let stored_text = |bytes: &Bytes| (!bytes.is_empty()).then(|| text(bytes).to_owned());
    let value = |name: Name| match name {
        Name::SenderId => stored_text(&stored.sender_id),
        Name::SentTimestamp => Some(properties.sent_at.as_millis().to_string()),
        Name::ApproximateReceiveCount => Some(properties.receive_count.to_string()),
        Name::ApproximateFirstReceiveTimestamp => {
            Some(properties.first_received_at.as_millis().to_string())
        }
        Name::SequenceNumber => properties.sequence.map(paging::sequence_number),
        Name::MessageDeduplicationId => stored_text(&stored.deduplication_id),
        Name::MessageGroupId => stored_text(&stored.group_id),
        Name::AWSTraceHeader => stored_text(&stored.trace_header),
        Name::DeadLetterQueueSourceArn => properties.dead_letter_source.clone(),
    };
    if selection.system == 0 {
        return Vec::new();
    }
    let requested = Name::ALL
        .iter()
        .filter(|name| selection.includes_system_attribute(**name));
    requested
        .filter_map(|&name| Some((name, value(name)?)))
        .collect()
}

/// Converts text that was valid UTF-8 when stored. The storage layer's checksums have protected it since.
pub(super) fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or("")
}

pub(super) struct SystemAttributes<'a>(pub(super) &'a [(SystemAttributeName, String)]);

impl Serialize for SystemAttributes<'_> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut map = s.serialize_map(Some(self.0.len()))?;
        for (name, value) in self.0 {
            map.serialize_entry(name.as_str(), value)?;
        }
        map.end()
    }
}

struct MessageAttributes<'a>(&'a [StoredAttribute]);

impl Serialize for MessageAttributes<'_> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut map = s.serialize_map(Some(self.0.len()))?;
        for attribute in self.0 {
            map.serialize_entry(text(&attribute.name), &AttributeValue(attribute))?;
        }
        map.end()
    }
}

struct AttributeValue<'a>(&'a StoredAttribute);

impl Serialize for AttributeValue<'_> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        use base64::Engine as _;
        let mut map = s.serialize_map(Some(2))?;
        if self.0.is_binary {
            map.serialize_entry(
                "BinaryValue",
                &base64::prelude::BASE64_STANDARD.encode(&self.0.value),
            )?;
        } else {
            map.serialize_entry("StringValue", text(&self.0.value))?;
        }
        map.serialize_entry("DataType", text(&self.0.data_type))?;
        map.end()
    }
}

impl Serialize for ReceivedMessage {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut map = s.serialize_map(None)?;
        map.serialize_entry("MessageId", &self.message_id)?;
        map.serialize_entry("ReceiptHandle", &self.receipt_handle)?;
        map.serialize_entry("MD5OfBody", &self.md5_of_body)?;
        map.serialize_entry("Body", text(&self.body))?;
        if !self.attributes.is_empty() {
            map.serialize_entry("Attributes", &SystemAttributes(&self.attributes))?;
        }
        if let Some(md5) = self.md5_of_message_attributes {
            map.serialize_entry("MD5OfMessageAttributes", &md5)?;
            map.serialize_entry(
                "MessageAttributes",
                &MessageAttributes(&self.message_attributes),
            )?;
        }
        map.end()
    }
}

const MESSAGES: FlatList = FlatList {
    member: "messages",
    element: "Message",
};
const MESSAGE_ATTRIBUTES: FlatList = FlatList {
    member: "MessageAttributes",
    element: "MessageAttribute",
};

impl Output for ReceiveMessageResponse {
    fn size_hint(&self) -> usize {
        32 + self
            .messages
            .iter()
            .map(ReceivedMessage::size_hint)
            .sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.flat_list(MESSAGES, &self.messages, |xml, message| {
            let message = message.for_xml();
            xml.text_element("MessageId", &message.message_id);
            xml.text_element("ReceiptHandle", &message.receipt_handle);
            xml.plain_element("MD5OfBody", message.md5_of_body);
            xml.text_element("Body", text(&message.body));
            xml.flat_list(ATTRIBUTES, &message.attributes, |xml, (name, value)| {
                xml.text_element("Name", name.as_str());
                xml.text_element("Value", value);
            });
            xml.optional_plain("MD5OfMessageAttributes", message.md5_of_message_attributes);
            let attributes = &message.message_attributes;
            xml.flat_list(MESSAGE_ATTRIBUTES, attributes, write_message_attribute);
        });
    }
}

fn write_message_attribute(xml: &mut XmlWriter, attribute: &StoredAttribute) {
    xml.text_element("Name", text(&attribute.name));
    xml.open("Value");
    if attribute.is_binary {
        xml.base64_element("BinaryValue", &attribute.value);
    } else {
        xml.text_element("StringValue", text(&attribute.value));
    }
    xml.text_element("DataType", text(&attribute.data_type));
    xml.close("Value");
}
