//! The two languages that this parser reads: SNS's filter policies, and EventBridge's event patterns.
//!
//! AWS has one library for both. Event patterns have a few operators more, and other bounds.

use super::scalar::Numbers;

/// Which language a text is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Language {
    /// Filter policies.
    Policies,
    /// Event patterns.
    Patterns,
}

impl Language {
    pub(super) const fn numbers(self) -> Numbers {
        match self {
            Self::Policies => Numbers::OF_POLICIES,
            Self::Patterns => Numbers::OF_PATTERNS,
        }
    }

    /// What may stand behind `anything-but`. SNS was recorded to refuse the others, which the library accepts.
    pub(super) const fn excludable(self) -> &'static [&'static str] {
        match self {
            Self::Policies => &["prefix", "wildcard"],
            Self::Patterns => &["prefix", "suffix", "equals-ignore-case", "wildcard"],
        }
    }

    /// Whether an operator behind `anything-but` may have an array of texts.
    pub(super) fn excludes_lists(self, operator: &str) -> bool {
        self == Self::Patterns || operator == "wildcard"
    }
}
