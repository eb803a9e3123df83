//! Checks that several actions share, with AWS's error messages.

use std::fmt::Display;

use levada_types::limits::{
    GROUP_ID_LEN_MAX, LIST_RESULTS_MAX, TAG_KEY_LEN_MAX, TAG_VALUE_LEN_MAX,
    VISIBILITY_TIMEOUT_SECS_MAX,
};

use super::SqsError;

/// Checks that the queue URL is present. AWS reports a missing URL as an unknown queue.
pub(super) fn queue_url(url: &str) -> Result<(), SqsError> {
    if url.is_empty() {
        Err(SqsError::queue_does_not_exist())
    } else {
        Ok(())
    }
}

/// Checks a required parameter. AWS treats an empty string as missing.
pub(super) fn required(value: &str, name: impl Display) -> Result<(), SqsError> {
    if value.is_empty() {
        Err(SqsError::missing_parameter(&name.to_string()))
    } else {
        Ok(())
    }
}

/// Checks the visibility timeout of a receive, in seconds.
pub(super) fn receive_visibility_timeout(seconds: i64) -> Result<(), SqsError> {
    visibility_timeout(seconds, "Must be >= 0 and <= 43200, if provided.")
}

/// Checks the timeout of a visibility change, in seconds.
pub(super) fn changed_visibility_timeout(seconds: i64) -> Result<(), SqsError> {
    visibility_timeout(
        seconds,
        "VisibilityTimeout must be an integer between 0 and 43200.",
    )
}

fn visibility_timeout(seconds: i64, reason: &str) -> Result<(), SqsError> {
    if (0..=i64::from(VISIBILITY_TIMEOUT_SECS_MAX)).contains(&seconds) {
        return Ok(());
    }
    Err(SqsError::invalid_value(
        seconds,
        "VisibilityTimeout",
        reason,
    ))
}

/// Checks a group, deduplication or attempt ID: 1 to 128 ASCII alphanumeric or punctuation characters.
pub(super) fn fifo_id(value: &str, name: &str) -> Result<(), SqsError> {
    let ok = (1..=GROUP_ID_LEN_MAX).contains(&value.len())
        && value.bytes().all(|b| b.is_ascii_graphic());
    if ok {
        return Ok(());
    }
    let reason = format!(
        "{name} can only include alphanumeric and punctuation characters. 1 to 128 in length."
    );
    Err(SqsError::invalid_value(value, name, &reason))
}

/// Checks a page size. Zero counts as unset.
pub(super) fn max_results(value: Option<i64>) -> Result<(), SqsError> {
    match value {
        Some(n) if !(0..=i64::from(LIST_RESULTS_MAX)).contains(&n) => {
            Err(SqsError::invalid_parameter(
                "Value for parameter MaxResults is invalid. Reason: MaxResults must be an integer between 1 and 1000.",
            ))
        }
        _ => Ok(()),
    }
}

/// Checks a tag key.
pub(super) fn tag_key(key: &str) -> Result<(), SqsError> {
    if key.is_empty() {
        return Err(SqsError::invalid_parameter(
            "Tag keys must be between 1 and 128 characters in length.",
        ));
    }
    if key.chars().count() > TAG_KEY_LEN_MAX {
        return Err(SqsError::invalid_parameter(
            "Tag keys must be between 1 and 128 characters in length.",
        ));
    }
    if key
        .get(..4)
        .is_some_and(|head| head.eq_ignore_ascii_case("aws:"))
    {
        return Err(SqsError::invalid_parameter(
            "Tag keys cannot start with \"aws:\".",
        ));
    }
    check_tag_characters(key)
}

/// Checks a tag value.
pub(super) fn tag_value(value: &str) -> Result<(), SqsError> {
    if value.chars().count() > TAG_VALUE_LEN_MAX {
        return Err(SqsError::invalid_parameter(
            "Tag values must be between 0 and 256 characters in length.",
        ));
    }
    check_tag_characters(value)
}

/// Allows Unicode alphanumeric characters, spaces and `_.:/=+-@`. The message is not verified against AWS.
fn check_tag_characters(text: &str) -> Result<(), SqsError> {
    if text
        .chars()
        .all(|c| c.is_alphanumeric() || c == ' ' || "_.:/=+-@".contains(c))
    {
        return Ok(());
    }
    Err(SqsError::invalid_parameter(
        "Tag keys and values can only include letters, numbers, spaces and _.:/=+-@.",
    ))
}
