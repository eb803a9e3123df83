//! Subscription ARNs. An ARN ends in a UUID that contains the subscription's row number, so that no index is needed,
//! and a hash, so that one UUID does not reveal others.

use levada_broker::Topic;
use levada_engine::Subscription;
use levada_wire::message::Uuid;
use sha2::{Digest as _, Sha256};

use crate::codec::SubscriptionArn;

/// The bits available for the row number, next to the UUID's variant.
const ROW_NUMBER_BITS: u32 = 62;

/// A subscription's ARN.
pub(crate) fn from_row(topic: &Topic, row: &Subscription) -> String {
    from_number(topic, row.number, row.created_at)
}

/// A subscription's ARN from its number and the time when it was created.
pub(crate) fn from_number(topic: &Topic, number: u64, created_at_ms: u64) -> String {
    let id = uuid_of(topic.row.topic, number, created_at_ms);
    format!("{}:{}", topic.arn(), id.text())
}

/// Extracts the row number from a subscription ARN. The ARN may be forged, so the caller must compare it with the ARN
/// of that row.
pub(crate) fn number_of(arn: &SubscriptionArn) -> Option<u64> {
    let digits: String = arn.id.chars().filter(|c| *c != '-').collect();
    let bits = u128::from_str_radix(&digits, 16).ok()?;
    Some(xor_with_hash(
        (bits as u64) & (u64::MAX >> (64 - ROW_NUMBER_BITS)),
        (bits >> 64) as u64,
    ))
}

fn uuid_of(topic: u64, number: u64, created_at_ms: u64) -> Uuid {
    let mut hash = Sha256::new();
    for field in [topic, number, created_at_ms] {
        hash.update(field.to_be_bytes());
    }
    let hash: [u8; 32] = hash.finalize().into();
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&hash[..8]);
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    let mut head = [0; 8];
    head.copy_from_slice(&bytes[..8]);
    let tail = xor_with_hash(number, u64::from_be_bytes(head)) | (0b10 << ROW_NUMBER_BITS);
    bytes[8..].copy_from_slice(&tail.to_be_bytes());
    Uuid(bytes)
}

/// XORs a number with a hash, and is thus its own inverse.
const fn xor_with_hash(number: u64, with: u64) -> u64 {
    (number ^ with) & (u64::MAX >> (64 - ROW_NUMBER_BITS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_number_round_trips_through_uuid() {
        for number in [1, 77, u64::MAX >> 2] {
            let id = uuid_of(5, number, 1_700_000_000_000);
            let text = format!("arn:aws:sns:us-east-1:000000000001:t:{}", id.text());
            let arn = SubscriptionArn::parse(&text).unwrap();
            assert_eq!(number_of(&arn), Some(number));
            assert_eq!((id.0[6] >> 4, id.0[8] >> 6), (4, 0b10));
        }
        assert_ne!(uuid_of(5, 1, 7).0[..6], uuid_of(5, 2, 7).0[..6]);
        assert_ne!(uuid_of(5, 1, 7).0[..6], uuid_of(5, 1, 8).0[..6]);
    }
}
