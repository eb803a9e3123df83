//! Errors of the parser, with Jackson's messages and its form of a position.

/// Characters of the text that an error quotes, as Jackson does.
const QUOTED_CHARS: usize = 500;
/// Stands in place of the text in an error about a text that is not JSON, as with AWS.
const LEFT_OUT: &str = "REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled)";

/// A text that is not JSON.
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

    /// The message for the caller: what is wrong, then where in the text.
    pub fn described(&self, text: &str) -> String {
        format!("{}\n at {}", self.message, placed(text, self.at))
    }
}

/// `[Source: REDACTED ...; line: 1, column: 10]`, for a text that is not JSON.
pub(super) fn placed(text: &str, at: usize) -> String {
    let (line, column) = line_and_column(text, at);
    format!("[Source: {LEFT_OUT}; line: {line}, column: {column}]")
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
    for (place, found) in text.char_indices() {
        if place >= at {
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
    fn a_long_text_is_quoted_in_part() {
        let told = located(&format!("[{}", " ".repeat(600)), 601);
        assert!(told.ends_with("\"[truncated 101 chars]; line: 1, column: 602]"));
    }
}
