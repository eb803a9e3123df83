//! Validates tags, and decodes `TagResource` and `UntagResource`.

use std::collections::BTreeMap;

use levada_types::limits::{TAG_KEY_LEN_MAX, TAG_VALUE_LEN_MAX, TAGGED_ARN_LEN_MAX, TAGS_MAX};
use levada_wire::model::Text;

use super::form::{Members, Shape};
use super::{SnsError, Tag, TagResourceRequest, UntagResourceRequest};

/// The constraints of `AmazonResourceName`.
const RESOURCE_ARN: Text = Text::new(None, 1, TAGGED_ARN_LEN_MAX);
/// The constraints of `TagKey`.
const KEY: Text = Text::new(None, 1, TAG_KEY_LEN_MAX);
/// The constraints of `TagValue`.
const VALUE: Text = Text::new(None, 0, TAG_VALUE_LEN_MAX);

/// Checks the number of tags, that keys are unique, and the characters of keys and values.
pub(super) fn check_tags(tags: &[Tag]) -> Result<(), SnsError> {
    let keys: BTreeMap<&str, ()> = tags.iter().map(|tag| (&*tag.key, ())).collect();
    if keys.len() != tags.len() {
        return Err(SnsError::invalid_parameter(
            "Duplicated keys are not allowed.",
        ));
    }
    if tags.len() > TAGS_MAX {
        return Err(SnsError::too_many_tags());
    }
    let allowed = |text: &str| {
        text.chars()
            .all(|c| c.is_alphanumeric() || c == ' ' || "_.:/=+-@".contains(c))
    };
    for tag in tags {
        // These two errors are not verified against AWS.
        if is_reserved(&tag.key) {
            return Err(SnsError::invalid_because(
                "Tags",
                "Tag keys cannot start with \"aws:\"",
            ));
        }
        if !allowed(&tag.key) || !allowed(&tag.value) {
            let reason =
                "Tag keys and values can only include letters, numbers, spaces and _.:/=+-@";
            return Err(SnsError::invalid_because("Tags", reason));
        }
    }
    Ok(())
}

fn is_reserved(key: &str) -> bool {
    key.get(..4)
        .is_some_and(|head| head.eq_ignore_ascii_case("aws:"))
}

impl Shape for TagResourceRequest {
    fn read(members: &mut Members<'_>) -> Self {
        members.required_member("Tags");
        Self {
            resource_arn: members.required_bounded("ResourceArn", &RESOURCE_ARN),
            tags: members.structures("Tags", |tag| Tag {
                key: tag.required_bounded("Key", &KEY),
                value: tag.required_bounded("Value", &VALUE),
            }),
        }
    }
}

impl Shape for UntagResourceRequest {
    fn read(members: &mut Members<'_>) -> Self {
        members.required_member("TagKeys");
        Self {
            tag_keys: members.texts("TagKeys", &KEY),
            resource_arn: members.required_bounded("ResourceArn", &RESOURCE_ARN),
        }
    }
}
