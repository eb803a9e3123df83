//! The two languages that this parser reads: SNS's filter policies, and EventBridge's event patterns.
//!
//! AWS uses one library for both. Event patterns have a few more operators and different limits.

use super::scalar::NumberFormat;

/// Which language a text is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    /// Filter policies.
    Policies,
    /// Event patterns.
    Patterns,
}

impl Language {
    pub(super) const fn numbers(self) -> NumberFormat {
        match self {
            Self::Policies => NumberFormat::FILTER_POLICY,
            Self::Patterns => NumberFormat::EVENT_PATTERN,
        }
    }

    /// The operators that are allowed inside `anything-but`. SNS was recorded to reject the others, which the library
    /// accepts.
    pub(super) const fn excludable(self) -> &'static [&'static str] {
        match self {
            Self::Policies => &["prefix", "wildcard"],
            Self::Patterns => &["prefix", "suffix", "equals-ignore-case", "wildcard"],
        }
    }

    /// Whether an operator inside `anything-but` accepts an array of strings.
    pub(super) fn excludes_lists(self, operator: &str) -> bool {
        self == Self::Patterns || operator == "wildcard"
    }
}
