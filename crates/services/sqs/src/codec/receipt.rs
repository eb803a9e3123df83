//! Receipt handles, which identify a claim to the client.
//!
//! ```text
//! | version 1 | partition u32 | queue u64 | position u64 | generation u32 | CRC32C u32 |
//! | version 2 | partition u32 | queue u64 | position u64 | generation u32 | MAC 8 bytes |
//! ```
//! Big-endian, in URL-safe base64 without padding: 39 or 44 characters. The checksum or MAC covers all
//! preceding bytes, so a mistyped or truncated handle is rejected here and never reaches a partition. Computing
//! the MAC requires the cluster's secret.
//!
//! A period replaces the hyphen. AWS's handles contain no hyphens, and its extended client for Python uses them to
//! separate a handle from the S3 location of the body.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use levada_types::{PartitionId, Receipt, ResourceId};

use super::SqsError;

const VERSION: u8 = 1;
const VERSION_WITH_MAC: u8 = 2;
const BODY_LEN: usize = 1 + 4 + 8 + 8 + 4;
const LEN_WITH_CHECKSUM: usize = BODY_LEN + 4;
/// The length of a handle with a checksum.
const HANDLE_LEN: usize = (LEN_WITH_CHECKSUM * 8).div_ceil(6);
/// The length of the MAC in bytes, enough to prevent guessing.
pub const MAC_LEN: usize = 8;
const LEN_WITH_MAC: usize = BODY_LEN + MAC_LEN;
/// The length of a handle with a MAC.
const HANDLE_LEN_WITH_MAC: usize = (LEN_WITH_MAC * 8).div_ceil(6);

/// A function that computes the MAC of some bytes.
pub type Mac<'a> = &'a dyn Fn(&[u8]) -> [u8; MAC_LEN];

/// How a handle is verified.
#[derive(Clone, Copy)]
pub enum Verification<'a> {
    /// Requires a valid checksum, because the cluster has no secret yet.
    Checksum,
    /// Requires a valid MAC.
    Mac(Mac<'a>),
    /// Accepts a checksum or a MAC, because the handle may predate the cluster's secret.
    Either(Mac<'a>),
}

/// Encodes a handle with a checksum.
pub fn encode(receipt: &Receipt) -> String {
    let mut bytes = [0; LEN_WITH_CHECKSUM];
    write_body(&mut bytes, VERSION, receipt);
    let checksum = crc32c::crc32c(&bytes[..BODY_LEN]);
    bytes[BODY_LEN..].copy_from_slice(&checksum.to_be_bytes());
    BASE64_URL_SAFE_NO_PAD.encode(bytes).replace('-', ".")
}

/// Encodes a handle with a MAC.
pub fn encode_with_mac(receipt: &Receipt, mac: Mac<'_>) -> String {
    let mut bytes = [0; LEN_WITH_MAC];
    write_body(&mut bytes, VERSION_WITH_MAC, receipt);
    let mac = mac(&bytes[..BODY_LEN]);
    bytes[BODY_LEN..].copy_from_slice(&mac);
    BASE64_URL_SAFE_NO_PAD.encode(bytes).replace('-', ".")
}

fn write_body(bytes: &mut [u8], version: u8, receipt: &Receipt) {
    bytes[0] = version;
    bytes[1..5].copy_from_slice(&receipt.partition.0.to_be_bytes());
    bytes[5..13].copy_from_slice(&receipt.queue.0.to_be_bytes());
    bytes[13..21].copy_from_slice(&receipt.position.to_be_bytes());
    bytes[21..25].copy_from_slice(&receipt.generation.to_be_bytes());
}

/// Decodes a handle. The caller must check that it belongs to the request's queue.
pub fn decode(handle: &str, verification: Verification<'_>) -> Result<Receipt, SqsError> {
    parse(handle, verification).ok_or_else(|| SqsError::receipt_handle_is_invalid(handle))
}

fn parse(handle: &str, verification: Verification<'_>) -> Option<Receipt> {
    let len = match handle.len() {
        HANDLE_LEN => LEN_WITH_CHECKSUM,
        HANDLE_LEN_WITH_MAC => LEN_WITH_MAC,
        _ => return None,
    };
    let mut bytes = [0; LEN_WITH_MAC];
    let decoded = BASE64_URL_SAFE_NO_PAD.decode_slice(handle.replace('.', "-"), &mut bytes[..len]);
    if decoded.ok()? != len {
        return None;
    }
    let (body, end) = bytes[..len].split_at(BODY_LEN);
    let is_good = match (body[0], verification) {
        (VERSION, Verification::Checksum | Verification::Either(_)) => {
            end == crc32c::crc32c(body).to_be_bytes()
        }
        (VERSION_WITH_MAC, Verification::Mac(mac) | Verification::Either(mac)) => {
            // Compares in constant time.
            let pairs = end.iter().zip(mac(body));
            end.len() == MAC_LEN && pairs.fold(0, |wrong, (a, b)| wrong | (a ^ b)) == 0
        }
        _ => false,
    };
    if !is_good {
        return None;
    }
    Some(Receipt {
        partition: PartitionId(u32::from_be_bytes(bytes[1..5].try_into().ok()?)),
        queue: ResourceId(u64::from_be_bytes(bytes[5..13].try_into().ok()?)),
        position: u64::from_be_bytes(bytes[13..21].try_into().ok()?),
        generation: u32::from_be_bytes(bytes[21..25].try_into().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn receipt(partition: u32, queue: u64, position: u64, generation: u32) -> Receipt {
        Receipt {
            partition: PartitionId(partition),
            queue: ResourceId(queue),
            position,
            generation,
        }
    }

    #[test]
    fn receipt_handle_encoding_is_stable() {
        let handle = encode(&receipt(3, 7, 1 << 40, 2));
        assert_eq!(handle.len(), HANDLE_LEN);
        // Every later version must accept the handles that clients already hold.
        assert_eq!(handle, "AQAAAAMAAAAAAAAABwAAAQAAAAAAAAAAApzIUEM");
    }

    #[test]
    fn invalid_handles_return_errors() {
        for bad in [
            "",
            "x",
            "dummy",
            "AQAAAAMAAAAAAAAABwAAAQAAAAAAAAAAApzIUEA",
            "ü",
            &"A".repeat(39),
            &"A".repeat(4_000),
        ] {
            let error = decode(bad, Verification::Checksum).unwrap_err();
            assert_eq!(
                error.kind,
                super::super::SqsErrorKind::ReceiptHandleIsInvalid
            );
            assert_eq!(
                error.message,
                format!("The input receipt handle \"{bad}\" is not a valid receipt handle.")
            );
        }
    }

    fn mac(bytes: &[u8]) -> [u8; MAC_LEN] {
        (u64::from(crc32c::crc32c(bytes)) * 7).to_be_bytes()
    }

    #[test]
    fn handle_without_required_mac_is_rejected() {
        let receipt = receipt(3, 7, 9, 2);
        let (marked, plain) = (encode_with_mac(&receipt, &mac), encode(&receipt));
        assert_eq!(marked.len(), HANDLE_LEN_WITH_MAC);
        let other = |_: &[u8]| [0; MAC_LEN];
        for (handle, verification, is_good) in [
            (&marked, Verification::Mac(&mac), true),
            (&marked, Verification::Either(&mac), true),
            (&marked, Verification::Mac(&other), false),
            (&marked, Verification::Checksum, false),
            (&plain, Verification::Either(&mac), true),
            (&plain, Verification::Mac(&mac), false),
        ] {
            assert_eq!(decode(handle, verification).is_ok(), is_good, "{handle}");
        }
    }

    proptest! {
        #[test]
        fn handle_round_trips(p in any::<u32>(), q in any::<u64>(), at in any::<u64>(), g in any::<u32>()) {
            let receipt = receipt(p, q, at, g);
            let handle = encode(&receipt);
            prop_assert!(handle.bytes().all(|b| b.is_ascii_alphanumeric() || b"._".contains(&b)));
            prop_assert_eq!(decode(&handle, Verification::Checksum).unwrap(), receipt);
        }

        #[test]
        fn handle_with_one_changed_character_is_rejected(at in any::<u64>(), index in 0..39_usize, c in "[A-Za-z0-9_.]") {
            let handle = encode(&receipt(1, 2, at, 3));
            let mut changed = handle.clone();
            changed.replace_range(index..=index, &c);
            prop_assert!(changed == handle || decode(&changed, Verification::Checksum).is_err());
        }

        #[test]
        fn decoding_arbitrary_text_does_not_panic(text in any::<String>()) {
            let _ = decode(&text, Verification::Either(&mac));
        }
    }
}
