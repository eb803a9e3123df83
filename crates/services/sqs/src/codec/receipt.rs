//! Receipt handles: what a client holds of a claim.
//!
//! ```text
//! | version 1 | partition u32 | queue u64 | position u64 | generation u32 | CRC32C u32 |
//! | version 2 | partition u32 | queue u64 | position u64 | generation u32 | mark 8 bytes |
//! ```
//! Big-endian, in URL-safe base64 without padding: 39 or 44 characters. Checksum and mark are of all before them, so that a mistyped or
//! truncated handle is refused here and never reaches a partition. Only who has the cluster's secret can make a mark.
//!
//! A full stop stands for the hyphen, as AWS's handles have none either: its extended client for Python puts hyphens between a
//! handle and where the message's body is. Both are read.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use levada_types::{PartitionId, QueueId, Receipt};

use super::SqsError;

const VERSION: u8 = 1;
const MARKED: u8 = 2;
const BODY_LEN: usize = 1 + 4 + 8 + 8 + 4;
const LEN: usize = BODY_LEN + 4;
/// Characters of a handle with a checksum.
const HANDLE_LEN: usize = (LEN * 8).div_ceil(6);
/// Bytes of a mark: nobody can try as many.
pub const MARK_LEN: usize = 8;
const MARKED_LEN: usize = BODY_LEN + MARK_LEN;
/// Characters of a handle with a mark.
const MARKED_HANDLE_LEN: usize = (MARKED_LEN * 8).div_ceil(6);

/// Makes the mark of some bytes.
pub type Mark<'a> = &'a dyn Fn(&[u8]) -> [u8; MARK_LEN];

/// How a handle is told from one that was made up.
#[derive(Clone, Copy)]
pub enum Proof<'a> {
    /// By its checksum: the cluster has no secret yet.
    Checksum,
    /// By its mark.
    Mark(Mark<'a>),
    /// By either: it may be from before the cluster had a secret.
    Either(Mark<'a>),
}

/// The handle of a claim.
pub fn encode(receipt: &Receipt) -> String {
    encode_with_hyphens(receipt).replace('-', ".")
}

/// The same as version 0.1 reads it, for a cluster in which it may still run.
pub fn encode_with_hyphens(receipt: &Receipt) -> String {
    let mut bytes = [0; LEN];
    write(&mut bytes, VERSION, receipt);
    let checksum = crc32c::crc32c(&bytes[..BODY_LEN]);
    bytes[BODY_LEN..].copy_from_slice(&checksum.to_be_bytes());
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// The handle of a claim, with a mark.
pub fn encode_marked(receipt: &Receipt, mark: Mark<'_>) -> String {
    let mut bytes = [0; MARKED_LEN];
    write(&mut bytes, MARKED, receipt);
    let mark = mark(&bytes[..BODY_LEN]);
    bytes[BODY_LEN..].copy_from_slice(&mark);
    BASE64_URL_SAFE_NO_PAD.encode(bytes).replace('-', ".")
}

fn write(bytes: &mut [u8], version: u8, receipt: &Receipt) {
    bytes[0] = version;
    bytes[1..5].copy_from_slice(&receipt.partition.0.to_be_bytes());
    bytes[5..13].copy_from_slice(&receipt.queue.0.to_be_bytes());
    bytes[13..21].copy_from_slice(&receipt.position.to_be_bytes());
    bytes[21..25].copy_from_slice(&receipt.generation.to_be_bytes());
}

/// The claim of a handle. The caller checks that it is of the queue that the request names.
pub fn decode(handle: &str, proof: Proof<'_>) -> Result<Receipt, SqsError> {
    parse(handle, proof).ok_or_else(|| SqsError::receipt_handle_is_invalid(handle))
}

fn parse(handle: &str, proof: Proof<'_>) -> Option<Receipt> {
    let len = match handle.len() {
        HANDLE_LEN => LEN,
        MARKED_HANDLE_LEN => MARKED_LEN,
        _ => return None,
    };
    let mut bytes = [0; MARKED_LEN];
    let decoded = BASE64_URL_SAFE_NO_PAD.decode_slice(handle.replace('.', "-"), &mut bytes[..len]);
    if decoded.ok()? != len {
        return None;
    }
    let (body, end) = bytes[..len].split_at(BODY_LEN);
    let is_good = match (body[0], proof) {
        (VERSION, Proof::Checksum | Proof::Either(_)) => end == crc32c::crc32c(body).to_be_bytes(),
        (MARKED, Proof::Mark(mark) | Proof::Either(mark)) => {
            // As long as it takes, however much of it is right.
            let pairs = end.iter().zip(mark(body));
            end.len() == MARK_LEN && pairs.fold(0, |wrong, (a, b)| wrong | (a ^ b)) == 0
        }
        _ => false,
    };
    if !is_good {
        return None;
    }
    Some(Receipt {
        partition: PartitionId(u32::from_be_bytes(bytes[1..5].try_into().ok()?)),
        queue: QueueId(u64::from_be_bytes(bytes[5..13].try_into().ok()?)),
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
            queue: QueueId(queue),
            position,
            generation,
        }
    }

    #[test]
    fn a_handle_is_short_and_safe_in_a_url() {
        let handle = encode(&receipt(3, 7, 1 << 40, 2));
        assert_eq!(handle.len(), HANDLE_LEN);
        // What is in clients' hands must be understood by every later version.
        assert_eq!(handle, "AQAAAAMAAAAAAAAABwAAAQAAAAAAAAAAApzIUEM");
    }

    #[test]
    fn garbage_is_refused_in_words() {
        for bad in [
            "",
            "x",
            "dummy",
            "AQAAAAMAAAAAAAAABwAAAQAAAAAAAAAAApzIUEA",
            "ü",
            &"A".repeat(39),
            &"A".repeat(4_000),
        ] {
            let error = decode(bad, Proof::Checksum).unwrap_err();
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

    fn mark(bytes: &[u8]) -> [u8; MARK_LEN] {
        (u64::from(crc32c::crc32c(bytes)) * 7).to_be_bytes()
    }

    #[test]
    fn a_mark_cannot_be_left_out() {
        let receipt = receipt(3, 7, 9, 2);
        let (marked, plain) = (encode_marked(&receipt, &mark), encode(&receipt));
        assert_eq!(marked.len(), MARKED_HANDLE_LEN);
        let other = |_: &[u8]| [0; MARK_LEN];
        for (handle, proof, is_good) in [
            (&marked, Proof::Mark(&mark), true),
            (&marked, Proof::Either(&mark), true),
            (&marked, Proof::Mark(&other), false),
            (&marked, Proof::Checksum, false),
            (&plain, Proof::Either(&mark), true),
            (&plain, Proof::Mark(&mark), false),
        ] {
            assert_eq!(decode(handle, proof).is_ok(), is_good, "{handle}");
        }
    }

    proptest! {
        #[test]
        fn a_handle_comes_back(p in any::<u32>(), q in any::<u64>(), at in any::<u64>(), g in any::<u32>()) {
            let receipt = receipt(p, q, at, g);
            let handle = encode(&receipt);
            prop_assert!(handle.bytes().all(|b| b.is_ascii_alphanumeric() || b"._".contains(&b)));
            prop_assert_eq!(decode(&handle, Proof::Checksum).unwrap(), receipt);
            prop_assert_eq!(decode(&encode_with_hyphens(&receipt), Proof::Checksum).unwrap(), receipt);
        }

        #[test]
        fn one_changed_character_is_noticed(at in any::<u64>(), index in 0..39_usize, c in "[A-Za-z0-9_.]") {
            let handle = encode(&receipt(1, 2, at, 3));
            let mut changed = handle.clone();
            changed.replace_range(index..=index, &c);
            prop_assert!(changed == handle || decode(&changed, Proof::Checksum).is_err());
        }

        #[test]
        fn any_text_is_decoded_or_refused(text in any::<String>()) {
            let _ = decode(&text, Proof::Either(&mark));
        }
    }
}
