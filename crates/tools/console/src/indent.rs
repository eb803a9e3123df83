//! Indents JSON without otherwise changing it: numbers retain their digits, and members their order.

use serde::de::IgnoredAny;

/// Indentation can multiply the size of a deeply nested document by 40.
const INDENTED_BYTES_MAX: usize = 4 << 20;

/// Whether a text is a JSON object or array.
pub(crate) fn is_json(text: &str) -> bool {
    let text = text.trim();
    text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Indents a document. Returns `None` if it is not an object or array, or would become too large.
pub(crate) fn indented(text: &str) -> Option<String> {
    let (out, rest) = is_json(text).then(|| indent(text.trim(), INDENTED_BYTES_MAX))?;
    rest.is_empty().then_some(out)
}

/// Indents valid JSON until the output reaches `bytes_max`. Also returns the text that remains.
pub(crate) fn indent(text: &str, bytes_max: usize) -> (String, &str) {
    let mut out = String::with_capacity(bytes_max.min(text.len() * 5 / 4));
    let mut depth = 0;
    let mut is_string = false;
    let mut is_escaped = false;
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        if out.len() >= bytes_max {
            return (out, &text[at..]);
        }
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
                while chars
                    .next_if(|(_, next)| next.is_ascii_whitespace())
                    .is_some()
                {}
                if let Some((_, end)) = chars.next_if(|(_, next)| matches!(next, '}' | ']')) {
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
    (out, "")
}

/// Maximum indentation depth. An untrusted document may have 100,000 levels.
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
    fn only_whitespace_is_changed() {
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
