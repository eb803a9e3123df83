//! A regular expression of a model, as a predicate. A value matches as a whole.

use std::fmt;

/// A regular expression as the model writes it, and what decides whether a value matches.
pub struct Pattern {
    /// As a violation quotes it.
    pub text: &'static str,
    matches: fn(&str) -> bool,
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text)
    }
}

impl Pattern {
    /// A pattern, whose file is beside its service's.
    pub const fn new(text: &'static str, matches: fn(&str) -> bool) -> Self {
        Self { text, matches }
    }

    /// Whether the whole value matches.
    #[inline]
    pub fn matches(&self, value: &str) -> bool {
        (self.matches)(value)
    }
}
