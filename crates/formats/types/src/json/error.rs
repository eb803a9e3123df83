//! Parse errors, with Jackson's messages and position format.

/// Maximum number of source characters that an error quotes, as in Jackson.
const QUOTED_CHARS: usize = 500;
/// Replaces the source text in a syntax error, as on AWS.
const REDACTED_SOURCE: &str = "REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled)";

/// A JSON syntax error.
#[derive(Clone, Debug, PartialEq)]
pub struct JsonError {
    message: String,
    /// Byte offset of the error, or of the end of the wrong token.
    at: usize,
}

impl JsonError {
    pub(super) fn new(message: String, at: usize) -> Self {
        Self { message, at }
    }

    /// Formats the error message, followed by the location in `text`.
    pub fn message_with_location(&self, text: &str) -> String {
        format!("{}\n at {}", self.message, redacted_location(text, self.at))
    }
}

/// `[Source: REDACTED ...; line: 1, column: 10]`, for a text that is not JSON.
pub(super) fn redacted_location(text: &str, at: usize) -> String {
    let (line, column) = line_and_column(text, at);
    format!("[Source: {REDACTED_SOURCE}; line: {line}, column: {column}]")
}

/// `[Source: (String)"..."; line: 1, column: 10]`, for a text that is JSON but not a valid policy.
pub fn located(text: &str, at: usize) -> String {
    let (line, column) = line_and_column(text, at);
    let length = text.chars().count();
    let mut quoted: String = text.chars().take(QUOTED_CHARS).collect();
    quoted.insert(0, '"');
    quoted.push('"');
    if length > QUOTED_CHARS {
        quoted.push_str(&format!("[truncated {} chars]", length - QUOTED_CHARS));
    }
    format!("[Source: (String){quoted}; line: {line}, column: {column}]")
}

/// Lines and columns count from 1, columns in UTF-16 units as Java does.
fn line_and_column(text: &str, at: usize) -> (usize, usize) {
    let mut line = 1;
    let mut column = 1;
    let mut after_return = false;
    for (offset, found) in text.char_indices() {
        if offset >= at {
            break;
        }
        match found {
            '\n' if after_return => {}
            '\n' | '\r' => {
                line += 1;
                column = 1;
            }
            _ => column += found.len_utf16(),
        }
        after_return = found == '\r';
    }
    (line, column)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_source_text_is_truncated_in_errors() {
        let actual = located(&format!("[{}", " ".repeat(600)), 601);
        assert!(actual.ends_with("\"[truncated 101 chars]; line: 1, column: 602]"));
    }
}
