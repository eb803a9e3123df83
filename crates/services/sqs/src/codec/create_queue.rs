//! `CreateQueue`.

use std::collections::BTreeMap;

use levada_types::QueueName;
use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::attributes::{invalid_name, requests_fifo};
use super::tag_queue::{check_tags, tags_from_form};
use super::{QueueAttributes, Shape, SqsError, validate};

/// Creates a queue, or returns the existing queue with the same name and attributes.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateQueueRequest {
    /// The name.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_name: String,
    /// The raw attributes, which [`Self::queue_attributes`] parses.
    #[serde(default, deserialize_with = "json::text_map")]
    pub attributes: BTreeMap<String, String>,
    /// The tags. In the API model, this member's name starts in lower case.
    #[serde(default, rename = "tags", deserialize_with = "json::text_map")]
    pub tags: BTreeMap<String, String>,
}

impl CreateQueueRequest {
    /// Parses the attributes and validates them against the queue name.
    pub fn queue_attributes(&self) -> Result<QueueAttributes, SqsError> {
        QueueAttributes::for_create(&self.attributes, self.queue_name.ends_with(".fifo"))
    }
}

impl Shape for CreateQueueRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_name: form.text("QueueName"),
            attributes: form.text_map("Attribute", "Name", "Value"),
            tags: tags_from_form(form),
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::required(&self.queue_name, "QueueName")?;
        if self.queue_name.parse::<QueueName>().is_err() {
            return Err(invalid_name(requests_fifo(&self.attributes)));
        }
        self.queue_attributes()?;
        check_tags(&self.tags, &self.queue_name)
    }
}

/// The response to `CreateQueue`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateQueueResponse {
    /// The URL.
    pub queue_url: String,
}

impl Output for CreateQueueResponse {
    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.text_element("QueueUrl", &self.queue_url);
    }
}
