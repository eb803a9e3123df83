//! KPL record aggregation, as specified in amazon-kinesis-producer's aggregation-format.md.

use std::sync::Arc;

use bytes::Bytes;
use md5::{Digest as _, Md5};
use prost::Message;
use prost::encoding::{self, DecodeContext};

/// The magic prefix of an aggregated record, and the length of its trailing digest.
const MAGIC: &[u8] = &[0xF3, 0x89, 0x9A, 0xC2];
const DIGEST_LEN: usize = 16;
/// Field numbers of the partition key table and of the user records.
const KEY_FIELD: u32 = 1;
const RECORD_FIELD: u32 = 3;
/// Entries of the partition key table: more than the KPL's largest record of 1 MiB can use.
const KEYS_MAX: usize = 128 * 1024;

#[derive(Clone, PartialEq, Message)]
struct One {
    #[prost(uint64, required, tag = "1")]
    partition_key: u64,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

/// Iterates over the partition keys and data of the user records in an aggregated record, without copying either.
#[derive(Clone, Debug)]
pub struct UserRecords {
    keys: Vec<Arc<str>>,
    remaining: Bytes,
}

impl UserRecords {
    /// Characters of the longest partition key.
    pub fn longest_key(&self) -> usize {
        let lengths = self.keys.iter().map(|key| key.chars().count());
        lengths.max().unwrap_or(0)
    }
}

impl Iterator for UserRecords {
    type Item = (Arc<str>, Bytes);

    fn next(&mut self) -> Option<Self::Item> {
        while !self.remaining.is_empty() {
            if let (RECORD_FIELD, value) = next_field(&mut self.remaining)? {
                let record = One::decode(value).ok()?;
                let key = self.keys.get(usize::try_from(record.partition_key).ok()?)?;
                return Some((Arc::clone(key), record.data));
            }
        }
        None
    }
}

/// Consumes one field and returns its number and value. The value of an unknown field is skipped.
fn next_field(message: &mut Bytes) -> Option<(u32, Bytes)> {
    let (field, wire_type) = encoding::decode_key(message).ok()?;
    let (mut value, context) = (Bytes::new(), DecodeContext::default());
    let decoded = match field {
        KEY_FIELD | RECORD_FIELD => encoding::bytes::merge(wire_type, &mut value, message, context),
        _ => encoding::skip_field(wire_type, field, message, context),
    };
    decoded.ok().map(|()| (field, value))
}

/// Validates an aggregated record. Returns `None` if `data` is not aggregated, is malformed, has a wrong digest or has no user records.
pub fn user_records(data: &Bytes) -> Option<UserRecords> {
    let packed = data.strip_prefix(MAGIC)?;
    let end = packed.len().checked_sub(DIGEST_LEN)?;
    let remaining = data.slice(MAGIC.len()..MAGIC.len() + end);
    let (mut message, mut keys, mut highest_key) = (remaining.clone(), Vec::new(), None);
    while !message.is_empty() {
        match next_field(&mut message)? {
            (KEY_FIELD, _) if keys.len() == KEYS_MAX => return None,
            (KEY_FIELD, key) => keys.push(std::str::from_utf8(&key).ok()?.into()),
            (RECORD_FIELD, record) => {
                highest_key = highest_key.max(Some(One::decode(record).ok()?.partition_key));
            }
            _ => {}
        }
    }
    let is_intact = Md5::digest(&packed[..end])[..] == packed[end..];
    (is_intact && highest_key? < keys.len() as u64).then_some(UserRecords { keys, remaining })
}

/// Collects [`user_records`]. The result can be 24 times as large as `data`, so nodes should iterate instead.
pub fn unpacked(data: &Bytes) -> Option<Vec<(Arc<str>, Bytes)>> {
    user_records(data).map(Iterator::collect)
}

/// Builds an aggregated record whose user records share a partition key.
pub fn aggregate<'a>(partition_key: &str, records: impl Iterator<Item = &'a [u8]>) -> Bytes {
    let mut output = MAGIC.to_vec();
    encoding::string::encode(KEY_FIELD, &partition_key.to_owned(), &mut output);
    for data in records {
        let record = One {
            partition_key: 0,
            data: Bytes::copy_from_slice(data),
        };
        encoding::message::encode(RECORD_FIELD, &record, &mut output);
    }
    let digest = Md5::digest(&output[MAGIC.len()..]);
    output.extend_from_slice(&digest[..]);
    output.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, PartialEq, Message)]
    struct Aggregated {
        #[prost(string, repeated, tag = "1")]
        partition_keys: Vec<String>,
        #[prost(message, repeated, tag = "3")]
        records: Vec<One>,
    }

    #[test]
    fn aggregated_record_yields_its_user_records() {
        let records = [("a", 0), ("b", 1), ("c", 0)].map(|(data, partition_key)| One {
            partition_key,
            data: Bytes::from_static(data.as_bytes()),
        });
        let mut aggregated = Aggregated {
            partition_keys: vec!["x".to_owned(), "y".to_owned()],
            records: records.to_vec(),
        };
        let packed = |aggregated: &Aggregated| -> Bytes {
            let message = aggregated.encode_to_vec();
            let digest = Md5::digest(&message);
            [MAGIC, &message[..], &digest[..]].concat().into()
        };
        let found = unpacked(&packed(&aggregated)).unwrap();
        assert!(Arc::ptr_eq(&found[0].0, &found[2].0), "keys are shared");
        let found: Vec<(&str, &[u8])> = found.iter().map(|(key, data)| (&**key, &**data)).collect();
        assert_eq!(found, [("x", &b"a"[..]), ("y", b"b"), ("x", b"c")]);
        aggregated.partition_keys.pop();
        for other in [
            packed(&aggregated),
            packed(&Aggregated::default()),
            Bytes::from_static(b"hello"),
            Bytes::copy_from_slice(MAGIC),
        ] {
            assert_eq!(unpacked(&other), None);
        }
    }
}
