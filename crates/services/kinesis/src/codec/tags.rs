//! Validation of tags, and of the six tag actions.

use std::collections::BTreeMap;

use super::KinesisError;
use super::shape::{impl_shape, stream_by_name_or_arn};

impl_shape!(ListTagsForResourceRequest, UntagResourceRequest {});

impl_shape!(ListTagsForStreamRequest, RemoveTagsFromStreamRequest {
    stream_by_name_or_arn!();
});

impl_shape!(AddTagsToStreamRequest {
    stream_by_name_or_arn!();

    fn check_arguments(&self) -> Result<(), KinesisError> {
        check(&self.tags)
    }
});

impl_shape!(TagResourceRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        check(&self.tags)
    }
});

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
