//! Validation of `TagQueue`, `UntagQueue` and `ListQueueTags`.

use std::collections::BTreeMap;

use levada_types::limits::TAGS_MAX;

use super::{ListQueueTagsRequest, SqsError, TagQueueRequest, UntagQueueRequest, validate};

impl TagQueueRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        if self.tags.is_empty() {
            return Err(SqsError::missing_parameter("Tags"));
        }
        check_tags(&self.tags, last_segment(&self.queue_url))
    }
}

impl UntagQueueRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        if self.tag_keys.is_empty() {
            return validate::tag_key("");
        }
        self.tag_keys
            .iter()
            .try_for_each(|key| validate::tag_key(key))
    }
}

impl ListQueueTagsRequest {
    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)
    }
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
