//! `PublishBatch`. Unlike in SQS, one invalid message fails the whole batch.

use levada_types::limits::{BATCH_ENTRY_ID_LEN_MAX, TOPIC_MESSAGE_BYTES_MAX};
use levada_wire::batch::{self, BatchError, BatchResultErrorEntry};
use levada_wire::protocol::xml::XmlWriter;

use super::form::{Members, ResponseShape, Shape};
use super::message_attribute::{self, MessageAttributeMap};
use super::{Outgoing, SnsError, SnsErrorKind, TopicArn, TopicProperties};

/// Sends 1 to 10 messages to a topic.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PublishBatchRequest {
    /// The topic.
    pub topic_arn: String,
    /// The messages.
    pub entries: Vec<PublishBatchRequestEntry>,
}

/// One message of a batch.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PublishBatchRequestEntry {
    /// Identifies the entry in the response.
    pub id: String,
    /// The message.
    pub message: String,
    /// The email subject, which is also included in the JSON envelope.
    pub subject: Option<String>,
    /// `json`, if the message holds a text for each protocol.
    pub message_structure: Option<String>,
    /// The message attributes.
    pub message_attributes: MessageAttributeMap,
    /// FIFO only: the deduplication ID.
    pub message_deduplication_id: Option<String>,
    /// The ordering group on a FIFO topic, or the tenant for fair queues on a standard topic.
    pub message_group_id: Option<String>,
}

impl PublishBatchRequestEntry {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            id: members.required("Id"),
            message: members.required("Message"),
            subject: members.text("Subject"),
            message_structure: members.text("MessageStructure"),
            message_attributes: message_attribute::read(members),
            message_deduplication_id: members.text("MessageDeduplicationId"),
            message_group_id: members.text("MessageGroupId"),
        }
    }

    /// Returns a view of the message.
    pub fn outgoing(&self) -> Outgoing<'_> {
        Outgoing {
            message: &self.message,
            subject: self.subject.as_deref(),
            structure: self.message_structure.as_deref(),
            attributes: &self.message_attributes,
            deduplication_id: self.message_deduplication_id.as_deref(),
            group_id: self.message_group_id.as_deref(),
            needs_default: true,
        }
    }
}

impl PublishBatchRequest {
    /// Parses the topic ARN.
    pub fn topic(&self) -> Result<TopicArn, SnsError> {
        TopicArn::parse(&self.topic_arn, "TopicArn")
    }

    /// Runs the checks that depend on the topic. Call `validate` first.
    pub fn check_against(&self, topic: &TopicProperties) -> Result<(), SnsError> {
        self.check_size_limit(topic.maximum_message_size_bytes)?;
        for entry in &self.entries {
            entry.outgoing().check_ids_for(topic)?;
        }
        Ok(())
    }

    /// Checks the total size of all messages against the limit for one message.
    fn check_size_limit(&self, bytes_max: u32) -> Result<(), SnsError> {
        let entries = self.entries.iter();
        let total: usize = entries.map(|entry| entry.outgoing().size_bytes()).sum();
        if total > bytes_max as usize {
            return Err(SnsError::new(
                SnsErrorKind::BatchRequestTooLong,
                "The length of all the messages put together is more than the limit.",
            ));
        }
        Ok(())
    }

    fn check_ids(&self) -> Result<(), SnsError> {
        let ids = self.entries.iter().map(|entry| &*entry.id);
        batch::check(ids).map_err(|fault| match fault {
            BatchError::Empty => SnsError::new(
                SnsErrorKind::EmptyBatchRequest,
                "The batch request doesn't contain any entries.",
            ),
            BatchError::TooMany(_) => SnsError::new(
                SnsErrorKind::TooManyEntriesInBatchRequest,
                "The batch request contains more entries than permissible.",
            ),
            BatchError::InvalidId(id) => {
                let what = if id.is_empty() {
                    // This message is from the documentation. The other two were recorded from AWS.
                    "The Id of a batch entry in a batch request doesn't abide by the specification."
                        .to_owned()
                } else if id.len() > BATCH_ENTRY_ID_LEN_MAX {
                    format!("The Id of a batch entry in the batch request is too long: {id}")
                } else {
                    format!(
                        "The Id of a batch entry in the batch request contains an impermissible character: {id}"
                    )
                };
                SnsError::new(SnsErrorKind::InvalidBatchEntryId, what)
            }
            BatchError::Repeated(_) => SnsError::new(
                SnsErrorKind::BatchEntryIdsNotDistinct,
                "Two or more batch entries in the request have the same Id.",
            ),
        })
    }
}

impl Shape for PublishBatchRequest {
    fn read(members: &mut Members<'_>) -> Self {
        const ENTRIES: &str = "PublishBatchRequestEntries";
        members.required_member(ENTRIES);
        Self {
            topic_arn: members.required("TopicArn"),
            entries: members.structures(ENTRIES, PublishBatchRequestEntry::read),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.topic()?;
        self.check_ids()?;
        self.check_size_limit(TOPIC_MESSAGE_BYTES_MAX)?;
        for entry in &self.entries {
            entry.outgoing().check()?;
        }
        Ok(())
    }
}

/// The result of each entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublishBatchResponse {
    /// The entries that were published.
    pub successful: Vec<PublishBatchResultEntry>,
    /// The entries that failed with a server error.
    pub failed: Vec<BatchResultErrorEntry>,
}

/// A message that was published.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublishBatchResultEntry {
    /// The entry ID.
    pub id: String,
    /// The message's id.
    pub message_id: String,
    /// FIFO only: the sequence number.
    pub sequence_number: Option<String>,
}

impl ResponseShape for PublishBatchResponse {
    fn size_hint(&self) -> usize {
        128 + 192 * (self.successful.len() + self.failed.len())
    }

    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.list("Failed", &self.failed, |xml, entry| entry.write(xml));
        xml.list("Successful", &self.successful, |xml, entry| {
            xml.text_element("Id", &entry.id);
            xml.text_element("MessageId", &entry.message_id);
            xml.optional_element("SequenceNumber", entry.sequence_number.as_deref());
        });
    }
}
