//! Parses untrusted JSON within limits, and keeps numbers as the text that was sent.

use std::borrow::Cow;

use hifijson::SliceLexer;
use hifijson::token::Lex as _;
use hifijson::value::{Value, parse_bounded};

/// Maximum nesting depth of arrays and objects. Parsers use a stack frame for each level.
pub(crate) const DEPTH_MAX: usize = 128;
/// Maximum number of JSON values in one input, which bounds the memory of the parsed tree. A record of 1 MiB cannot
/// exceed it.
const VALUES_MAX: usize = 600_000;

/// A JSON value that borrows from its input.
pub(crate) type Json<'a> = Value<&'a str, Cow<'a, str>>;

/// The properties of an input that determine its parsing cost.
#[derive(Default)]
pub(crate) struct Size {
    pub(crate) values: usize,
    /// The largest number of consecutive digits outside strings.
    pub(crate) digits: usize,
}

/// Checks the depth and value limits without allocating. The result is reliable only for input that a strict JSON
/// parser also accepts.
pub(crate) fn measure(data: &[u8]) -> Result<Size, String> {
    let mut size = Size::default();
    let (mut depth, mut digits) = (0_usize, 0);
    let (mut in_string, mut is_escaped) = (false, false);
    for byte in data {
        digits = if !in_string && byte.is_ascii_digit() {
            digits + 1
        } else {
            0
        };
        size.digits = size.digits.max(digits);
        match byte {
            _ if is_escaped => is_escaped = false,
            b'"' => in_string = !in_string,
            _ if in_string => is_escaped = *byte == b'\\',
            b'[' | b'{' if depth == DEPTH_MAX => {
                return Err(format!("The record has more than {DEPTH_MAX} levels"));
            }
            b'[' | b'{' => {
                depth += 1;
                size.values += 1;
            }
            b']' | b'}' => depth = depth.saturating_sub(1),
            b',' => size.values += 1,
            _ => {}
        }
    }
    if size.values > VALUES_MAX {
        return Err(format!("The record has more than {VALUES_MAX} values"));
    }
    Ok(size)
}

/// Parses concatenated documents one at a time. The caller must stop at the first error.
pub(crate) fn documents(
    data: &[u8],
) -> Result<impl Iterator<Item = Result<Json<'_>, String>>, String> {
    measure(data)?;
    let mut lexer = SliceLexer::new(data);
    Ok(std::iter::from_fn(move || {
        let document = parse_bounded(DEPTH_MAX + 1, lexer.ws_peek()?, &mut lexer);
        Some(document.map_err(|error| format!("The record is not JSON: {error}")))
    }))
}

/// The last member of an object with this name.
pub(crate) fn member<'v, 'a>(object: &'v Json<'a>, name: &str) -> Option<&'v Json<'a>> {
    let Json::Object(members) = object else {
        return None;
    };
    members
        .iter()
        .rfind(|(key, _)| key == name)
        .map(|(_, value)| value)
}

/// The content of a string, or the JSON text of any other value.
pub(crate) fn text<'v>(value: &'v Json<'_>) -> Cow<'v, str> {
    match value {
        Json::String(text) => Cow::Borrowed(text),
        Json::Number((text, _)) => Cow::Borrowed(text),
        other => {
            // hifijson leaves U+0014 to U+001F unescaped, which is invalid JSON.
            let mut text = String::new();
            for character in other.to_string().chars() {
                match character {
                    '\0'..' ' => text += &format!("\\u{:04x}", u32::from(character)),
                    _ => text.push(character),
                }
            }
            Cow::Owned(text)
        }
    }
}
