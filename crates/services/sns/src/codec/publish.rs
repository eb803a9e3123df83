//! `Publish`.

use levada_types::limits::SMS_LEN_MAX;
use levada_wire::protocol::xml::XmlWriter;

use super::endpoint::is_e164;
use super::form::{Members, ResponseShape, Shape};
use super::message_attribute::{self, MessageAttributeMap};
use super::{Outgoing, PlatformEndpointArn, SnsError, TopicArn, TopicProperties};

/// Sends a message to a topic, a platform endpoint or a phone number.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PublishRequest {
    /// The topic.
    pub topic_arn: Option<String>,
    /// The ARN of a topic or a platform endpoint.
    pub target_arn: Option<String>,
    /// The phone number for a direct SMS message.
    pub phone_number: Option<String>,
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

/// The destination of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishTarget<'a> {
    /// The subscribers of a topic.
    Topic(TopicArn),
    /// A platform endpoint.
    Endpoint(PlatformEndpointArn),
    /// A phone number.
    PhoneNumber(&'a str),
}

impl PublishRequest {
    /// Returns the destination of the message.
    pub fn target(&self) -> Result<PublishTarget<'_>, SnsError> {
        match (&self.topic_arn, &self.target_arn, &self.phone_number) {
            (Some(topic), None, None) => {
                TopicArn::parse(topic, "TopicArn").map(PublishTarget::Topic)
            }
            (None, Some(target), None) if is_endpoint(target) => {
                PlatformEndpointArn::parse(target, "TargetArn").map(PublishTarget::Endpoint)
            }
            (None, Some(target), None) => {
                TopicArn::parse(target, "TargetArn").map(PublishTarget::Topic)
            }
            (None, None, Some(number)) if is_e164(number) => Ok(PublishTarget::PhoneNumber(number)),
            (None, None, Some(number)) => Err(SnsError::invalid_because(
                "PhoneNumber",
                format_args!("{number} is not valid to publish to"),
            )),
            (None, None, None) => Err(SnsError::invalid_because(
                "TopicArn or TargetArn",
                "no value for required parameter",
            )),
            // Not verified against AWS.
            _ => Err(SnsError::invalid_parameter(
                "Only one of TopicArn, TargetArn and PhoneNumber can be specified",
            )),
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
            needs_default: !self.target_arn.as_deref().is_some_and(is_endpoint),
        }
    }

    /// Runs the checks that depend on the topic. Call `validate` first.
    pub fn check_against(&self, topic: &TopicProperties) -> Result<(), SnsError> {
        self.outgoing().check_against(topic)
    }
}

fn is_endpoint(target: &str) -> bool {
    target.contains(":endpoint/")
}

impl Shape for PublishRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            topic_arn: members.text("TopicArn"),
            target_arn: members.text("TargetArn"),
            phone_number: members.text("PhoneNumber"),
            message: members.required("Message"),
            subject: members.text("Subject"),
            message_structure: members.text("MessageStructure"),
            message_attributes: message_attribute::read(members),
            message_deduplication_id: members.text("MessageDeduplicationId"),
            message_group_id: members.text("MessageGroupId"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        let target = self.target()?;
        let outgoing = self.outgoing();
        outgoing.check()?;
        outgoing.check_size()?;
        if matches!(target, PublishTarget::PhoneNumber(_))
            && self.message.chars().count() > SMS_LEN_MAX
        {
            // The limit is documented. The error message is the one for other oversized messages.
            return Err(SnsError::invalid_parameter("Message too long"));
        }
        Ok(())
    }
}

/// The response to `Publish`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublishResponse {
    /// The message ID.
    pub message_id: String,
    /// FIFO only: the sequence number.
    pub sequence_number: Option<String>,
}

impl ResponseShape for PublishResponse {
    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.text_element("MessageId", &self.message_id);
        xml.optional_element("SequenceNumber", self.sequence_number.as_deref());
    }
}
