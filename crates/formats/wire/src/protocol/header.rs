//! The text of HTTP header values.

use std::borrow::Cow;

/// Decodes UTF-8, or else Latin-1, which Node.js and Python send.
pub(crate) fn text(value: &[u8]) -> Cow<'_, str> {
    str::from_utf8(value).map_or_else(
        |_| value.iter().copied().map(char::from).collect(),
        Cow::Borrowed,
    )
}
