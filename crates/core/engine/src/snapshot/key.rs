//! Encodes the parts of a row's key, such that the bytes sort as the values do.

use std::sync::Arc;

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId, Timestamp};

use super::{RestoreError, Table};

/// Follows the section in the key of a list entry. No suffix of a single value starts with either marker.
pub(super) const LIST_MARKER: u8 = 0xff;
/// Like [`LIST_MARKER`], for a byte string whose length is not part of the value.
pub(super) const BYTES_MARKER: u8 = 0xfe;

/// The key of a section's only row.
pub(crate) const fn single(section: u8) -> (u8, u64) {
    (section, 0)
}

/// The key prefix of a section's entries.
pub(crate) const fn list(section: u8) -> [u8; 2] {
    [section, LIST_MARKER]
}

/// Like [`list`], for entries that are byte strings. A row shares the string instead of copying it.
pub(crate) const fn list_of_bytes(section: u8) -> [u8; 2] {
    [section, BYTES_MARKER]
}

/// A part of a row's key.
pub(crate) trait RowKey {
    /// Whether no encoded value is a prefix of another. Only then may further parts follow.
    const IS_PREFIX_FREE: bool = true;

    fn append_to(&self, key: &mut Vec<u8>);
}

macro_rules! fixed_size_keys {
    ($($kind:ty: $value:ident => $bytes:expr;)*) => {$(
        impl RowKey for $kind {
            fn append_to(&self, key: &mut Vec<u8>) {
                let $value = *self;
                key.extend_from_slice(&$bytes);
            }
        }
    )*};
}

fixed_size_keys! {
    (): _unit => [];
    u8: byte => [byte];
    u32: number => number.to_be_bytes();
    u64: number => number.to_be_bytes();
    Table: table => [table as u8];
    PartitionId: id => id.0.to_be_bytes();
    ResourceId: id => id.0.to_be_bytes();
    Timestamp: time => time.as_millis().to_be_bytes();
}

impl<const N: usize> RowKey for [u8; N] {
    fn append_to(&self, key: &mut Vec<u8>) {
        key.extend_from_slice(self);
    }
}

impl<A: RowKey, B: RowKey> RowKey for (A, B) {
    const IS_PREFIX_FREE: bool = B::IS_PREFIX_FREE;

    fn append_to(&self, key: &mut Vec<u8>) {
        self.0.append_to(key);
        self.1.append_to(key);
    }
}

/// Text ends with `00 00`, and its zero bytes are escaped as `00 FF`.
impl RowKey for str {
    fn append_to(&self, key: &mut Vec<u8>) {
        for part in self.split('\0') {
            key.extend_from_slice(part.as_bytes());
            key.extend_from_slice(&[0, 0xff]);
        }
        key.pop();
        key.push(0);
    }
}

impl RowKey for [u8] {
    const IS_PREFIX_FREE: bool = false;

    fn append_to(&self, key: &mut Vec<u8>) {
        key.extend_from_slice(self);
    }
}

macro_rules! pointer_keys {
    ($($pointer:ty => $target:ty;)*) => {$(
        impl RowKey for $pointer {
            const IS_PREFIX_FREE: bool = <$target>::IS_PREFIX_FREE;

            fn append_to(&self, key: &mut Vec<u8>) {
                <$target>::append_to(self, key);
            }
        }
    )*};
}

pointer_keys! {
    &str => str;
    Box<str> => str;
    Arc<str> => str;
    Box<[u8]> => [u8];
    Bytes => [u8];
}

/// The `N` bytes of a key that start at offset `at`.
pub(crate) fn key_field<const N: usize>(
    key: &[u8],
    at: usize,
    what: &'static str,
) -> Result<[u8; N], RestoreError> {
    key.get(at..at + N)
        .and_then(|s| s.try_into().ok())
        .ok_or(RestoreError::Row(what))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn encoded_text_sorts_like_text_and_is_prefix_free(a in "[\0a\u{ff}]{0,4}", b in "[\0a\u{ff}]{0,4}") {
            let [key_a, key_b] = [&a, &b].map(|text| {
                let mut key = Vec::new();
                text.as_str().append_to(&mut key);
                key
            });
            prop_assert_eq!(key_a.cmp(&key_b), a.cmp(&b));
            prop_assert_eq!(key_a.starts_with(&key_b), a == b);
        }
    }
}
