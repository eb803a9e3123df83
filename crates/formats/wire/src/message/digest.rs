//! The MD5 digests in SQS responses, which let clients verify that a message arrived intact.
//!
//! The digest of attributes follows AWS's documentation. For each attribute in name order, it hashes the name, the data
//! type, one byte (1 for a string, 2 for binary) and the value. Name, type and value each have a four-byte big-endian
//! length prefix.

mod simd;

use std::fmt;

use md5::{Digest, Md5 as Hasher};
use serde::{Serialize, Serializer};

use self::simd::SIMD_WIDTH;
use super::{MessageAttributeMap, StoredAttribute};
use crate::protocol::xml::Plain;

/// An MD5 digest. It is formatted as 32 lowercase hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Md5(pub [u8; 16]);

impl Md5 {
    /// Computes the digest of `bytes`.
    pub fn compute(bytes: &[u8]) -> Self {
        Self(Hasher::digest(bytes).into())
    }

    /// Computes the digest of each input, in order. This is faster than hashing them one at a time.
    pub fn compute_all(texts: &[&[u8]]) -> Vec<Self> {
        let mut digests = Vec::with_capacity(texts.len());
        for texts in texts.chunks(SIMD_WIDTH) {
            if simd::is_faster(texts) {
                let filled = std::array::from_fn(|slot| texts.get(slot).copied().unwrap_or(&[]));
                digests.extend(simd::digests(filled).map(Self).iter().take(texts.len()));
            } else {
                digests.extend(texts.iter().map(|text| Self::compute(text)));
            }
        }
        digests
    }

    /// Reads a stored digest. Returns `None` unless it has 16 bytes.
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// The digest as lowercase hexadecimal digits.
    pub fn digits(self) -> [u8; 32] {
        let mut digits = [0; 32];
        levada_types::write_hex(&self.0, &mut digits);
        digits
    }

    fn with_hex<R>(self, f: impl FnOnce(&str) -> R) -> R {
        f(std::str::from_utf8(&self.digits()).unwrap_or_default())
    }
}

impl fmt::Display for Md5 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_hex(|hex| f.write_str(hex))
    }
}

impl Plain for Md5 {
    const IS_TEXT: bool = true;
}

impl fmt::Debug for Md5 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Md5 {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        self.with_hex(|hex| s.serialize_str(hex))
    }
}

/// The digest of a request's attributes, or `None` if there are none.
pub fn of_attribute_map(attributes: &MessageAttributeMap) -> Option<Md5> {
    of_sorted(attributes.iter().map(|(name, value)| {
        (
            name.as_bytes(),
            value.data_type.as_bytes(),
            value.is_binary(),
            value.value_bytes(),
        )
    }))
}

/// The digest of stored attributes, which are sorted by name, or `None` if there are none.
pub fn of_stored_attributes<'a>(
    attributes: impl Iterator<Item = &'a StoredAttribute>,
) -> Option<Md5> {
    of_sorted(attributes.map(|a| (&*a.name, &*a.data_type, a.is_binary, &*a.value)))
}

fn of_sorted<'a>(
    attributes: impl Iterator<Item = (&'a [u8], &'a [u8], bool, &'a [u8])>,
) -> Option<Md5> {
    let mut hasher = Hasher::new();
    let mut any = false;
    let part = |hasher: &mut Hasher, bytes: &[u8]| {
        // No field is longer than a request, which is far below 4 GiB.
        hasher.update((bytes.len() as u32).to_be_bytes());
        hasher.update(bytes);
    };
    for (name, data_type, is_binary, value) in attributes {
        any = true;
        part(&mut hasher, name);
        part(&mut hasher, data_type);
        hasher.update([if is_binary { 2 } else { 1 }]);
        part(&mut hasher, value);
    }
    any.then(|| Md5(hasher.finalize().into()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::MessageAttributeValue;
    use super::*;

    proptest! {
        #[test]
        fn batched_digests_equal_individual_digests(
            texts in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 0..2 * SIMD_WIDTH + 2),
        ) {
            let texts: Vec<&[u8]> = texts.iter().map(Vec::as_slice).collect();
            let alone: Vec<Md5> = texts.iter().map(|text| Md5::compute(text)).collect();
            prop_assert_eq!(Md5::compute_all(&texts), alone);
        }
    }

    fn map(attributes: &[(&str, &str, &[u8])]) -> MessageAttributeMap {
        let value = |data_type: &str, value: &[u8]| {
            let mut attribute = MessageAttributeValue {
                data_type: data_type.to_owned(),
                ..MessageAttributeValue::default()
            };
            if attribute.is_binary() {
                attribute.binary_value = Some(value.to_vec().into());
            } else {
                attribute.string_value = Some(String::from_utf8(value.to_vec()).unwrap());
            }
            attribute
        };
        attributes
            .iter()
            .map(|(name, data_type, bytes)| ((*name).to_owned(), value(data_type, bytes)))
            .collect()
    }

    /// The expected digests were returned by AWS and recorded in public test suites.
    #[test]
    fn digests_match_values_recorded_from_aws() {
        assert_eq!(
            Md5::compute(b"msg").to_string(),
            "6e2baaf3b97dbeef01c0043275f9a0e7"
        );
        let general = ("General", "String", &b"Kenobi"[..]);
        let hello = ("Hello", "String", &b"There"[..]);
        let help = ("Help.Me", "String", &b"Me"[..]);
        let binary = b"traceparent\x1e00-774062d6c37081a5a0b9b5b88e30627c-2d2482211f6489da-01";
        for (attributes, digest) in [
            (
                &[general, hello, help][..],
                "4c360f3fdafd970e05fae2f149d997f5",
            ),
            (&[general, hello], "fca026605781cb4126a1e9044df24232"),
            (&[hello], "a311262e065454b75da111d535b8dacd"),
            (&[help, hello], "83fee93c1bcd8b9a5a923ffacdc636c7"),
            (
                &[("Foo", "String", b"Bar")],
                "ae7155c6026991b6d54b11589678bf9c",
            ),
            (
                &[("attr1", "Binary", binary)],
                "8cbe4db156db8a94db8b801b7addb984",
            ),
            (
                &[("UserId", "Number.bigint", b"1234567890123456789012")],
                "797ab158d73dcb5242dedc4412c8e855",
            ),
            (
                &[("AWSTraceHeader", "String", b"some-trace-id")],
                "fdce4f2818803f2f73becc09a54792c0",
            ),
        ] {
            let map = map(attributes);
            assert_eq!(of_attribute_map(&map).unwrap().to_string(), digest);
            let stored: Vec<_> = map.into_iter().map(StoredAttribute::from_sent).collect();
            assert_eq!(
                of_stored_attributes(stored.iter()).unwrap().to_string(),
                digest
            );
        }
        assert_eq!(of_attribute_map(&MessageAttributeMap::new()), None);
    }
}
