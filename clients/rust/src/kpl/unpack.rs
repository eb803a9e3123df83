//! Extracts user records from aggregated records.

use bytes::Bytes;
use md5::{Digest, Md5};
use prost::Message as _;

use super::message::AggregatedRecord;
use super::{DIGEST_BYTES, MAGIC};
use crate::hash::{HashKey, HashRange};
use crate::limits::UNPACKED_RECORDS_MAX;

/// A user record extracted from an aggregated record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserRecord {
    /// The zero-based index within the aggregated record.
    pub sub_sequence_number: u64,
    /// The partition key.
    pub partition_key: String,
    /// The explicit hash key in decimal, which overrides the hash of the partition key.
    pub explicit_hash_key: Option<String>,
    /// The payload.
    pub data: Bytes,
}

/// Extracts the user records whose hash keys are in `range`. Returns `None` if `data` is not an
/// aggregated record.
///
/// Records outside the range come from a producer that had not yet seen a split or merge; that
/// producer resends them to the correct shard. Skipping them does not change the sub-sequence
/// numbers of the others.
pub fn unpack(data: &Bytes, range: HashRange) -> Option<Vec<UserRecord>> {
    let end = data.len().checked_sub(DIGEST_BYTES)?;
    if end <= MAGIC.len() || !data.starts_with(&MAGIC) {
        return None;
    }
    let message = data.slice(MAGIC.len()..end);
    if Md5::digest(&message).as_slice() != &data[end..] {
        return None;
    }
    let message = AggregatedRecord::decode(message).ok()?;
    if message.records.len() > UNPACKED_RECORDS_MAX {
        return None;
    }
    let total = message.records.len();
    let mut records = Vec::with_capacity(total);
    for (number, record) in message.records.into_iter().enumerate() {
        let partition_key = entry(&message.partition_key_table, record.partition_key_index)?;
        let explicit_hash_key = match record.explicit_hash_key_index {
            Some(index) => Some(entry(&message.explicit_hash_key_table, index)?),
            None => None,
        };
        let hash_key = match &explicit_hash_key {
            Some(text) => HashKey::parse(text)?,
            None => HashKey::of(&partition_key),
        };
        if range.contains(hash_key) {
            records.push(UserRecord {
                sub_sequence_number: number as u64,
                partition_key,
                explicit_hash_key,
                data: record.data,
            });
        }
    }
    if records.len() < total {
        tracing::warn!(
            count = total - records.len(),
            "skipped user records that belong to another shard; their producer resends them"
        );
    }
    Some(records)
}

fn entry(table: &[String], index: u64) -> Option<String> {
    table.get(usize::try_from(index).ok()?).cloned()
}

#[cfg(test)]
mod tests {
    use super::super::Packer;
    use super::super::message::Record;
    use super::*;
    use proptest::prelude::*;

    fn packed(message: &AggregatedRecord) -> Bytes {
        let message = message.encode_to_vec();
        let digest: [u8; 16] = Md5::digest(&message).into();
        [&MAGIC[..], &message, &digest].concat().into()
    }

    #[test]
    fn records_of_other_shards_are_skipped_without_renumbering() {
        let mut packer = Packer::new();
        for key in ["a", "b", "c", "d"] {
            packer.push(key, Bytes::from_static(b"x"));
        }
        let data = Bytes::from(packer.finish());
        let first = HashKey::of("a").min(HashKey::of("c"));
        let last = HashKey::of("a").max(HashKey::of("c"));
        let range = HashRange { first, last };
        let retained: Vec<_> = ["a", "b", "c", "d"]
            .iter()
            .zip(0_u64..)
            .filter(|(key, _)| range.contains(HashKey::of(key)))
            .map(|(_, number)| number)
            .collect();
        let found = unpack(&data, range).unwrap();
        let found: Vec<_> = found.iter().map(|r| r.sub_sequence_number).collect();
        assert_eq!(found, retained);
        assert!(
            retained.len() < 4,
            "the keys must differ for this to show anything"
        );
    }

    #[test]
    fn explicit_hash_key_overrides_partition_key() {
        let data = packed(&AggregatedRecord {
            partition_key_table: vec!["k".into()],
            explicit_hash_key_table: vec!["7".into()],
            records: vec![Record {
                partition_key_index: 0,
                explicit_hash_key_index: Some(0),
                data: Bytes::from_static(b"x"),
            }],
        });
        let seven = HashRange {
            first: HashKey::new(7),
            last: HashKey::new(7),
        };
        let found = unpack(&data, seven).unwrap();
        assert_eq!(found[0].explicit_hash_key.as_deref(), Some("7"));
        let eight = HashRange {
            first: HashKey::new(8),
            last: HashKey::MAX,
        };
        assert_eq!(unpack(&data, eight).unwrap(), []);
    }

    #[test]
    fn out_of_range_key_index_is_not_treated_as_aggregated() {
        let data = packed(&AggregatedRecord {
            records: vec![Record {
                partition_key_index: 3,
                ..Record::default()
            }],
            ..AggregatedRecord::default()
        });
        assert_eq!(unpack(&data, HashRange::WHOLE), None);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>, has_checksum: bool) {
            let digest: [u8; 16] = Md5::digest(&bytes).into();
            let data = if has_checksum { [&MAGIC[..], &bytes, &digest].concat() } else { bytes };
            let _ = unpack(&data.into(), HashRange::WHOLE);
        }

        #[test]
        fn flipped_bit_is_detected(bit in 0_usize..8, at: prop::sample::Index) {
            let mut packer = Packer::new();
            packer.push("k", Bytes::from_static(b"data"));
            packer.push("l", Bytes::from_static(b"more"));
            let mut data = packer.finish();
            let at = at.index(data.len());
            data[at] ^= 1 << bit;
            prop_assert_eq!(unpack(&data.into(), HashRange::WHOLE), None);
        }
    }
}
