//! Validates one message of a `SendMessage` or `SendMessageBatch` request, and converts it to a [`StoredMessage`].

use bytes::Bytes;
use levada_types::limits::DELAY_SECS_MAX;
use levada_wire::message::{
    Md5, MessageAttributeMap, StoredAttribute, StoredMessage, VALID_CHARACTERS, digest,
    is_message_text,
};

use super::message_attribute::{check_attributes, check_system_attributes};
use super::{QueueProperties, SqsError, SqsErrorKind, validate};

/// A borrowed view of one message to be sent.
#[derive(Clone, Copy, Debug)]
pub struct Outgoing<'a> {
    /// `MessageBody`.
    pub body: &'a str,
    /// `DelaySeconds`.
    pub delay_seconds: Option<i64>,
    /// `MessageAttributes`.
    pub attributes: &'a MessageAttributeMap,
    /// `MessageSystemAttributes`.
    pub system_attributes: &'a MessageAttributeMap,
    /// `MessageDeduplicationId`.
    pub deduplication_id: Option<&'a str>,
    /// `MessageGroupId`.
    pub group_id: Option<&'a str>,
}

impl Outgoing<'_> {
    /// Bytes that count against the limits: body, and attributes' names, types and values. System
    /// attributes do not count.
    pub fn size_bytes(&self) -> usize {
        let attribute = |(name, value): (&String, &super::MessageAttributeValue)| {
            name.len() + value.data_type.len() + value.value_bytes().len()
        };
        self.body.len() + self.attributes.iter().map(attribute).sum::<usize>()
    }

    /// Runs the checks that do not depend on the queue.
    pub fn check(&self) -> Result<(), SqsError> {
        if let Some(delay) = self.delay_seconds
            && !(0..=i64::from(DELAY_SECS_MAX)).contains(&delay)
        {
            let reason = "DelaySeconds must be >= 0 and <= 900.";
            return Err(SqsError::invalid_value(delay, "DelaySeconds", reason));
        }
        if !is_message_text(self.body) {
            let message = format!(
                "Invalid characters found. Valid unicode characters are {VALID_CHARACTERS}"
            );
            return Err(SqsError::new(SqsErrorKind::InvalidMessageContents, message));
        }
        check_attributes(self.attributes)?;
        check_system_attributes(self.system_attributes)
    }

    /// Runs the checks that depend on the queue. Call `check` first.
    pub fn check_against(&self, queue: &QueueProperties) -> Result<(), SqsError> {
        if self.size_bytes() > queue.maximum_message_size_bytes as usize {
            return Err(too_long(queue.maximum_message_size_bytes as usize));
        }
        if let Some(group) = self.group_id {
            validate::fifo_id(group, "MessageGroupId")?;
        }
        if let Some(id) = self.deduplication_id {
            validate::fifo_id(id, "MessageDeduplicationId")?;
        }
        if queue.fifo {
            self.check_against_fifo(queue)
        } else {
            self.check_against_standard()
        }
    }

    fn check_against_standard(&self) -> Result<(), SqsError> {
        if self.deduplication_id.is_some() {
            let message = "The request include parameter MessageDeduplicationId which is not valid for this queue type";
            return Err(SqsError::invalid_parameter(message));
        }
        Ok(())
    }

    fn check_against_fifo(&self, queue: &QueueProperties) -> Result<(), SqsError> {
        if let Some(delay) = self.delay_seconds.filter(|delay| *delay != 0) {
            let reason = "The request include parameter that is not valid for this queue type.";
            return Err(SqsError::invalid_value(delay, "DelaySeconds", reason));
        }
        self.check_ids_for(queue)
    }

    /// Checks that the message has the IDs that a FIFO queue requires.
    pub(super) fn check_ids_for(&self, queue: &QueueProperties) -> Result<(), SqsError> {
        if !queue.fifo {
            return Ok(());
        }
        if self.group_id.is_none() {
            return Err(SqsError::missing_parameter("MessageGroupId"));
        }
        if self.deduplication_id.is_none() && !queue.content_based_deduplication {
            let message = "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly";
            return Err(SqsError::invalid_parameter(message));
        }
        Ok(())
    }

    /// MD5 of the attributes; `None` if there are none.
    pub fn attributes_md5(&self) -> Option<Md5> {
        digest::of_attribute_map(self.attributes)
    }

    /// MD5 of the system attributes; `None` if there are none.
    pub fn system_attributes_md5(&self) -> Option<Md5> {
        digest::of_attribute_map(self.system_attributes)
    }
}

/// Builds the stored form of a validated message. `body` is moved, not copied.
pub(super) fn into_stored(
    (body, body_md5): (String, Md5),
    attributes: MessageAttributeMap,
    mut system_attributes: MessageAttributeMap,
    deduplication_id: Option<String>,
    group_id: Option<String>,
    sender_id: &str,
) -> StoredMessage {
    let attributes_md5 = digest::of_attribute_map(&attributes);
    let trace = system_attributes
        .remove("AWSTraceHeader")
        .and_then(|value| value.string_value);
    StoredMessage {
        body: Bytes::from(body),
        body_md5: Bytes::copy_from_slice(&body_md5.0),
        attributes: attributes
            .into_iter()
            .map(StoredAttribute::from_sent)
            .collect(),
        attributes_md5: attributes_md5
            .map(|md5| Bytes::copy_from_slice(&md5.0))
            .unwrap_or_default(),
        trace_header: trace.map(Bytes::from).unwrap_or_default(),
        sender_id: Bytes::copy_from_slice(sender_id.as_bytes()),
        group_id: group_id.map(Bytes::from).unwrap_or_default(),
        deduplication_id: deduplication_id.map(Bytes::from).unwrap_or_default(),
        ..StoredMessage::default()
    }
}

/// The error for a message that exceeds the size limit of the queue or the service.
pub(super) fn too_long(limit_bytes: usize) -> SqsError {
    SqsError::invalid_parameter(format!(
        "One or more parameters are invalid. Reason: Message must be shorter than {limit_bytes} bytes."
    ))
}
