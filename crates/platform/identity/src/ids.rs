//! Generates random IDs and secrets in AWS's formats.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

/// The alphabet of IDs.
const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// Bytes of a secret: 40 characters in base64.
const SECRET_BYTES: usize = 30;

fn id(prefix: &str, digits: usize) -> String {
    let digit = |_| char::from(DIGITS[usize::from(rand::random::<u8>() % 32)]);
    prefix.chars().chain((0..digits).map(digit)).collect()
}

/// A new ID for a user, role, group or policy. The prefix identifies the kind.
pub(crate) fn entity(prefix: &str) -> String {
    id(prefix, 17)
}

/// A new long-term access key ID.
pub(crate) fn access_key() -> String {
    id("AKIA", 16)
}

/// A new temporary access key ID.
pub(crate) fn temporary_key() -> String {
    id("ASIA", 16)
}

/// A new secret access key.
pub(crate) fn secret() -> String {
    BASE64_STANDARD.encode(rand::random::<[u8; SECRET_BYTES]>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_the_same_lengths_as_on_aws() {
        assert_eq!((entity("AIDA").len(), access_key().len()), (21, 20));
        assert_eq!((temporary_key().len(), secret().len()), (20, 40));
        assert_ne!(secret(), secret());
    }
}
