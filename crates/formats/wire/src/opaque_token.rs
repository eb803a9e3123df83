//! Opaque tokens that a client sends back: shard iterators, page tokens, sequence numbers and receipt handles. Shell
//! scripts often leave JSON quotes (from `--query ShardIterator` in the AWS CLI), shell quotes or a newline around
//! them. AWS was recorded to accept a quoted iterator, and no token contains quotes or whitespace itself.

use std::ops::Deref;

use serde::de::Deserializer;

use crate::protocol::json;
use crate::protocol::member::Member;

/// Removes surrounding whitespace and quotes.
pub fn unquoted(printed: &str) -> &str {
    let mut text = printed.trim();
    while let Some(inner) = ['"', '\''].iter().find_map(|quote| {
        let rest = text.strip_prefix(*quote)?;
        rest.strip_suffix(*quote)
    }) {
        text = inner.trim();
    }
    text
}

/// A request member that is unquoted before its format is validated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpaqueToken(Box<str>);

impl From<&str> for OpaqueToken {
    fn from(printed: &str) -> Self {
        Self(unquoted(printed).into())
    }
}

impl Deref for OpaqueToken {
    type Target = str;
    fn deref(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for OpaqueToken {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl<'de> Member<'de> for Option<OpaqueToken> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Ok(json::opt_text(d)?.map(|text| text.as_str().into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surrounding_quotes_and_newlines_are_removed() {
        for printed in [
            "AAAB+/=",
            "\"AAAB+/=\"",
            "'AAAB+/='",
            "\"AAAB+/=\"\r\n",
            " '\"AAAB+/=\"' ",
        ] {
            assert_eq!(unquoted(printed), "AAAB+/=", "{printed:?}");
        }
        for (printed, text) in [("", ""), ("\"", "\""), ("\"\"", ""), ("\"a'", "\"a'")] {
            assert_eq!(unquoted(printed), text, "{printed:?}");
        }
    }
}
