//! `CreateTopic`.

use std::collections::BTreeMap;

use levada_wire::names::parse_bool;

use super::shape::{Members, Shape};
use super::tags::{Tag, check_tags, read_tags};
use super::topic_attributes::into_multi_attribute_error;
use super::{SnsError, TopicAttributes, TopicName, data_protection};

/// Creates a topic, or returns the existing topic with the same name and attributes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreateTopicRequest {
    /// The name.
    pub name: String,
    /// The raw attributes, which [`Self::topic_attributes`] parses.
    pub attributes: BTreeMap<String, String>,
    /// Tags.
    pub tags: Vec<Tag>,
    /// The data protection policy, as JSON.
    pub data_protection_policy: Option<String>,
}

impl CreateTopicRequest {
    /// Parses the name, which must end in `.fifo` if and only if the attributes specify a FIFO topic.
    pub fn topic_name(&self) -> Result<TopicName, SnsError> {
        let is_declared = self.attributes.get("FifoTopic").map(|v| parse_bool(v));
        let name: TopicName = self.name.parse()?;
        if name.is_fifo() == (is_declared == Some(Some(true))) {
            Ok(name)
        } else {
            Err(SnsError::invalid_parameter("Topic Name"))
        }
    }

    /// Whether the existing topic differs from the request. Omitted attributes are ignored, and the requested
    /// attributes are not validated.
    pub fn differs_from(&self, existing: &TopicAttributes) -> bool {
        TopicAttributes::from_stored(&self.attributes).differs_from(existing)
    }

    /// Parses the attributes and validates them against the topic name. AWS checks for an existing topic first.
    pub fn topic_attributes(&self) -> Result<TopicAttributes, SnsError> {
        let fifo = self.name.ends_with(".fifo");
        into_multi_attribute_error(TopicAttributes::for_create(&self.attributes, fifo))
    }
}

impl Shape for CreateTopicRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            name: members.required("Name"),
            attributes: members.map("Attributes"),
            tags: read_tags(members),
            data_protection_policy: members.text("DataProtectionPolicy"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.topic_name()?;
        check_tags(&self.tags)?;
        self.data_protection_policy
            .as_deref()
            .map_or(Ok(()), data_protection::check_policy)
    }
}

arn_response! {
    /// The topic.
    CreateTopicResponse, topic_arn, "TopicArn"
}
