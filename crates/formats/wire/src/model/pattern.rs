//! A model's regular expression, implemented as a predicate on the whole value.

use std::fmt;

/// A model's regular expression and the function that implements it.
pub struct Pattern {
    /// The expression, as quoted in a violation.
    pub text: &'static str,
    matches: fn(&str) -> bool,
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text)
    }
}

impl Pattern {
    /// Creates a pattern. Each service defines its own.
    pub const fn new(text: &'static str, matches: fn(&str) -> bool) -> Self {
        Self { text, matches }
    }

    /// Whether the whole value matches.
    #[inline]
    pub fn matches(&self, value: &str) -> bool {
        (self.matches)(value)
    }
}
