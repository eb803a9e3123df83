//! The six tag actions, which take a stream name or a resource ARN.

use std::collections::BTreeMap;

use levada_types::limits::STREAM_TAG_KEYS_MAX;
use levada_wire::model::{input, output};

use super::constraint::{RESOURCE_ARN, TAG_KEY};
use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{KinesisError, Shape, Violations};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Sets tags of a stream.
    pub struct AddTagsToStreamRequest {
        /// The tags.
        pub tags: Option<BTreeMap<String, String>>,
    }
}

stream_shape!(
    AddTagsToStreamRequest,
    |request, violations| {
        violations.required("tags", &request.tags);
        violations.tags(&request.tags);
    },
    fn check_arguments(&self) -> Result<(), KinesisError> {
        check(&self.tags)
    }
);

stream_input! {
    /// Removes tags from a stream.
    pub struct RemoveTagsFromStreamRequest {
        /// Between 1 and 50 keys. Keys that the stream does not have are ignored.
        pub tag_keys: Option<Vec<String>>,
    }
}

stream_shape!(RemoveTagsFromStreamRequest, |request, violations| {
    violations.tag_keys(&request.tag_keys);
});

stream_input! {
    /// Requests a page of a stream's tags.
    pub struct ListTagsForStreamRequest {
        /// The last key of the previous page.
        pub exclusive_start_tag_key: Option<String>,
        /// The page size, from 1 to 50.
        pub limit: Option<i64>,
    }
}

/// Tags of one page.
const PAGE_MAX: u32 = STREAM_TAG_KEYS_MAX as u32;

stream_shape!(ListTagsForStreamRequest, |request, violations| {
    violations.int("limit", request.limit, 1..=PAGE_MAX);
    violations.text(
        "exclusiveStartTagKey",
        &request.exclusive_start_tag_key,
        &TAG_KEY,
    );
});

output! {
    /// A page of tags.
    pub struct ListTagsForStreamResponse {
        /// The tags, sorted by key.
        pub tags: Vec<Tag>,
        /// Whether more pages follow.
        pub has_more_tags: bool,
    }
}

output! {
    /// A tag.
    pub struct Tag {
        /// The tag's key.
        pub key: String,
        /// The tag's value.
        pub value: Option<String>,
    }
}

input! {
    /// Sets tags of a stream or a consumer.
    pub struct TagResourceRequest {
        /// The tags.
        pub tags: Option<BTreeMap<String, String>>,
        /// The ARN.
        #[serde(rename = "ResourceARN")]
        pub resource_arn: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for TagResourceRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("tags", &self.tags);
        violations.tags(&self.tags);
        violations.text("resourceARN", &self.resource_arn, &RESOURCE_ARN.required());
        violations.stream_id(&self.stream_id);
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        check(&self.tags)
    }
}

input! {
    /// Removes tags from a stream or a consumer.
    pub struct UntagResourceRequest {
        /// Their keys, 1 to 50.
        pub tag_keys: Option<Vec<String>>,
        /// The ARN.
        #[serde(rename = "ResourceARN")]
        pub resource_arn: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for UntagResourceRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.tag_keys(&self.tag_keys);
        violations.text("resourceARN", &self.resource_arn, &RESOURCE_ARN.required());
        violations.stream_id(&self.stream_id);
    }
}

input! {
    /// Requests all tags of a stream or a consumer.
    pub struct ListTagsForResourceRequest {
        /// The ARN.
        #[serde(rename = "ResourceARN")]
        pub resource_arn: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for ListTagsForResourceRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceARN", &self.resource_arn, &RESOURCE_ARN.required());
        violations.stream_id(&self.stream_id);
    }
}

output! {
    /// All tags.
    pub struct ListTagsForResourceResponse {
        /// The tags, sorted by key.
        pub tags: Vec<Tag>,
    }
}

/// The estimated JSON size of one tag.
const TAG_BYTES: usize = 96;

impl ResponseShape for ListTagsForStreamResponse {
    fn size_hint(&self) -> usize {
        64 + self.tags.len() * TAG_BYTES
    }
}

impl ResponseShape for ListTagsForResourceResponse {
    fn size_hint(&self) -> usize {
        64 + self.tags.len() * TAG_BYTES
    }
}

/// The key prefix that is reserved for AWS.
const SYSTEM_PREFIX: &str = "aws:";

/// Checks that tags contain only Unicode letters, digits, whitespace and `_./=+-%@:`, and that no key has the reserved
/// prefix.
pub(super) fn check(tags: &Option<BTreeMap<String, String>>) -> Result<(), KinesisError> {
    let mut keys = tags.iter().flatten().map(|(key, _)| key);
    if keys.any(|key| key.starts_with(SYSTEM_PREFIX)) {
        return Err(KinesisError::invalid_argument(
            "Some tag keys in the request started with 'aws:'. System tags cannot be modified.",
        ));
    }
    let ok = |text: &String| {
        text.chars()
            .all(|c| c.is_alphanumeric() || c.is_whitespace() || "_./=+-%@:".contains(c))
    };
    let tags = tags.iter().flatten();
    if tags.clone().all(|(key, value)| ok(key) && ok(value)) {
        return Ok(());
    }
    Err(KinesisError::invalid_argument(
        "Some tags contain invalid characters. Valid characters: Unicode letters, digits, white space, _ . / = + - % @ :.",
    ))
}
