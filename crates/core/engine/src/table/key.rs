//! Order-preserving encoding of row and index keys.
//!
//! ```text
//! row     hash of the hash key (8), length of the hash key (4), hash key, range key, 00 00
//! index   the index's keys in the same encoding, then the row's key
//! ```
//!
//! Rows with the same hash key are ordered by range key. Hash keys are ordered by their hashes, so that a scan segment
//! is one contiguous range. Zero bytes in a range key are escaped as `00 FF`, so that no range key is a prefix of
//! another. Numbers are encoded with `Number::sortable`.

use std::borrow::Cow;

use levada_types::{AttributeValue, Item};
use sha2::{Digest, Sha256};

use crate::proto::{KeyDefinition, KeySchema, KeyType};

/// The encoded key of a row, or of an index's entry.
pub(super) type Key = Box<[u8]>;

/// The bytes of a key attribute, if it has the type that the schema requires.
pub(super) fn attribute_bytes<'a>(
    attribute: &KeyDefinition,
    value: &'a AttributeValue,
) -> Option<Cow<'a, [u8]>> {
    match (attribute.r#type(), value) {
        (KeyType::String, AttributeValue::S(text)) => Some(text.as_bytes().into()),
        (KeyType::Bytes, AttributeValue::B(bytes)) => Some((&**bytes).into()),
        (KeyType::Number, AttributeValue::N(number)) => Some(number.sortable().into()),
        _ => None,
    }
}

/// The prefix of all rows with this hash key.
pub(super) fn prefix(schema: &KeySchema, hash: &AttributeValue) -> Option<Vec<u8>> {
    let bytes = attribute_bytes(schema.hash.as_ref()?, hash)?;
    let mut key = Vec::with_capacity(bytes.len() + 24);
    key.extend(&Sha256::digest(&bytes)[..8]);
    key.extend(u32::try_from(bytes.len()).ok()?.to_be_bytes());
    key.extend(&*bytes);
    Some(key)
}

/// The hash key within a row's key.
pub(super) fn hash_key(key: &[u8]) -> Option<&[u8]> {
    let (length, rest) = key.get(8..)?.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*length) as usize)
}

/// Appends a range key.
pub(super) fn push_range_key(key: &mut Vec<u8>, range: &[u8]) {
    push_range_key_prefix(key, range);
    key.extend([0, 0]);
}

/// Appends range key bytes without the terminator, which gives the prefix of every range key that starts with them.
pub(super) fn push_range_key_prefix(key: &mut Vec<u8>, range: &[u8]) {
    for byte in range {
        key.push(*byte);
        if *byte == 0 {
            key.push(0xff);
        }
    }
}

/// The key of an item; `None` if a key attribute is missing or has the wrong type.
pub(super) fn encode_key(schema: &KeySchema, item: &Item) -> Option<Vec<u8>> {
    let hash = schema.hash.as_ref()?;
    let mut key = prefix(schema, item.get(&hash.name)?)?;
    if let Some(range) = &schema.range {
        push_range_key(&mut key, &attribute_bytes(range, item.get(&range.name)?)?);
    }
    Some(key)
}

/// The key attributes of a schema.
pub(super) fn key_attributes(schema: &KeySchema) -> impl Iterator<Item = &KeyDefinition> {
    schema.hash.iter().chain(&schema.range)
}

/// The attributes of an item that are key attributes in any of the schemas.
pub(super) fn attributes<'a>(
    item: &Item,
    schemas: impl IntoIterator<Item = &'a KeySchema>,
) -> Item {
    let keys = schemas.into_iter().flat_map(key_attributes);
    let found = keys.filter_map(|attribute| item.get_key_value(&attribute.name));
    found
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// The lowest key above all those with this prefix; `None` if there is none.
pub(super) fn prefix_upper_bound(mut bytes: Vec<u8>) -> Option<Vec<u8>> {
    while let Some(last) = bytes.pop() {
        if last < u8::MAX {
            bytes.push(last + 1);
            return Some(bytes);
        }
    }
    None
}

/// The half-open key range of a scan segment. An end of `None` is unbounded.
pub(super) fn segment(segment: u32, segments: u32) -> (Vec<u8>, Option<Vec<u8>>) {
    let at = |n: u32| {
        let at = (u128::from(n) << 64) / u128::from(segments.max(1));
        u64::try_from(at).ok().map(|at| at.to_be_bytes().to_vec())
    };
    let behind = vec![u8::MAX; 9];
    (at(segment).unwrap_or(behind), at(segment.saturating_add(1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(range: KeyType) -> KeySchema {
        let attribute = |name: &str, r#type: KeyType| KeyDefinition {
            name: name.into(),
            r#type: r#type as i32,
        };
        KeySchema {
            hash: Some(attribute("h", KeyType::String)),
            range: Some(attribute("r", range)),
        }
    }

    fn item(hash: &str, range: AttributeValue) -> Item {
        let hash = AttributeValue::S(hash.into());
        [("h".into(), hash), ("r".into(), range)].into()
    }

    #[test]
    fn rows_of_one_hash_key_are_in_the_order_of_the_range_key() {
        let key = |range: &str| {
            let range = AttributeValue::S(range.into());
            encode_key(&schema(KeyType::String), &item("h", range)).unwrap()
        };
        let rising = ["", "\0", "\0\0", "\0a", "a", "a\0", "aa", "ab", "b"];
        for pair in rising.windows(2) {
            assert!(key(pair[0]) < key(pair[1]), "{pair:?}");
        }
        let prefix = prefix(&schema(KeyType::String), &AttributeValue::S("h".into())).unwrap();
        assert!(rising.iter().all(|range| key(range).starts_with(&prefix)));
    }

    #[test]
    fn item_with_missing_or_mistyped_key_attribute_has_no_key() {
        let text = AttributeValue::S("1".into());
        assert!(encode_key(&schema(KeyType::Number), &item("h", text)).is_none());
        assert!(encode_key(&schema(KeyType::Number), &Item::new()).is_none());
    }

    #[test]
    fn segments_cover_the_key_space_without_gaps() {
        for segments in [1, 2, 3, 7, 32] {
            let mut begins = vec![0; 8];
            for n in 0..segments {
                let (from, to) = segment(n, segments);
                assert_eq!(from, begins);
                match to {
                    Some(to) => begins = to,
                    None => assert_eq!(n, segments - 1),
                }
            }
        }
    }

    #[test]
    fn successor_is_greater_than_all_keys_with_the_prefix() {
        assert_eq!(prefix_upper_bound(vec![1, 2]), Some(vec![1, 3]));
        assert_eq!(prefix_upper_bound(vec![1, 0xff]), Some(vec![2]));
        assert_eq!(prefix_upper_bound(vec![0xff]), None);
    }
}
