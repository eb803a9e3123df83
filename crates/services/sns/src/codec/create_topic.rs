//! `CreateTopic`.

use std::collections::BTreeMap;

use levada_wire::names::yes_or_no;

use super::shape::{Members, Shape};
use super::tags::{Tag, check_tags, read_tags};
use super::topic_attributes::among_several;
use super::{SnsError, TopicAttributes, TopicName, data_protection};

/// Makes a topic, or finds the one that has this name and these attributes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CreateTopicRequest {
    /// The name.
    pub name: String,
    /// As sent; [`Self::topic_attributes`] reads them.
    pub attributes: BTreeMap<String, String>,
    /// Tags.
    pub tags: Vec<Tag>,
    /// What may not be in messages.
    pub data_protection_policy: Option<String>,
}

impl CreateTopicRequest {
    /// The name, which is a FIFO topic's if and only if the attributes say that it is one.
    pub fn topic_name(&self) -> Result<TopicName, SnsError> {
        let is_declared = self.attributes.get("FifoTopic").map(|v| yes_or_no(v));
        let name: TopicName = self.name.parse()?;
        if name.is_fifo() == (is_declared == Some(Some(true))) {
            Ok(name)
        } else {
            Err(SnsError::invalid_parameter("Topic Name"))
        }
    }

    /// Whether the topic of this name that exists is another than was asked for. What the request leaves out does not
    /// count, and whether one could be made with these attributes does not either.
    pub fn differs_from(&self, existing: &TopicAttributes) -> bool {
        TopicAttributes::from_stored(&self.attributes).differs_from(existing)
    }

    /// The attributes, read and checked against a topic of this name. AWS looks for the topic first.
    pub fn topic_attributes(&self) -> Result<TopicAttributes, SnsError> {
        let fifo = self.name.ends_with(".fifo");
        among_several(TopicAttributes::for_create(&self.attributes, fifo))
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

arn_answer! {
    /// The topic.
    CreateTopicResponse, topic_arn, "TopicArn"
}
