//! Parses JSON into a tree of values within a memory limit.
//!
//! A tree can take over a hundred times the memory of its text: each nonempty object allocates a B-tree node.

use serde::de::{Deserialize, Error as _};

/// Estimated memory of one tree, besides its strings: about 45,000 objects or 500,000 scalars.
pub const TREE_BYTES_MAX: usize = 32 << 20;
/// The first node of a `BTreeMap` with string keys.
pub const MAP_BYTES: usize = 640;
/// One element of a collection, including spare capacity.
pub const ELEMENT_BYTES: usize = 64;

/// What a JSON text contains outside its strings. The text need not be valid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    objects: usize,
    /// Objects that contain another object.
    parents: usize,
    elements: usize,
}

impl Counts {
    pub(crate) fn scan(mut text: &[u8]) -> Self {
        let mut counts = Self::default();
        let mut is_childless = false;
        while let Some((byte, rest)) = text.split_first() {
            text = rest;
            match byte {
                b'"' => text = skip_string(text),
                b'{' => {
                    counts.objects += 1;
                    counts.parents += usize::from(is_childless);
                    is_childless = true;
                }
                b'}' => is_childless = false,
                // A vector starts with spare capacity.
                b'[' => counts.elements += 2,
                b',' => counts.elements += 1,
                _ => {}
            }
        }
        counts
    }

    /// Estimated memory as a `serde_json::Value`.
    pub(crate) const fn tree_bytes(self) -> usize {
        self.objects * MAP_BYTES + self.elements * ELEMENT_BYTES
    }

    /// Estimated memory as DynamoDB values, where `{"S": ""}` is not a map and `{"M": {...}}` is only one.
    pub(crate) const fn attribute_bytes(self) -> usize {
        self.parents * MAP_BYTES / 2 + self.elements * ELEMENT_BYTES
    }
}

/// The text after the string whose opening quote was just read.
fn skip_string(mut text: &[u8]) -> &[u8] {
    while let Some(at) = memchr::memchr2(b'"', b'\\', text) {
        if text[at] == b'"' {
            return &text[at + 1..];
        }
        text = text.get(at + 2..).unwrap_or_default();
    }
    &[]
}

/// Like `serde_json::from_slice`, for a type that keeps every value of the document.
///
/// # Errors
/// The text is not valid, or its tree would exceed [`TREE_BYTES_MAX`].
pub fn from_slice<'a, T: Deserialize<'a>>(text: &'a [u8]) -> serde_json::Result<T> {
    if Counts::scan(text).tree_bytes() > TREE_BYTES_MAX {
        return Err(serde_json::Error::custom(
            "the document has too many objects and values",
        ));
    }
    serde_json::from_slice(text)
}

/// Whether two texts are the same JSON object, apart from whitespace, escapes and the order of members.
pub fn is_same_object(a: &str, b: &str) -> bool {
    let parse = |text: &str| from_slice::<serde_json::Value>(text.as_bytes()).ok();
    parse(a).is_some_and(|a| a.is_object() && Some(a) == parse(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_and_their_escapes_are_skipped() {
        let counts = Counts::scan(br#"{"a\"{[,": {"\\": [1, {}]}, "b": {}} "\"#);
        assert_eq!((counts.objects, counts.parents, counts.elements), (4, 2, 4));
    }
}
