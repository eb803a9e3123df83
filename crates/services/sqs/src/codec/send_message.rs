//! `SendMessage`.

use levada_wire::error::AwsError;
use levada_wire::message::MessageAttributeMap;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::protocol::{Output, json, write_text};
use serde::{Deserialize, Serialize};

use super::message_attribute::map_from_form;
use super::{Md5, Outgoing, QueueProperties, SqsError, StoredMessage, outgoing, validate};

/// Sends one message.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendMessageRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The body.
    #[serde(default, deserialize_with = "json::text")]
    pub message_body: String,
    /// Overrides the queue's delay.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub delay_seconds: Option<i64>,
    /// The message attributes.
    #[serde(default, deserialize_with = "json::map")]
    pub message_attributes: MessageAttributeMap,
    /// System attributes.
    #[serde(default, deserialize_with = "json::map")]
    pub message_system_attributes: MessageAttributeMap,
    /// FIFO only: the deduplication ID.
    #[serde(default, deserialize_with = "json::opt_text")]
    pub message_deduplication_id: Option<String>,
    /// The ordering group on a FIFO queue, or the fair-queue tenant on a standard queue.
    #[serde(default, deserialize_with = "json::opt_text")]
    pub message_group_id: Option<String>,
}

impl SendMessageRequest {
    /// Returns a view of the message.
    pub fn outgoing(&self) -> Outgoing<'_> {
        Outgoing {
            body: &self.message_body,
            delay_seconds: self.delay_seconds,
            attributes: &self.message_attributes,
            system_attributes: &self.message_system_attributes,
            deduplication_id: self.message_deduplication_id.as_deref(),
            group_id: self.message_group_id.as_deref(),
        }
    }

    /// Runs the checks that depend on the queue. Call `validate` first.
    pub fn check_against(&self, queue: &QueueProperties) -> Result<(), SqsError> {
        self.outgoing().check_against(queue)
    }

    /// Converts the message to its stored form. The body is moved, not copied.
    pub fn into_stored(self, sender_id: &str) -> StoredMessage {
        let body_md5 = Md5::compute(self.message_body.as_bytes());
        outgoing::into_stored(
            (self.message_body, body_md5),
            self.message_attributes,
            self.message_system_attributes,
            self.message_deduplication_id,
            self.message_group_id,
            sender_id,
        )
    }

    pub(super) fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            message_body: form.text("MessageBody"),
            delay_seconds: form.opt_int("DelaySeconds")?,
            message_attributes: map_from_form(form, "MessageAttribute")?,
            message_system_attributes: map_from_form(form, "MessageSystemAttribute")?,
            message_deduplication_id: form.opt_text("MessageDeduplicationId"),
            message_group_id: form.opt_text("MessageGroupId"),
        })
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        validate::required(&self.message_body, "MessageBody")?;
        self.outgoing().check()
    }
}

/// The response to `SendMessage`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendMessageResponse {
    /// The digest of the body.
    #[serde(rename = "MD5OfMessageBody")]
    pub md5_of_message_body: Md5,
    /// The digest of the attributes, if there are any.
    #[serde(
        rename = "MD5OfMessageAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    pub md5_of_message_attributes: Option<Md5>,
    /// The digest of the system attributes, if there are any.
    #[serde(
        rename = "MD5OfMessageSystemAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    pub md5_of_message_system_attributes: Option<Md5>,
    /// The message's id.
    pub message_id: String,
    /// FIFO only: the sequence number; see [`super::paging::sequence_number`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sequence_number: Option<String>,
}

impl SendMessageResponse {
    /// Writes the members, without the braces around them.
    pub(super) fn write_json(&self, json: &mut Vec<u8>) {
        let mut digest = |name: &[u8], digest: Option<Md5>| {
            if let Some(digest) = digest {
                json.extend_from_slice(name);
                write_text(json, &digest.digits());
                json.push(b',');
            }
        };
        digest(br#""MD5OfMessageBody":"#, Some(self.md5_of_message_body));
        digest(
            br#""MD5OfMessageAttributes":"#,
            self.md5_of_message_attributes,
        );
        digest(
            br#""MD5OfMessageSystemAttributes":"#,
            self.md5_of_message_system_attributes,
        );
        json.extend_from_slice(br#""MessageId":"#);
        write_text(json, self.message_id.as_bytes());
        if let Some(number) = &self.sequence_number {
            json.extend_from_slice(br#","SequenceNumber":"#);
            write_text(json, number.as_bytes());
        }
    }
}

impl Output for SendMessageResponse {
    fn fast_json(&self) -> Option<Vec<u8>> {
        let mut json = Vec::with_capacity(self.size_hint());
        json.push(b'{');
        self.write_json(&mut json);
        json.push(b'}');
        Some(json)
    }

    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.plain_element("MD5OfMessageBody", self.md5_of_message_body);
        xml.optional_plain("MD5OfMessageAttributes", self.md5_of_message_attributes);
        let system_attributes = self.md5_of_message_system_attributes;
        xml.optional_plain("MD5OfMessageSystemAttributes", system_attributes);
        xml.text_element("MessageId", &self.message_id);
        xml.optional_element("SequenceNumber", self.sequence_number.as_deref());
    }
}
