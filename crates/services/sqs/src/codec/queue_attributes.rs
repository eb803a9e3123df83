//! Validation of `GetQueueAttributes` and `SetQueueAttributes`, and the response to the former.

use levada_wire::protocol::Output;
use levada_wire::protocol::xml::XmlWriter;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use super::{
    ATTRIBUTES, GetQueueAttributesRequest, QueueAttributeName, QueueAttributes,
    SetQueueAttributesRequest, SqsError, validate,
};

impl SetQueueAttributesRequest {
    /// Parses the attributes and validates them against the queue type.
    pub fn queue_attributes(&self, fifo: bool) -> Result<QueueAttributes, SqsError> {
        QueueAttributes::for_set(&self.attributes, fifo)
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        if self.attributes.is_empty() {
            return Err(SqsError::missing_parameter("Attribute.Name"));
        }
        Ok(())
    }
}

impl GetQueueAttributesRequest {
    /// Returns the requested attribute names, with `All` expanded. An empty list selects none.
    pub fn names(&self) -> Result<Vec<QueueAttributeName>, SqsError> {
        let mut names = Vec::new();
        for name in &self.attribute_names {
            if name == "All" {
                return Ok(QueueAttributeName::ALL.to_vec());
            }
            let known = QueueAttributeName::from_name(name)
                .ok_or_else(|| SqsError::unknown_attribute(name))?;
            if !names.contains(&known) {
                names.push(known);
            }
        }
        Ok(names)
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        self.names().map(drop)
    }
}

/// Attributes of a queue.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetQueueAttributesResponse {
    /// The names and values. Omitted from the response if empty.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "as_map")]
    pub attributes: Vec<(QueueAttributeName, String)>,
}

fn as_map<S: Serializer>(
    attributes: &[(QueueAttributeName, String)],
    s: S,
) -> Result<S::Ok, S::Error> {
    let mut map = s.serialize_map(Some(attributes.len()))?;
    for (name, value) in attributes {
        map.serialize_entry(name.as_str(), value)?;
    }
    map.end()
}

impl Output for GetQueueAttributesResponse {
    fn size_hint(&self) -> usize {
        64 + self
            .attributes
            .iter()
            .map(|(_, value)| value.len() + 96)
            .sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.flat_list(ATTRIBUTES, &self.attributes, |xml, (name, value)| {
            xml.text_element("Name", name.as_str());
            xml.text_element("Value", value);
        });
    }
}
