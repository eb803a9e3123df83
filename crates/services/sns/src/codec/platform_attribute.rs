//! What is said of attributes of applications of platforms and of their endpoints: otherwise than of a topic's, and the same
//! whichever action sets them.

use std::collections::BTreeMap;

use levada_wire::names::yes_or_no;

use super::SnsError;

/// Why what must have something in it is refused.
pub(super) const EMPTY: &str = "cannot be empty";

/// None of them has this name.
pub(super) fn unknown(name: &str) -> SnsError {
    SnsError::invalid_because("Attributes", format_args!("Invalid attribute name: {name}"))
}

/// Its value is not what it should be.
pub(super) fn invalid(name: &str, reason: impl std::fmt::Display) -> SnsError {
    let reason = format_args!("Invalid value for attribute: {name}: {reason}");
    SnsError::invalid_because("Attributes", reason)
}

/// The first that `check` refuses.
pub(super) fn check_all(
    attributes: &BTreeMap<String, String>,
    check: impl Fn(&str, &str) -> Result<(), SnsError>,
) -> Result<(), SnsError> {
    attributes
        .iter()
        .try_for_each(|(name, value)| check(name, value))
}

/// That it is a yes or a no. The reason is from memory.
pub(super) fn check_flag(name: &str, value: &str) -> Result<(), SnsError> {
    match yes_or_no(value) {
        Some(_) => Ok(()),
        None => Err(invalid(name, "must be either true or false")),
    }
}

/// The attributes as they are kept and answered: yes and no in small letters.
pub(super) fn normal(attributes: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut all = attributes.clone();
    if let Some(enabled) = all.get_mut("Enabled")
        && let Some(flag) = yes_or_no(enabled)
    {
        *enabled = flag.to_string();
    }
    all
}
