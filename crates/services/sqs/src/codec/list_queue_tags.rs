//! `ListQueueTags`.

use std::collections::BTreeMap;

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::{FlatList, XmlWriter};
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::{Shape, SqsError, validate};

/// Lists a queue's tags.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListQueueTagsRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
}

impl Shape for ListQueueTagsRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)
    }

    fn queue(&self) -> Option<&str> {
        Some(&self.queue_url)
    }
}

/// A queue's tags.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListQueueTagsResponse {
    /// The keys and values. Omitted from the response if empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
}

const TAGS: FlatList = FlatList {
    member: "Tags",
    element: "Tag",
};

impl Output for ListQueueTagsResponse {
    fn write_xml(&self, xml: &mut XmlWriter) {
        let tags: Vec<_> = self.tags.iter().collect();
        xml.flat_list(TAGS, &tags, |xml, (key, value)| {
            xml.text_element("Key", key);
            xml.text_element("Value", value);
        });
    }
}
