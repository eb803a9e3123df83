//! Errors for invalid attributes. `CreateTopic` and `Subscribe`, which set several attributes, word them differently
//! from the actions that set one.

use std::borrow::Cow;

use levada_types::json;
use levada_wire::names::parse_bool;

use super::SnsError;

/// The reason why an attribute is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AttributeError {
    /// No attribute of this name can be set here.
    Unknown(String),
    /// The value is invalid.
    Invalid(Cow<'static, str>),
}

impl AttributeError {
    /// Creates an error with the message `NAME: REASON`.
    pub(super) fn new(name: &str, reason: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("{name}: {reason}").into())
    }

    /// The error for a value that is not in the allowed set.
    pub(super) fn not_one_of(name: &str, value: &str, allowed: &str) -> Self {
        Self::new(
            name,
            format_args!("Invalid value [{value}]. Must be {allowed}."),
        )
    }

    /// Converts to the error of an action that sets several attributes.
    pub(super) fn into_multi_attribute_error(self) -> SnsError {
        match self {
            Self::Unknown(name) => {
                SnsError::invalid_because("Attributes", format_args!("Unknown attribute {name}"))
            }
            Self::Invalid(reason) => SnsError::invalid_because("Attributes", reason),
        }
    }

    /// Converts to the error of an action that sets one attribute.
    pub(super) fn into_single_attribute_error(self) -> SnsError {
        match self {
            Self::Unknown(_) => SnsError::invalid_parameter("AttributeName"),
            Self::Invalid(reason) => SnsError::invalid_parameter(reason),
        }
    }
}

/// Parses `true` or `false`.
pub(super) fn flag(name: &str, value: &str) -> Result<bool, AttributeError> {
    parse_bool(value).ok_or_else(|| AttributeError::not_one_of(name, value, "true or false"))
}

/// Parses a JSON object.
pub(super) fn object(
    name: &str,
    value: &str,
) -> Result<serde_json::Map<String, serde_json::Value>, AttributeError> {
    match levada_wire::protocol::tree::from_slice(value.as_bytes()) {
        Ok(serde_json::Value::Object(map)) => Ok(map),
        // This message is specific to Levada.
        Ok(_) => Err(AttributeError::new(
            name,
            "failed to parse JSON. Expected an object.",
        )),
        Err(ours) => {
            // AWS returns its JSON parser's message. For input that only `serde_json` rejects, return that error
            // instead.
            let result = json::compact(value).map_err(|error| error.message_with_location(value));
            let why = result.err().unwrap_or_else(|| ours.to_string());
            let reason = format_args!("failed to parse JSON. {why}");
            Err(AttributeError::new(name, reason))
        }
    }
}
