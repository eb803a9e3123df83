//! `SendMessageBatch`.

use levada_types::limits::MESSAGE_BYTES_MAX;
use levada_wire::error::AwsError;
use levada_wire::message::MessageAttributeMap;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json::JsonStructure;
use levada_wire::protocol::xml::{FlatList, XmlWriter};
use levada_wire::protocol::{Output, json, write_text};
use serde::{Deserialize, Serialize};

use super::batch::{check_ids, split_valid_entries, write_failed};
use super::message_attribute::map_from_form;
use super::{
    BatchResultErrorEntry, Md5, Outgoing, QueueProperties, SendMessageResponse, SqsError,
    SqsErrorKind, StoredMessage, outgoing, validate,
};

const ENTRY_SHAPE_NAME: &str = "SendMessageBatchRequestEntry";

/// Sends 1 to 10 messages.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendMessageBatchRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The messages.
    #[serde(default, deserialize_with = "json::list")]
    pub entries: Vec<SendMessageBatchRequestEntry>,
}

/// One message of a batch.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendMessageBatchRequestEntry {
    /// Identifies the entry in the response.
    #[serde(default, deserialize_with = "json::text")]
    pub id: String,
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

impl JsonStructure for SendMessageBatchRequestEntry {}

impl SendMessageBatchRequestEntry {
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

    /// Validates this message, whose 1-based index is `nth`.
    fn check_against(&self, queue: &QueueProperties, nth: usize) -> Result<(), SqsError> {
        validate::required(
            &self.message_body,
            format_args!("{ENTRY_SHAPE_NAME}.{nth}.MessageBody"),
        )?;
        let outgoing = self.outgoing();
        outgoing.check()?;
        outgoing.check_against(queue)
    }

    /// The digests of these entries' bodies.
    pub fn body_digests(entries: &[Self]) -> Vec<Md5> {
        let bodies = entries.iter().map(|entry| entry.message_body.as_bytes());
        Md5::compute_all(&bodies.collect::<Vec<_>>())
    }

    /// Returns the entry ID and the stored form of the message. The body is moved, not copied.
    pub fn into_stored(self, body_md5: Md5, sender_id: &str) -> (String, StoredMessage) {
        let stored = outgoing::into_stored(
            (self.message_body, body_md5),
            self.message_attributes,
            self.message_system_attributes,
            self.message_deduplication_id,
            self.message_group_id,
            sender_id,
        );
        (self.id, stored)
    }

    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            id: form.text("Id"),
            message_body: form.text("MessageBody"),
            delay_seconds: form.opt_int("DelaySeconds")?,
            message_attributes: map_from_form(form, "MessageAttribute")?,
            message_system_attributes: map_from_form(form, "MessageSystemAttribute")?,
            message_deduplication_id: form.opt_text("MessageDeduplicationId"),
            message_group_id: form.opt_text("MessageGroupId"),
        })
    }
}

impl SendMessageBatchRequest {
    /// Splits the entries into valid and failed ones. On a FIFO queue, the whole request fails if an entry lacks a
    /// group or a deduplication ID. Call `validate` first.
    pub fn split_valid_entries(
        self,
        queue: &QueueProperties,
    ) -> Result<
        (
            Vec<SendMessageBatchRequestEntry>,
            Vec<BatchResultErrorEntry>,
        ),
        SqsError,
    > {
        for entry in &self.entries {
            // Recorded from AWS: in a batch, a missing group is reported as an invalid value.
            entry
                .outgoing()
                .check_ids_for(queue)
                .map_err(|e| SqsError::invalid_parameter(e.message))?;
        }
        Ok(split_valid_entries(
            self.entries,
            |e| e.id.clone(),
            |e, nth| e.check_against(queue, nth),
        ))
    }

    pub(super) fn from_form(form: &Form) -> Result<Self, AwsError> {
        let entries = form
            .list(ENTRY_SHAPE_NAME)
            .into_iter()
            .map(SendMessageBatchRequestEntry::from_form)
            .collect::<Result<_, _>>()?;
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            entries,
        })
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        check_ids(self.entries.iter().map(|e| &*e.id), ENTRY_SHAPE_NAME)?;
        let total_bytes: usize = self.entries.iter().map(|e| e.outgoing().size_bytes()).sum();
        if total_bytes > MESSAGE_BYTES_MAX {
            let message = format!(
                "Batch requests cannot be longer than {MESSAGE_BYTES_MAX} bytes. You have sent {total_bytes} bytes."
            );
            return Err(SqsError::new(SqsErrorKind::BatchRequestTooLong, message));
        }
        Ok(())
    }
}

/// The result of each entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendMessageBatchResponse {
    /// The successful entries.
    pub successful: Vec<SendMessageBatchResultEntry>,
    /// The failed entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<BatchResultErrorEntry>,
}

/// One message that was sent.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendMessageBatchResultEntry {
    /// The entry ID.
    pub id: String,
    /// The same fields as in a `SendMessage` response.
    #[serde(flatten)]
    pub sent: SendMessageResponse,
}

impl Output for SendMessageBatchResponse {
    fn size_hint(&self) -> usize {
        64 + self.successful.len() * 320 + self.failed.len() * 512
    }

    fn fast_json(&self) -> Option<Vec<u8>> {
        if !self.failed.is_empty() {
            return None;
        }
        let mut json = Vec::with_capacity(self.size_hint());
        json.extend_from_slice(br#"{"Successful":["#);
        for entry in &self.successful {
            json.extend_from_slice(br#"{"Id":"#);
            write_text(&mut json, entry.id.as_bytes());
            json.push(b',');
            entry.sent.write_json(&mut json);
            json.extend_from_slice(b"},");
        }
        json.pop_if(|last| *last == b',');
        json.extend_from_slice(b"]}");
        Some(json)
    }

    fn write_xml(&self, xml: &mut XmlWriter) {
        let names = FlatList {
            member: "Successful",
            element: "SendMessageBatchResultEntry",
        };
        xml.flat_list(names, &self.successful, |xml, entry| {
            xml.text_element("Id", &entry.id);
            entry.sent.write_xml(xml);
        });
        write_failed(&self.failed, xml);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn custom_json_matches_serde_for_all_member_combinations() {
        let mut batch = SendMessageBatchResponse::default();
        for members in 0..=8 {
            assert_eq!(batch.fast_json(), serde_json::to_vec(&batch).ok());
            let digest = |bit: u8| (members & bit != 0).then(|| Md5::compute(&[bit]));
            let sent = SendMessageResponse {
                md5_of_message_body: Md5::compute(b"body"),
                md5_of_message_attributes: digest(1),
                md5_of_message_system_attributes: digest(2),
                message_id: format!("id-{members}"),
                sequence_number: (members & 4 != 0).then(|| "17".to_owned()),
            };
            assert_eq!(sent.fast_json(), serde_json::to_vec(&sent).ok());
            let id = format!("\"{members}\\é");
            batch
                .successful
                .push(SendMessageBatchResultEntry { id, sent });
        }
    }
}
