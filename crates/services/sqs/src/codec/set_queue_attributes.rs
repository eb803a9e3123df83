//! `SetQueueAttributes`.

use std::collections::BTreeMap;

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json;
use serde::Deserialize;

use super::{QueueAttributes, Shape, SqsError, validate};

/// Updates a queue's attributes. Omitted attributes are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SetQueueAttributesRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The raw attributes, which [`Self::queue_attributes`] parses.
    #[serde(default, deserialize_with = "json::text_map")]
    pub attributes: BTreeMap<String, String>,
}

impl SetQueueAttributesRequest {
    /// Parses the attributes and validates them against the queue type.
    pub fn queue_attributes(&self, fifo: bool) -> Result<QueueAttributes, SqsError> {
        QueueAttributes::for_set(&self.attributes, fifo)
    }
}

impl Shape for SetQueueAttributesRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            attributes: form.text_map("Attribute", "Name", "Value"),
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        if self.attributes.is_empty() {
            return Err(SqsError::missing_parameter("Attribute.Name"));
        }
        Ok(())
    }

    fn queue(&self) -> Option<&str> {
        Some(&self.queue_url)
    }
}
