//! Texts that mean nothing to a client and that it gives back as they are: shard iterators, page tokens, sequence numbers,
//! receipt handles. Between the two stands a shell, which prints them as it prints any text: in the quotes of JSON
//! (`--query ShardIterator` of the AWS CLI), in those of its own, with the end of the line. AWS takes an iterator in quotes,
//! as was recorded, and none of these texts holds a quote or white space itself.

use std::ops::Deref;

use serde::de::Deserializer;

use crate::protocol::json;
use crate::protocol::member::Member;

/// The text without the white space and the quotes around it.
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

/// Such a text as a member of a request whose form is looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Printed(Box<str>);

impl From<&str> for Printed {
    fn from(printed: &str) -> Self {
        Self(unquoted(printed).into())
    }
}

impl Deref for Printed {
    type Target = str;
    fn deref(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for Printed {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl<'de> Member<'de> for Option<Printed> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Ok(json::opt_text(d)?.map(|text| text.as_str().into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_ends_of_lines_are_the_shells() {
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
