//! Validates the attributes of platform applications and endpoints. The errors differ from those of topic attributes,
//! and are the same for every action.

use std::collections::BTreeMap;

use levada_wire::names::parse_bool;

use super::SnsError;

/// The error reason for an empty required value.
pub(super) const EMPTY: &str = "cannot be empty";

/// The error for an unknown attribute name.
pub(super) fn unknown(name: &str) -> SnsError {
    SnsError::invalid_because("Attributes", format_args!("Invalid attribute name: {name}"))
}

/// The error for an invalid value.
pub(super) fn invalid(name: &str, reason: impl std::fmt::Display) -> SnsError {
    let reason = format_args!("Invalid value for attribute: {name}: {reason}");
    SnsError::invalid_because("Attributes", reason)
}

/// Checks each attribute, and returns the first error.
pub(super) fn check_all(
    attributes: &BTreeMap<String, String>,
    check: impl Fn(&str, &str) -> Result<(), SnsError>,
) -> Result<(), SnsError> {
    attributes
        .iter()
        .try_for_each(|(name, value)| check(name, value))
}

/// Checks for a boolean value. The error reason is not verified against AWS.
pub(super) fn check_flag(name: &str, value: &str) -> Result<(), SnsError> {
    match parse_bool(value) {
        Some(_) => Ok(()),
        None => Err(invalid(name, "must be either true or false")),
    }
}

/// Returns the attributes as they are stored and returned, with booleans in lower case.
pub(super) fn normalize(attributes: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut all = attributes.clone();
    if let Some(enabled) = all.get_mut("Enabled")
        && let Some(flag) = parse_bool(enabled)
    {
        *enabled = flag.to_string();
    }
    all
}
