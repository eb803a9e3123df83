//! The layout of an object in tiered storage: consecutive records of one log, in chunks that can be read separately.
//!
//! ```text
//! header  magic "LVDTIER1", then 32 x { first position u64, records u32, length u32, CRC32C u32 }; unused entries are zeros
//! chunk   records x { length u32, record }; encrypted as a whole if the object is
//! ```
//!
//! Numbers are little-endian. The caller stores the header's checksum, which covers the chunks' checksums. Encoding is
//! deterministic, with encryption too, so two nodes that upload the same object write the same bytes.

use std::ops::Range;

use bytes::{Buf as _, BufMut as _, Bytes};

use crate::blocks::BlockRecords;
use crate::cipher::Cipher;

const MAGIC: &[u8; 8] = b"LVDTIER1";
const CHUNKS_MAX: usize = 32;
const HEADER_ENTRY_BYTES: usize = 20;
const LENGTH_PREFIX_BYTES: usize = 4;
/// Target size of a chunk, which is the smallest unit that a read downloads. The last record may exceed it.
pub const CHUNK_BYTES: usize = 1 << 20;
/// The size of the header.
pub const HEADER_BYTES: usize = MAGIC.len() + CHUNKS_MAX * HEADER_ENTRY_BYTES;

/// Why an object failed verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    /// Bytes are missing.
    #[error("the object is truncated")]
    Truncated,
    /// Bytes have changed.
    #[error("the object is corrupt: {0}")]
    Corrupt(&'static str),
}

/// The header's description of one chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The position of the chunk's first record.
    pub first: u64,
    /// The number of records in the chunk.
    pub records: u32,
    /// The chunk's byte range within the object.
    pub range: Range<usize>,
    checksum: u32,
}

/// Encodes the records from position `first` on as the object `id`. Returns the object and its header's checksum.
pub fn encode(id: u64, mut first: u64, records: &[Bytes], cipher: Option<&Cipher>) -> (Bytes, u32) {
    let total: usize = records.iter().map(|r| LENGTH_PREFIX_BYTES + r.len()).sum();
    let chunk_bytes = CHUNK_BYTES.max(total.div_ceil(CHUNKS_MAX));
    let mut out = Vec::with_capacity(HEADER_BYTES + total + CHUNKS_MAX * Cipher::OVERHEAD_BYTES);
    out.resize(HEADER_BYTES, 0);
    let mut header = MAGIC.to_vec();
    let mut records = records.iter().peekable();
    while records.peek().is_some() {
        let (start, mut count) = (out.len(), 0);
        while let Some(record) = records.next_if(|_| out.len() - start < chunk_bytes) {
            out.put_u32_le(record.len() as u32);
            out.put_slice(record);
            count += 1;
        }
        if let Some(cipher) = cipher {
            let mut nonce = [0; 12];
            nonce[..8].copy_from_slice(&id.to_le_bytes());
            nonce[8..].copy_from_slice(&(start as u32).to_le_bytes());
            let encrypted = cipher.encrypt_with_nonce(nonce, &first.to_le_bytes(), &out[start..]);
            out.truncate(start);
            out.put_slice(&encrypted);
        }
        header.put_u64_le(first);
        header.put_u32_le(count);
        header.put_u32_le((out.len() - start) as u32);
        header.put_u32_le(crc32c::crc32c(&out[start..]));
        first += u64::from(count);
    }
    out[..header.len()].copy_from_slice(&header);
    let checksum = crc32c::crc32c(&out[..HEADER_BYTES]);
    (out.into(), checksum)
}

/// Decodes the header at the start of `bytes`, for an object of `size` bytes with the records at `positions`.
pub fn decode_header(
    bytes: &[u8],
    checksum: u32,
    size: usize,
    positions: Range<u64>,
) -> Result<Vec<Chunk>, ObjectError> {
    let header = bytes.get(..HEADER_BYTES).ok_or(ObjectError::Truncated)?;
    let entries = header
        .strip_prefix(MAGIC)
        .filter(|_| crc32c::crc32c(header) == checksum);
    let entries = entries.ok_or(ObjectError::Corrupt("header checksum mismatch"))?;
    let (mut offset, mut position) = (HEADER_BYTES, positions.start);
    let mut chunks = Vec::new();
    for entry in entries.as_chunks::<HEADER_ENTRY_BYTES>().0 {
        let mut entry = entry.as_slice();
        let chunk = Chunk {
            first: entry.get_u64_le(),
            records: entry.get_u32_le(),
            range: offset..offset.saturating_add(entry.get_u32_le() as usize),
            checksum: entry.get_u32_le(),
        };
        if chunk.records == 0 || chunk.first != position {
            break;
        }
        offset = chunk.range.end;
        position = position.saturating_add(chunk.records.into());
        chunks.push(chunk);
    }
    if chunks.is_empty() || (offset, position) != (size, positions.end) {
        return Err(ObjectError::Corrupt("invalid header"));
    }
    Ok(chunks)
}

impl Chunk {
    /// Verifies the chunk's length and checksum. No encryption key is needed.
    pub fn verify(&self, bytes: &[u8]) -> Result<(), ObjectError> {
        if bytes.len() < self.range.len() {
            return Err(ObjectError::Truncated);
        }
        if crc32c::crc32c(bytes) != self.checksum {
            return Err(ObjectError::Corrupt("checksum mismatch"));
        }
        Ok(())
    }

    /// Verifies the chunk's bytes and splits them into records, which share their memory.
    pub fn decode(
        &self,
        mut bytes: Bytes,
        cipher: Option<&Cipher>,
    ) -> Result<BlockRecords, ObjectError> {
        const INVALID: ObjectError = ObjectError::Corrupt("invalid record length");
        self.verify(&bytes)?;
        if let Some(cipher) = cipher {
            let decrypted = cipher.decrypt(&self.first.to_le_bytes(), &bytes);
            bytes = decrypted.map_err(|_| ObjectError::Corrupt("decryption failed"))?;
        }
        let mut records = Vec::new();
        for position in self.first..self.first.saturating_add(self.records.into()) {
            let length = bytes.try_get_u32_le().map_err(|_| INVALID)? as usize;
            if length > bytes.len() {
                return Err(INVALID);
            }
            records.push((position, bytes.split_to(length)));
        }
        bytes.is_empty().then(|| records.into()).ok_or(INVALID)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Decodes `bytes` as the object that `encode` returned for `count` records from position 5.
    fn decode(
        bytes: &[u8],
        encoded: &(Bytes, u32),
        count: u64,
        cipher: Option<&Cipher>,
    ) -> Result<Vec<(u64, Bytes)>, ObjectError> {
        let mut records = Vec::new();
        for chunk in decode_header(bytes, encoded.1, encoded.0.len(), 5..5 + count)? {
            let stored = bytes.get(chunk.range.clone()).unwrap_or_default();
            records.extend_from_slice(&chunk.decode(Bytes::copy_from_slice(stored), cipher)?);
        }
        Ok(records)
    }

    #[test]
    fn object_round_trips_records_of_any_size() {
        for sizes in [
            vec![0],
            vec![400_000; 7],
            vec![1, 10 << 20, 0],
            vec![CHUNK_BYTES; 40],
        ] {
            let records: Vec<Bytes> = (0..)
                .zip(&sizes)
                .map(|(n, size)| vec![n; *size].into())
                .collect();
            let encoded = encode(9, 5, &records, None);
            let decoded = decode(&encoded.0, &encoded, sizes.len() as u64, None).unwrap();
            assert!(decoded.into_iter().eq((5..).zip(records)), "{sizes:?}");
        }
    }

    #[test]
    fn encoded_object_size_and_checksum_are_stable() {
        let (bytes, checksum) = encode(9, 5, &["one".into()], None);
        assert_eq!((bytes.len(), checksum), (655, 0x6db4_469d));
    }

    #[test]
    fn object_encryption_is_deterministic() {
        let (cipher, records) = (Cipher::new(&[1; 32]), [Bytes::from("a secret")]);
        let encoded = encode(9, 5, &records, Some(&cipher));
        assert_eq!(encode(9, 5, &records, Some(&cipher)), encoded);
        assert!(!encoded.0.windows(6).any(|window| window == b"secret"));
        assert_eq!(
            decode(&encoded.0, &encoded, 1, Some(&cipher)).unwrap()[0].1,
            records[0]
        );
        assert!(decode(&encoded.0, &encoded, 1, Some(&Cipher::new(&[2; 32]))).is_err());
    }

    #[test]
    fn any_truncation_or_changed_byte_in_an_object_is_detected() {
        let encoded = encode(9, 5, &["one".into(), "two".into()], None);
        for at in 0..encoded.0.len() {
            assert_eq!(
                decode(&encoded.0[..at], &encoded, 2, None),
                Err(ObjectError::Truncated)
            );
            let mut changed = encoded.0.to_vec();
            changed[at] ^= 1;
            assert!(matches!(
                decode(&changed, &encoded, 2, None),
                Err(ObjectError::Corrupt(_))
            ));
        }
    }

    proptest! {
        #[test]
        fn chunk_with_valid_checksum_is_fully_decoded_or_rejected(
            bytes in prop::collection::vec(prop_oneof![4 => Just(0), 1 => 0..6_u8], 0..16),
            records in 1..4_u32,
        ) {
            let (range, checksum) = (0..bytes.len(), crc32c::crc32c(&bytes));
            let chunk = Chunk { first: 1, records, range, checksum };
            if let Ok(decoded) = chunk.decode(bytes.into(), None) {
                let size: usize = decoded.iter().map(|(_, r)| LENGTH_PREFIX_BYTES + r.len()).sum();
                prop_assert_eq!((decoded.len(), size), (records as usize, chunk.range.len()));
            }
        }
    }
}
