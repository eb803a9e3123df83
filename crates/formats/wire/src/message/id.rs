//! Message and request IDs, formatted as version 4 UUIDs.

use std::fmt;

/// Characters of a UUID.
const UUID_LEN: usize = 36;

/// A UUID of version 4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Uuid(pub [u8; 16]);

impl Uuid {
    /// Builds a UUID from random bytes, overwriting the six version and variant bits.
    pub fn from_random_bytes(mut bytes: [u8; 16]) -> Self {
        bytes[6] = (bytes[6] & 0x0f) | 0x40;
        bytes[8] = (bytes[8] & 0x3f) | 0x80;
        Self(bytes)
    }

    /// Reads a stored UUID. Any length other than 16 gives the nil UUID.
    pub fn from_stored(bytes: &[u8]) -> Self {
        Self(bytes.try_into().unwrap_or_default())
    }

    /// Formats the UUID as lowercase hexadecimal in groups of 8-4-4-4-12.
    pub fn text(self) -> UuidText {
        let mut text = [b'-'; UUID_LEN];
        let mut digits = [0; 32];
        levada_types::write_hex(&self.0, &mut digits);
        for (dashes, group) in [0..8, 8..12, 12..16, 16..20, 20..32]
            .into_iter()
            .enumerate()
        {
            text[dashes..][group.clone()].copy_from_slice(&digits[group]);
        }
        UuidText(text)
    }
}

/// A formatted UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UuidText([u8; UUID_LEN]);

impl UuidText {
    /// The text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl fmt::Display for UuidText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_is_formatted_in_hyphenated_groups() {
        let bytes = std::array::from_fn(|n| 0x10 + n as u8);
        assert_eq!(
            Uuid(bytes).text().as_str(),
            "10111213-1415-1617-1819-1a1b1c1d1e1f"
        );
        assert_eq!(
            Uuid::from_stored(&[1, 2]).text().as_str(),
            "00000000-0000-0000-0000-000000000000"
        );
    }

    #[test]
    fn random_uuid_has_version_and_variant_bits() {
        let (a, b) = (
            Uuid::from_random_bytes([0; 16]),
            Uuid::from_random_bytes([0xff; 16]),
        );
        assert_ne!(a, b);
        let text = a.text();
        assert_eq!(text.as_str().as_bytes()[14], b'4');
        assert!(matches!(
            text.as_str().as_bytes()[19],
            b'8' | b'9' | b'a' | b'b'
        ));
    }
}
