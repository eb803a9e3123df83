//! Event pattern errors.

use levada_types::limits::{
    PATTERN_ALTERNATIVES_MAX, PATTERN_CHARS_MAX, PATTERN_KEYS_MAX, PATTERN_PATHS_BYTES_MAX,
};
use thiserror::Error;

use crate::filter::FilterError;

/// The reason that an event pattern is invalid.
///
/// Lambda returns only "Invalid filter pattern definition." to callers. These messages are for logs and diagnostics.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PatternError {
    /// The pattern is not valid JSON. The message includes the position.
    #[error("{0}")]
    Json(String),
    /// The pattern violates a rule of the language. The message names the rule and the position.
    #[error("{0}")]
    Rule(String),
    /// More characters than are allowed.
    #[error("The pattern is longer than {PATTERN_CHARS_MAX} characters")]
    TooLong,
    /// The compiled pattern would be far larger than its text.
    #[error(
        "The full paths of the pattern's fields exceed the limit of {PATTERN_PATHS_BYTES_MAX} bytes"
    )]
    PathsTooLong,
    /// Too many combinations.
    #[error(
        "The pattern is too complex: more than {PATTERN_ALTERNATIVES_MAX} combinations of $or, or \
         {PATTERN_KEYS_MAX} keys in one of them"
    )]
    TooComplex,
}

impl From<FilterError> for PatternError {
    fn from(error: FilterError) -> Self {
        match error {
            FilterError::Json(text) => Self::Json(text),
            FilterError::Rule(text) => Self::Rule(text),
            _ => Self::TooComplex,
        }
    }
}
