//! JSON without whitespace between its tokens.
//!
//! AWS parses a policy, serializes it again and compiles that text, so the columns in its errors refer to this form.

use super::{JsonError, Reader, Token};

/// Removes the whitespace between tokens. Fails if the text is not valid JSON.
pub fn compact(text: &str) -> Result<String, JsonError> {
    let mut reader = Reader::new(text);
    let mut out = String::with_capacity(text.len());
    // Whether the next entry needs a comma before it.
    let mut comma = false;
    loop {
        let token = reader.next()?;
        if comma && !matches!(token, Token::ObjectEnd | Token::ArrayEnd | Token::End) {
            out.push(',');
        }
        comma = true;
        match &token {
            Token::End => return Ok(out),
            Token::Field(name) => {
                write_string(&mut out, name);
                out.push(':');
                comma = false;
            }
            Token::Text(text) => write_string(&mut out, text),
            Token::ObjectStart | Token::ArrayStart => {
                out.push_str(token.text());
                comma = false;
            }
            other => out.push_str(other.text()),
        }
    }
}

/// Writes a quoted string, escaping only the characters that require it.
fn write_string(out: &mut String, text: &str) {
    out.push('"');
    for found in text.chars() {
        match found {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\0'..='\u{1f}' => out.push_str(&format!("\\u{:04X}", u32::from(found))),
            _ => out.push(found),
        }
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compact_removes_whitespace_outside_strings() {
        let text =
            " { \"a b\" : [ 1.50 , \"x\\u0041\\n\\\"\" , { } , [ ] , null ] , \"c\" : true } ";
        let expected = r#"{"a b":[1.50,"xA\n\"",{},[],null],"c":true}"#;
        assert_eq!(compact(text).as_deref(), Ok(expected));
        assert_eq!(compact(expected).as_deref(), Ok(expected));
    }

    /// Messages and positions match Jackson's. The first two were recorded from AWS.
    #[test]
    fn error_messages_match_jackson() {
        let source =
            "[Source: REDACTED (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line:";
        let a_name = "was expecting double-quote to start field name";
        let values = "(JSON String, Number, Array, Object or token 'null', 'true' or 'false')";
        let unclosed =
            format!("expected close marker for Object (start marker at {source} 1, column: 1])");
        for (text, message, location) in [
            (
                "{invalidjson}",
                format!("Unexpected character ('i' (code 105)): {a_name}"),
                "1, column: 2]",
            ),
            (
                "invalid",
                format!("Unrecognized token 'invalid': was expecting {values}"),
                "1, column: 8]",
            ),
            (
                "{",
                format!("Unexpected end-of-input: {unclosed}"),
                "1, column: 2]",
            ),
            (
                "{\"a\":\n [yes]}",
                format!("Unrecognized token 'yes': was expecting {values}"),
                "2, column: 6]",
            ),
            (
                "{'a': 1}",
                format!("Unexpected character (''' (code 39)): {a_name}"),
                "1, column: 2]",
            ),
        ] {
            let actual = compact(text).map_err(|error| error.message_with_location(text));
            assert_eq!(actual, Err(format!("{message}\n at {source} {location}")));
        }
        for text in [
            "",
            " ",
            "[1",
            "[1}",
            "[1 2]",
            "[01]",
            "[1.]",
            "[-]",
            "[1e]",
            "\"",
            "\"\\",
            "\"\\x\"",
            "\"\\u12\"",
            "{\"a\"}",
            "{\"a\":}",
            "{\"a\":1,}",
            "[1,]",
            "nul",
            "1 2",
            "\"\u{1}\"",
            "{\"a\" \"b\"}",
            "[\u{e9}]",
            "+1",
        ] {
            assert!(compact(text).is_err(), "{text}");
        }
    }

    #[test]
    fn unpaired_surrogate_becomes_replacement_character() {
        assert_eq!(compact(r#""\ud83d\ude00""#).as_deref(), Ok("\"😀\""));
        assert_eq!(
            compact(r#""\ud83dx\udc00""#).as_deref(),
            Ok("\"\u{fffd}x\u{fffd}\"")
        );
        assert_eq!(compact(r#""\ud83d\u0041""#).as_deref(), Ok("\"\u{fffd}A\""));
    }

    #[test]
    fn excessive_depth_is_rejected() {
        let deep = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        assert!(compact(&deep(1_000)).is_ok());
        assert!(compact(&deep(1_001)).is_err());
        assert!(compact(&"[{\"a\":".repeat(100_000)).is_err());
    }
}
