//! Errors and warnings that refer to a line of a CSV file.

use std::fmt;

#[derive(Debug)]
pub(crate) struct Diagnostic {
    /// Counted from 1.
    pub(crate) line: usize,
    pub(crate) message: String,
    /// The file may be valid, but exceeds a limit.
    pub(crate) is_limit: bool,
}

impl Diagnostic {
    pub(super) fn new(line: usize, message: impl Into<String>) -> Self {
        Self {
            line,
            message: message.into(),
            is_limit: false,
        }
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.line, self.message)
    }
}
