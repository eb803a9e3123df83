//! Builds aggregated records. For several user records, the output is byte-identical to the KPL's.

use std::collections::HashMap;

use bytes::{BufMut as _, Bytes};
use md5::{Digest, Md5};
use prost::Message as _;
use prost::encoding::encoded_len_varint;

use super::message::{AggregatedRecord, Record, delimited_len};
use super::{DIGEST_BYTES, MAGIC};

/// Builds a KPL aggregated record from user records, and tracks its encoded size.
#[derive(Debug, Default)]
pub struct Packer {
    message: AggregatedRecord,
    /// The index of each key in the key table.
    places: HashMap<String, u64>,
    /// The current encoded size of the message.
    message_bytes: usize,
}

impl Packer {
    /// Creates an empty packer.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the number of user records added.
    pub fn len(&self) -> usize {
        self.message.records.len()
    }

    /// Returns whether no user records have been added.
    pub fn is_empty(&self) -> bool {
        self.message.records.is_empty()
    }

    /// Returns the current encoded size in bytes.
    pub fn bytes(&self) -> usize {
        MAGIC.len() + self.message_bytes + DIGEST_BYTES
    }

    /// Returns the encoded size in bytes if this user record were added.
    pub fn bytes_with(&self, partition_key: &str, data: &[u8]) -> usize {
        let (index, key_bytes) = self.place(partition_key);
        self.bytes() + key_bytes + record_len(index, data)
    }

    /// Appends a user record.
    pub fn push(&mut self, partition_key: &str, data: Bytes) {
        let (index, key_bytes) = self.place(partition_key);
        if key_bytes > 0 {
            self.places.insert(partition_key.to_owned(), index);
            let table = &mut self.message.partition_key_table;
            table.push(partition_key.to_owned());
        }
        self.message_bytes += key_bytes + record_len(index, &data);
        self.message.records.push(Record {
            partition_key_index: index,
            explicit_hash_key_index: None,
            data,
        });
    }

    /// Encodes the aggregated record.
    pub fn finish(self) -> Vec<u8> {
        let mut packed = Vec::with_capacity(self.bytes());
        packed.put_slice(&MAGIC);
        self.message.encode_raw(&mut packed);
        let digest = Md5::digest(&packed[MAGIC.len()..]);
        packed.put_slice(&digest);
        packed
    }

    /// Returns a key's index in the table, and the bytes that adding the key would take.
    fn place(&self, partition_key: &str) -> (u64, usize) {
        match self.places.get(partition_key) {
            Some(index) => (*index, 0),
            None => {
                let next = self.message.partition_key_table.len() as u64;
                (next, delimited_len(partition_key.len()))
            }
        }
    }
}

/// Bytes of a record in the message.
fn record_len(index: u64, data: &[u8]) -> usize {
    delimited_len(1 + encoded_len_varint(index) + delimited_len(data.len()))
}

#[cfg(test)]
mod tests {
    use super::super::unpack;
    use super::*;
    use crate::hash::HashRange;
    use proptest::prelude::*;

    #[test]
    fn encoding_matches_published_format() {
        let mut packer = Packer::new();
        packer.push("k", Bytes::from_static(b"one"));
        packer.push("other", Bytes::new());
        packer.push("k", Bytes::from_static(b"two"));
        let message = [
            &b"\x0a\x01k"[..],
            b"\x0a\x05other",
            b"\x1a\x07\x08\x00\x1a\x03one",
            b"\x1a\x04\x08\x01\x1a\x00",
            b"\x1a\x07\x08\x00\x1a\x03two",
        ]
        .concat();
        let digest: [u8; 16] = Md5::digest(&message).into();
        let expected = [&b"\xf3\x89\x9a\xc2"[..], &message, &digest].concat();
        assert_eq!(packer.bytes(), expected.len());
        assert_eq!(packer.finish(), expected);
    }

    proptest! {
        // Each case is up to 200 records.
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn packed_records_round_trip_with_predicted_size(
            records in prop::collection::vec(("[a-cé]{1,3}", prop::collection::vec(any::<u8>(), 0..300)), 1..200)
        ) {
            let mut packer = Packer::new();
            for (key, data) in &records {
                let predicted = packer.bytes_with(key, data);
                packer.push(key, data.clone().into());
                prop_assert_eq!(packer.bytes(), predicted);
            }
            let predicted = packer.bytes();
            let packed = Bytes::from(packer.finish());
            prop_assert_eq!(packed.len(), predicted);
            let out = unpack(&packed, HashRange::WHOLE).unwrap();
            let out: Vec<_> = out.into_iter().map(|r| (r.partition_key, r.data.to_vec())).collect();
            prop_assert_eq!(out, records);
        }
    }
}
