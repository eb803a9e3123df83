//! `TagQueue`.

use std::collections::BTreeMap;

use levada_types::limits::TAGS_MAX;
use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json;
use serde::Deserialize;

use super::{Shape, SqsError, validate};

/// Adds tags to a queue, overwriting those with the same keys.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TagQueueRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// Keys and values.
    #[serde(default, deserialize_with = "json::text_map")]
    pub tags: BTreeMap<String, String>,
}

impl Shape for TagQueueRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            tags: tags_from_form(form),
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        if self.tags.is_empty() {
            return Err(SqsError::missing_parameter("Tags"));
        }
        check_tags(&self.tags, last_segment(&self.queue_url))
    }

    fn queue(&self) -> Option<&str> {
        Some(&self.queue_url)
    }
}

/// Reads `Tag.1.Key`, `Tag.1.Value`, and so on. Also accepts the list's name in the API model.
pub(super) fn tags_from_form(form: &Form) -> BTreeMap<String, String> {
    let mut tags = form.text_map("Tags", "Key", "Value");
    tags.extend(form.text_map("Tag", "Key", "Value"));
    tags
}

/// Checks the number of tags, and each key and value.
pub(super) fn check_tags(tags: &BTreeMap<String, String>, queue: &str) -> Result<(), SqsError> {
    if tags.len() > TAGS_MAX {
        // AWS ends the sentence with the queue's name.
        let message = format!("Too many tags added for queue {queue}.");
        return Err(SqsError::invalid_parameter(message));
    }
    for (key, value) in tags {
        validate::tag_key(key)?;
        validate::tag_value(value)?;
    }
    Ok(())
}

/// Extracts the queue name from a URL, for error messages.
fn last_segment(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}
