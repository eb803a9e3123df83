//! Kinesis sequence numbers, hash keys and shard IDs.

use std::fmt;
use std::str::FromStr;

use levada_types::limits::SHARD_NUMBER_MAX;
use md5::{Digest as _, Md5};
use thiserror::Error;

use super::pattern;
use crate::protocol::member::Absent;

/// The text is not a number of the expected kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid shard ID, hash key or sequence number")]
pub struct InvalidNumber;

/// The prefix of every sequence number, as on AWS.
const SEQUENCE_PREFIX: &str = "49";

/// A record's position in its shard. It has 56 digits, as on AWS:
///
/// ```text
/// "49" | 11 digits: when the shard was opened | 13 digits: the epoch | 20 digits: the position | 10 digits: the shard's number
/// ```
///
/// Sequence numbers increase within a shard. A child shard's are greater than its parents', because it is opened in a
/// later second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SequenceNumber {
    /// When the shard was opened, in seconds since the epoch.
    pub opened_secs: u64,
    /// The time of the last restore before the record was written, in milliseconds; 0 if there was none.
    pub epoch: u64,
    /// The position in the shard, starting at 1. Position 0 is the start of the shard, and the position after the last
    /// record is its end.
    pub position: u64,
    /// The shard's number.
    pub shard: u32,
}

/// Digits of a sequence number.
const SEQUENCE_LEN: usize = 56;
/// The largest number of seconds that fits in eleven digits.
const OPENED_SECS_MAX: u64 = 99_999_999_999;

impl SequenceNumber {
    /// Returns the ASCII digits. This runs for every record, and the formatter's zero padding is slow.
    fn digits(&self) -> [u8; SEQUENCE_LEN] {
        let mut digits = [b'0'; SEQUENCE_LEN];
        digits[..2].copy_from_slice(SEQUENCE_PREFIX.as_bytes());
        put_digits(&mut digits[2..13], self.opened_secs.min(OPENED_SECS_MAX));
        put_digits(&mut digits[13..26], self.epoch);
        put_digits(&mut digits[26..46], self.position);
        put_digits(&mut digits[46..], u64::from(self.shard));
        digits
    }
}

/// Writes `number` right-aligned into a zero-filled buffer, which must be long enough.
fn put_digits(buffer: &mut [u8], mut number: u64) {
    for digit in buffer.iter_mut().rev() {
        if number == 0 {
            break;
        }
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// Converts ASCII digits to a string slice.
fn text_of(digits: &[u8]) -> &str {
    std::str::from_utf8(digits).unwrap_or_default()
}

impl fmt::Display for SequenceNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(text_of(&self.digits()))
    }
}

impl serde::Serialize for SequenceNumber {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_str(text_of(&self.digits()))
    }
}

impl Absent for SequenceNumber {}

impl FromStr for SequenceNumber {
    type Err = InvalidNumber;
    fn from_str(s: &str) -> Result<Self, InvalidNumber> {
        let digits = s.strip_prefix(SEQUENCE_PREFIX).ok_or(InvalidNumber)?;
        if digits.len() != SEQUENCE_LEN - SEQUENCE_PREFIX.len()
            || !digits.bytes().all(|b| b.is_ascii_digit())
        {
            return Err(InvalidNumber);
        }
        let part = |from: usize, to: usize| digits[from..to].parse().map_err(|_| InvalidNumber);
        Ok(Self {
            opened_secs: part(0, 11)?,
            epoch: part(11, 24)?,
            position: part(24, 44)?,
            shard: u32::try_from(part(44, 54)?).map_err(|_| InvalidNumber)?,
        })
    }
}

/// A point on the ring of hash keys, 0 to 2^128-1: the MD5 of a partition key, or given explicitly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HashKey(pub u128);

impl HashKey {
    /// Hashes a partition key.
    pub fn from_partition_key(key: &str) -> Self {
        Self(u128::from_be_bytes(Md5::digest(key.as_bytes()).into()))
    }
}

impl fmt::Display for HashKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for HashKey {
    type Err = InvalidNumber;
    fn from_str(s: &str) -> Result<Self, InvalidNumber> {
        if pattern::HASH_KEY.matches(s) {
            s.parse().map(Self).map_err(|_| InvalidNumber)
        } else {
            Err(InvalidNumber)
        }
    }
}

macro_rules! written_as_text {
    ($($name:ident),*) => {
        $(
            impl serde::Serialize for $name {
                fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
                    s.collect_str(self)
                }
            }

            impl Absent for $name {}
        )*
    };
}
written_as_text!(HashKey, ShardId);

/// A shard's id: `shardId-000000000000`, and so on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u64);

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shardId-{:012}", self.0)
    }
}

impl FromStr for ShardId {
    type Err = InvalidNumber;
    /// Accepts the same forms as AWS: the digits alone, or any word, a hyphen and the digits. Leading zeros are
    /// optional.
    fn from_str(s: &str) -> Result<Self, InvalidNumber> {
        let mut parts = s.split('-');
        let first = parts.next().unwrap_or("");
        let digits = parts.next().filter(|p| !p.is_empty()).unwrap_or(first);
        if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return Err(InvalidNumber);
        }
        match digits.parse() {
            Ok(n) if n <= SHARD_NUMBER_MAX => Ok(Self(n)),
            _ => Err(InvalidNumber),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_keys_are_limited_to_128_bits() {
        let max = "340282366920938463463374607431768211455";
        assert_eq!(max.parse(), Ok(HashKey(u128::MAX)));
        assert_eq!(HashKey(u128::MAX).to_string(), max);
        for bad in [
            "340282366920938463463374607431768211456",
            "",
            "+1",
            "00",
            "1e3",
        ] {
            assert_eq!(bad.parse::<HashKey>(), Err(InvalidNumber), "{bad}");
        }
        let of_key = HashKey::from_partition_key("key");
        assert_eq!(of_key.0, 0x3c6e_0b8a_9c15_224a_8228_b9a9_8ca1_531d);
    }

    #[test]
    fn sequence_numbers_round_trip_and_invalid_ones_are_rejected() {
        let number = SequenceNumber {
            opened_secs: 1_700_000_000,
            epoch: 0,
            position: 17,
            shard: 3,
        };
        let text = "49017000000000000000000000000000000000000000170000000003";
        assert_eq!((number.to_string().as_str(), text.len()), (text, 56));
        assert_eq!(text.parse(), Ok(number));
        let last = SequenceNumber {
            opened_secs: 99_999_999_999,
            epoch: 0,
            position: u64::MAX,
            shard: u32::MAX,
        };
        assert_eq!(last.to_string().parse(), Ok(last));
        let child = SequenceNumber {
            opened_secs: 1_700_000_001,
            epoch: 0,
            position: 0,
            shard: 4,
        };
        assert!(child > number && child.to_string() > number.to_string());
        for bad in [
            "",
            "0",
            "49",
            &text[1..],
            &text.replace("49", "50"),
            &format!("{text}0"),
            // A sequence number from AWS, whose position exceeds 64 bits.
            "49590338271490256608559692538361571095921575989136588898",
            &text.replace("17000", "+7000"),
        ] {
            assert_eq!(bad.parse::<SequenceNumber>(), Err(InvalidNumber), "{bad}");
        }
    }

    #[test]
    fn shard_ids_parse_in_all_forms_that_aws_accepts() {
        for (text, id) in [
            ("shardId-000000000000", "shardId-000000000000"),
            ("shardId-5", "shardId-000000000005"),
            ("2147483647", "shardId-002147483647"),
            ("any-2147483647", "shardId-002147483647"),
            ("a-00002147483647", "shardId-002147483647"),
            ("-00002147483647", "shardId-002147483647"),
        ] {
            assert_eq!(text.parse::<ShardId>().unwrap().to_string(), id, "{text}");
        }
        for bad in [
            "",
            "-",
            "2147483648",
            "shardId-002147483648",
            "ABKLFD8",
            "2.14E4",
            "a-b",
        ] {
            assert_eq!(bad.parse::<ShardId>(), Err(InvalidNumber), "{bad}");
        }
    }
}
