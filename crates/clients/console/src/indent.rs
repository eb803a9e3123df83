//! JSON with a line for each member, and otherwise as it was sent: numbers keep their digits, and members their order.

use serde::de::IgnoredAny;

/// The same document with line breaks and indentation; none, if it is no object and no array.
pub(crate) fn indented(text: &str) -> Option<String> {
    let text = text.trim();
    let is_document =
        text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok();
    is_document.then(|| indent(text))
}

/// The text is known to be JSON.
fn indent(text: &str) -> String {
    let mut out = String::with_capacity(text.len() * 5 / 4);
    let mut depth = 0;
    let mut is_string = false;
    let mut is_escaped = false;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if is_string {
            out.push(c);
            is_string = is_escaped || c != '"';
            is_escaped = !is_escaped && c == '\\';
            continue;
        }
        match c {
            ' ' | '\t' | '\n' | '\r' => {}
            '{' | '[' => {
                out.push(c);
                while chars.next_if(|next| next.is_ascii_whitespace()).is_some() {}
                if let Some(end) = chars.next_if(|next| matches!(next, '}' | ']')) {
                    out.push(end);
                } else {
                    depth += 1;
                    new_line(&mut out, depth);
                }
            }
            '}' | ']' => {
                depth -= 1;
                new_line(&mut out, depth);
                out.push(c);
            }
            ',' => {
                out.push(c);
                new_line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            _ => {
                out.push(c);
                is_string = c == '"';
            }
        }
    }
    out
}

/// Levels that are indented: a document of a stranger may have a hundred thousand.
const DEPTH_MAX: usize = 40;

fn new_line(out: &mut String, depth: usize) {
    out.push('\n');
    for _ in 0..depth.min(DEPTH_MAX) {
        out.push_str("  ");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blanks_are_changed() {
        let text = r#"{"b":12.50,"a":[1e400,{ }, [] ],"s":"a \\\" {,: \\\\","n":123456789012345678901234567890}"#;
        let expected = r#"{
  "b": 12.50,
  "a": [
    1e400,
    {},
    []
  ],
  "s": "a \\\" {,: \\\\",
  "n": 123456789012345678901234567890
}"#;
        assert_eq!(indented(text).unwrap(), expected);
        assert_eq!(indented("12"), None);
        assert_eq!(indented("{not json"), None);
    }
}
