//! `SetTopicAttributes`.

use super::attribute_error::AttributeError;
use super::shape::{Members, Shape};
use super::{SnsError, TopicAttributes};

/// Sets one attribute of a topic.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetTopicAttributesRequest {
    /// The topic.
    pub topic_arn: String,
    /// The attribute name.
    pub attribute_name: String,
    /// The new value. `None` is treated as empty.
    pub attribute_value: Option<String>,
}

about_topic!(SetTopicAttributesRequest, topic_arn, "TopicArn");

impl SetTopicAttributesRequest {
    /// Parses the change and validates it against the topic name.
    pub fn changes(&self) -> Result<TopicAttributes, SnsError> {
        let value = self.attribute_value.as_deref().unwrap_or("");
        let fifo = self.topic()?.name.is_fifo();
        TopicAttributes::for_set(&self.attribute_name, value, fifo)
            .map_err(AttributeError::into_single_attribute_error)
    }
}

impl Shape for SetTopicAttributesRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            topic_arn: members.required("TopicArn"),
            attribute_name: members.required("AttributeName"),
            attribute_value: members.text("AttributeValue"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.changes().map(drop)
    }
}
