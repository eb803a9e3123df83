//! Why an event pattern is refused.

use levada_types::limits::{
    PATTERN_ALTERNATIVES_MAX, PATTERN_CHARS_MAX, PATTERN_KEYS_MAX, PATTERN_PATHS_BYTES_MAX,
};
use thiserror::Error;

use crate::filter::FilterError;

/// Why an event pattern is refused.
///
/// Lambda tells its callers no more than "Invalid filter pattern definition."; these words are for logs and people.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PatternError {
    /// It is not JSON. The text says where.
    #[error("{0}")]
    Json(String),
    /// It breaks a rule of the language. The text says which and where.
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
