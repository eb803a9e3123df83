//! The results of testing an event against patterns.

use serde::{Deserialize, Serialize};

/// `rules/try` and `functions/try`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PatternTest {
    pub results: Vec<PatternResult>,
}

/// The result for one rule or event source mapping.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PatternResult {
    /// The rule's name, the ARN of the mapping's source, or [`Self::DRAFT`].
    pub name: String,
    pub matches: bool,
    /// Why it does not match.
    pub reason: Option<String>,
}

impl PatternResult {
    /// The name of the pattern in the request.
    pub const DRAFT: &str = "draft pattern";

    pub fn new(name: &str, mismatch: Option<impl ToString>) -> Self {
        Self {
            name: name.to_owned(),
            matches: mismatch.is_none(),
            reason: mismatch.map(|reason| reason.to_string()),
        }
    }
}
