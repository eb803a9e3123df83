//! The layout of rows and manifests in sled.
//!
//! ```text
//! row       key 0x01 key          value { CRC32C of key and value u32, value }
//! manifest  key 0x00              value { CRC32C of the rest u32, version u32, save u64, applied u64,
//!                                         count u64, CRC32C over all rows u32, opaque }
//! ```
//!
//! Numbers are little endian. sled has its own checksums; these verify in addition that it returns exactly the rows of
//! one checkpoint, and all of them.

use bytes::Bytes;
use levada_types::PartitionId;
use levada_types::rows::Row;

use crate::checkpoint::CheckpointMeta;
use crate::cipher::{Cipher, CipherError};

pub(super) const MANIFEST_KEY: &[u8] = &[0];
pub(super) const ROW_PREFIX: &[u8] = &[1];
const VERSION: u32 = 1;
const CRC_LEN: usize = 4;
const MANIFEST_LEN: usize = CRC_LEN + 4 + 8 + 8 + 8 + 4;

/// The metadata, row count and checksum of one stored checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Manifest {
    /// A sequence number that increases with each checkpoint written for the partition.
    pub(super) save: u64,
    pub(super) meta: CheckpointMeta,
    pub(super) count: u64,
    pub(super) rows_crc: u32,
}

impl Manifest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![0; CRC_LEN];
        out.extend_from_slice(&VERSION.to_le_bytes());
        for word in [self.save, self.meta.applied_index, self.count] {
            out.extend_from_slice(&word.to_le_bytes());
        }
        out.extend_from_slice(&self.rows_crc.to_le_bytes());
        out.extend_from_slice(&self.meta.opaque);
        let crc = crc32c::crc32c(&out[CRC_LEN..]);
        out[..CRC_LEN].copy_from_slice(&crc.to_le_bytes());
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (crc, rest) = bytes
            .split_first_chunk::<CRC_LEN>()
            .ok_or("the checkpoint manifest is truncated")?;
        if bytes.len() < MANIFEST_LEN {
            return Err("the checkpoint manifest is truncated".to_owned());
        }
        if u32::from_le_bytes(*crc) != crc32c::crc32c(rest) {
            return Err("checksum mismatch in the checkpoint manifest".to_owned());
        }
        let half = |at: usize| bytes[at..at + 4].try_into().map(u32::from_le_bytes);
        let word = |at: usize| bytes[at..at + 8].try_into().map(u64::from_le_bytes);
        let read = || -> Result<(u32, Self), std::array::TryFromSliceError> {
            let meta = CheckpointMeta {
                applied_index: word(16)?,
                opaque: Bytes::copy_from_slice(&bytes[MANIFEST_LEN..]),
            };
            let manifest = Self {
                save: word(8)?,
                meta,
                count: word(24)?,
                rows_crc: half(32)?,
            };
            Ok((half(4)?, manifest))
        };
        match read() {
            Ok((VERSION, manifest)) => Ok(manifest),
            Ok((version, _)) => Err(format!(
                "the checkpoint has format version {version}, but this release supports version {VERSION}; run the Levada release that wrote it"
            )),
            Err(e) => Err(e.to_string()),
        }
    }
}

/// The checksum over all rows, in the order of their keys.
#[derive(Default)]
pub(super) struct RowsCrc(u32);

impl RowsCrc {
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.0 = crc32c::crc32c_append(self.0, &(key.len() as u64).to_le_bytes());
        self.0 = crc32c::crc32c_append(self.0, &(value.len() as u64).to_le_bytes());
        self.0 = crc32c::crc32c_append(self.0, key);
        self.0 = crc32c::crc32c_append(self.0, value);
    }

    pub(super) fn value(&self) -> u32 {
        self.0
    }
}

fn row_crc(key: &[u8], value: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(key), value)
}

pub(super) fn encode_key(key: &[u8]) -> Vec<u8> {
    [ROW_PREFIX, key].concat()
}

pub(super) fn encode_value(key: &[u8], value: &[u8]) -> Vec<u8> {
    [&row_crc(key, value).to_le_bytes(), value].concat()
}

/// Whether `stored` is the encoding of this key and value.
pub(super) fn is_encoding_of(stored: &[u8], key: &[u8], value: &[u8]) -> bool {
    stored
        .split_first_chunk::<CRC_LEN>()
        .is_some_and(|(crc, old)| old == value && u32::from_le_bytes(*crc) == row_crc(key, value))
}

/// Checks a row that sled returned, and extracts key and value.
pub(super) fn decode(key: &[u8], value: &[u8]) -> Result<(Bytes, Bytes), String> {
    let key = key
        .strip_prefix(ROW_PREFIX)
        .ok_or("a checkpoint row has an unknown key prefix")?;
    let (crc, value) = value
        .split_first_chunk::<CRC_LEN>()
        .ok_or("a checkpoint row is truncated")?;
    if u32::from_le_bytes(*crc) != row_crc(key, value) {
        return Err(format!(
            "checksum mismatch in checkpoint row {}",
            key.escape_ascii()
        ));
    }
    Ok((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)))
}

/// Encrypts a row deterministically, so that an unchanged row need not be rewritten.
pub(super) fn encrypt(cipher: &Cipher, partition: PartitionId, (key, value): &Row) -> Row {
    let aad = partition.0.to_le_bytes();
    let value = cipher.encrypt_deterministically(&[&aad, &key[..]].concat(), value);
    (cipher.encrypt_deterministically(&aad, key), value)
}

pub(super) fn decrypt(
    cipher: &Cipher,
    partition: PartitionId,
    key: &[u8],
    value: &[u8],
) -> Result<Row, CipherError> {
    let aad = partition.0.to_le_bytes();
    let key = cipher.decrypt_deterministically(&aad, key)?;
    let value = cipher.decrypt_deterministically(&[&aad, &key[..]].concat(), value)?;
    Ok((key, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_decodes_only_if_intact() {
        let manifest = Manifest {
            save: 3,
            meta: CheckpointMeta {
                applied_index: 77,
                opaque: Bytes::from_static(b"opaque"),
            },
            count: 5,
            rows_crc: 9,
        };
        let bytes = manifest.encode();
        assert_eq!(Manifest::decode(&bytes), Ok(manifest));
        for at in 0..bytes.len() {
            let mut bytes = bytes.clone();
            bytes[at] ^= 0x10;
            assert!(Manifest::decode(&bytes).is_err(), "byte {at}");
            assert!(Manifest::decode(&bytes[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn row_checksum_covers_key_and_value() {
        let value = encode_value(b"key", b"value");
        assert_eq!(
            decode(&encode_key(b"key"), &value),
            Ok((Bytes::from_static(b"key"), Bytes::from_static(b"value")))
        );
        assert!(decode(&encode_key(b"kez"), &value).is_err());
        assert!(decode(b"\x02key", &value).is_err());
        assert!(decode(&encode_key(b"key"), &value[..3]).is_err());
        assert!(is_encoding_of(&value, b"key", b"value"));
        assert!(!is_encoding_of(&value, b"key", b"walue"));
    }
}
