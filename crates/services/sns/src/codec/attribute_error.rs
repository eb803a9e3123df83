//! What is said of an attribute that is not what it should be. `CreateTopic` and `Subscribe`, which set several,
//! say it otherwise than the actions that set one.

use std::borrow::Cow;

use levada_types::json;
use levada_wire::names::yes_or_no;

use super::SnsError;

/// Why an attribute is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum AttributeError {
    /// No attribute of this name can be set here.
    Unknown(String),
    /// Its value is not what it should be.
    Invalid(Cow<'static, str>),
}

impl AttributeError {
    /// `NAME: REASON`
    pub(super) fn new(name: &str, reason: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("{name}: {reason}").into())
    }

    /// A value that is none of a few.
    pub(super) fn not_one_of(name: &str, value: &str, allowed: &str) -> Self {
        Self::new(
            name,
            format_args!("Invalid value [{value}]. Must be {allowed}."),
        )
    }

    /// As an action says it that sets several attributes.
    pub(super) fn among_several(self) -> SnsError {
        match self {
            Self::Unknown(name) => {
                SnsError::invalid_because("Attributes", format_args!("Unknown attribute {name}"))
            }
            Self::Invalid(reason) => SnsError::invalid_because("Attributes", reason),
        }
    }

    /// As an action says it that sets one.
    pub(super) fn alone(self) -> SnsError {
        match self {
            Self::Unknown(_) => SnsError::invalid_parameter("AttributeName"),
            Self::Invalid(reason) => SnsError::invalid_parameter(reason),
        }
    }
}

/// `true` or `false`.
pub(super) fn flag(name: &str, value: &str) -> Result<bool, AttributeError> {
    yes_or_no(value).ok_or_else(|| AttributeError::not_one_of(name, value, "true or false"))
}

/// JSON that must be an object.
pub(super) fn object(
    name: &str,
    value: &str,
) -> Result<serde_json::Map<String, serde_json::Value>, AttributeError> {
    match levada_wire::protocol::tree::from_slice(value.as_bytes()) {
        Ok(serde_json::Value::Object(map)) => Ok(map),
        // The words are ours.
        Ok(_) => Err(AttributeError::new(
            name,
            "failed to parse JSON. Expected an object.",
        )),
        Err(ours) => {
            // AWS hands on its parser's words. What that one reads and ours does not is said in ours.
            let told = json::compact(value).map_err(|error| error.described(value));
            let why = told.err().unwrap_or_else(|| ours.to_string());
            let reason = format_args!("failed to parse JSON. {why}");
            Err(AttributeError::new(name, reason))
        }
    }
}
