//! The layout of a block in a segment file.
//!
//! ```text
//! offset  0 magic "LVDBLOCK"   8 salt   16 sequence   24 log   32 first   40 payload length
//!        48 partition   52 version   56 count   60 payload CRC32C   64 header CRC32C   68 link CRC32C
//! payload: count x { position u64, length u32 }, then the records, concatenated; encrypted as a whole if the store is
//! ```
//!
//! In a [linked block](super::linked), the count has its highest bit set, and the payload starts with a link { file id
//! u64, bytes u32 }, which the payload length includes. Linked blocks use the same version number, because an older
//! release would find no valid block in their segments, and delete them.
//!
//! Numbers are little endian. A block starts at a multiple of [`ALIGNMENT`], so that the next block can be found after
//! a corrupt header. The salt is a random number per segment, stored in the file name, so that a message that mimics a
//! block cannot be mistaken for one.

use bytes::Bytes;
use levada_types::PartitionId;

use super::block::{BlockId, BlockRecords};
use crate::cipher::Cipher;

/// Blocks start at multiples of this, the smallest disk sector size.
pub(super) const ALIGNMENT: u64 = 512;
/// The size of a block header in bytes.
pub(super) const HEADER_LEN: usize = 72;
const MAGIC: &[u8; 8] = b"LVDBLOCK";
const VERSION: u32 = 1;
const HEADER_CRC_OFFSET: usize = 64;
const LINKED_FLAG: u32 = 1 << 31;
/// The size of an encoded [`Link`] in bytes.
pub(super) const LINK_LEN: usize = 12;
pub(super) const TABLE_ROW_LEN: usize = 12;

/// The Raft log file that holds a linked block's payloads, and the total size of those payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) file: u64,
    pub(super) bytes: u32,
}

impl Link {
    fn encode(self) -> Vec<u8> {
        [&self.file.to_le_bytes()[..], &self.bytes.to_le_bytes()].concat()
    }

    fn decode(encoded: &[u8], crc: u32) -> Option<Self> {
        let (file, rest) = encoded.split_first_chunk()?;
        let link = Self {
            file: u64::from_le_bytes(*file),
            bytes: u32::from_le_bytes(*rest.first_chunk()?),
        };
        (crc32c::crc32c(&encoded[..LINK_LEN]) == crc).then_some(link)
    }
}

/// The header of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) id: BlockId,
    /// Increases with every block written. Of two stored versions of a block, the one with the higher sequence is
    /// newer.
    pub(super) sequence: u64,
    pub(super) count: u32,
    pub(super) payload_len: u64,
    pub(super) payload_crc: u32,
    pub(super) link: Option<Link>,
}

impl Header {
    /// Bytes of the payload, including those in a linked file.
    pub(super) fn total_payload_bytes(&self) -> u64 {
        self.payload_len + self.link.map_or(0, |link| link.bytes.into())
    }

    /// The size of the block's records in bytes, excluding the table of their positions and lengths.
    pub(super) fn record_bytes(&self) -> u64 {
        self.total_payload_bytes()
            .saturating_sub(u64::from(self.count) * TABLE_ROW_LEN as u64)
    }

    /// Bytes from the start of this block to the start of the next.
    pub(super) fn padded_len(&self) -> u64 {
        aligned(HEADER_LEN as u64 + self.payload_len)
    }

    fn encode(&self, salt: u64) -> [u8; HEADER_LEN] {
        let mut out = [0; HEADER_LEN];
        out[..8].copy_from_slice(MAGIC);
        let words = [
            salt,
            self.sequence,
            self.id.log,
            self.id.first,
            self.payload_len,
        ];
        for (n, word) in words.into_iter().enumerate() {
            out[8 + n * 8..16 + n * 8].copy_from_slice(&word.to_le_bytes());
        }
        let count = self.count | self.link.map_or(0, |_| LINKED_FLAG);
        let halves = [self.id.partition.0, VERSION, count, self.payload_crc];
        for (n, half) in halves.into_iter().enumerate() {
            out[48 + n * 4..52 + n * 4].copy_from_slice(&half.to_le_bytes());
        }
        let crc = crc32c::crc32c(&out[..HEADER_CRC_OFFSET]);
        out[HEADER_CRC_OFFSET..HEADER_CRC_OFFSET + 4].copy_from_slice(&crc.to_le_bytes());
        if let Some(link) = self.link {
            out[HEADER_CRC_OFFSET + 4..]
                .copy_from_slice(&crc32c::crc32c(&link.encode()).to_le_bytes());
        }
        out
    }

    /// Decodes a header. Returns `None` unless it is intact and has this segment's salt.
    pub(super) fn decode(bytes: &[u8], salt: u64) -> Option<Self> {
        let (bytes, rest) = bytes.split_first_chunk::<HEADER_LEN>()?;
        let word = |at: usize| bytes[at..at + 8].try_into().map(u64::from_le_bytes).ok();
        let half = |at: usize| bytes[at..at + 4].try_into().map(u32::from_le_bytes).ok();
        let intact = bytes.starts_with(MAGIC)
            && half(HEADER_CRC_OFFSET)? == crc32c::crc32c(&bytes[..HEADER_CRC_OFFSET])
            && word(8)? == salt
            && half(52)? == VERSION;
        if !intact {
            return None;
        }
        Some(Self {
            id: BlockId {
                partition: PartitionId(half(48)?),
                log: word(24)?,
                first: word(32)?,
            },
            sequence: word(16)?,
            payload_len: word(40)?,
            count: half(56)? & !LINKED_FLAG,
            link: match half(56)? & LINKED_FLAG {
                0 => None,
                _ => Some(Link::decode(rest, half(HEADER_CRC_OFFSET + 4)?)?),
            },
            payload_crc: half(60)?,
        })
    }
}

/// The associated data for encrypting a block, which binds the ciphertext to the block's ID.
fn associated_data(id: BlockId) -> [u8; 20] {
    let mut aad = [0; 20];
    aad[..4].copy_from_slice(&id.partition.0.to_le_bytes());
    aad[4..12].copy_from_slice(&id.log.to_le_bytes());
    aad[12..].copy_from_slice(&id.first.to_le_bytes());
    aad
}

/// Rounds `len` up to a multiple of [`ALIGNMENT`].
pub(super) fn aligned(len: u64) -> u64 {
    len.next_multiple_of(ALIGNMENT)
}

/// Appends an encoded block to `out`, and pads it to [`ALIGNMENT`]. The length of `out` must already be aligned.
/// Returns the header.
pub(super) fn encode(
    out: &mut Vec<u8>,
    salt: u64,
    sequence: u64,
    id: BlockId,
    records: &[(u64, Bytes)],
    link: Option<Link>,
    cipher: Option<&Cipher>,
) -> Header {
    let start = out.len();
    out.resize(start + HEADER_LEN, 0);
    let payload = out.len();
    out.extend(link.into_iter().flat_map(Link::encode));
    let table = out.len();
    let bytes: usize = records.iter().map(|(_, record)| record.len()).sum();
    out.reserve(records.len() * TABLE_ROW_LEN + bytes + ALIGNMENT as usize);
    for (position, record) in records {
        out.extend_from_slice(&position.to_le_bytes());
        out.extend_from_slice(&(record.len() as u32).to_le_bytes());
    }
    for (_, record) in records {
        out.extend_from_slice(record);
    }
    if let Some(cipher) = cipher {
        let ciphertext = cipher.encrypt(&associated_data(id), &out[table..]);
        out.truncate(table);
        out.extend_from_slice(&ciphertext);
    }
    let header = Header {
        id,
        sequence,
        count: records.len() as u32,
        link,
        payload_len: (out.len() - payload) as u64,
        payload_crc: crc32c::crc32c(&out[payload..]),
    };
    out[start..payload].copy_from_slice(&header.encode(salt));
    out.resize(start + header.padded_len() as usize, 0);
    header
}

/// Verifies a payload against its header and splits it into records, which share its memory.
pub(super) fn decode_payload(
    header: &Header,
    payload: &Bytes,
    cipher: Option<&Cipher>,
) -> Result<BlockRecords, String> {
    if payload.len() as u64 != header.payload_len {
        return Err(format!(
            "the block is truncated: found {} of {} bytes",
            payload.len(),
            header.payload_len
        ));
    }
    let crc = crc32c::crc32c(payload);
    if crc != header.payload_crc {
        return Err(format!(
            "checksum mismatch: computed {crc:#010x}, expected {:#010x}",
            header.payload_crc
        ));
    }
    let payload = &payload.slice(header.link.map_or(0, |_| LINK_LEN).min(payload.len())..);
    let decrypted = cipher.map(|cipher| cipher.decrypt(&associated_data(header.id), payload));
    let decrypted = decrypted.transpose().map_err(|e| e.to_string())?;
    let payload = decrypted.as_ref().unwrap_or(payload);
    // The checksum matches, so only a bug in the writer could make the record table invalid. It is validated anyway.
    let mismatch = || "the block's record index does not match its length".to_owned();
    let count = header.count as usize;
    let mut at = count
        .checked_mul(TABLE_ROW_LEN)
        .filter(|&t| t <= payload.len())
        .ok_or_else(mismatch)?;
    let mut records = Vec::with_capacity(count);
    for row in payload[..at].as_chunks::<TABLE_ROW_LEN>().0 {
        let (position, len) = row.split_at(8);
        let position = u64::from_le_bytes(position.try_into().map_err(|_| mismatch())?);
        let len = u32::from_le_bytes(len.try_into().map_err(|_| mismatch())?) as usize;
        if payload.len() - at < len {
            return Err(mismatch());
        }
        records.push((position, payload.slice(at..at + len)));
        at += len;
    }
    if at == payload.len() {
        Ok(records.into())
    } else {
        Err(mismatch())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: BlockId = BlockId {
        partition: PartitionId(3),
        log: 9,
        first: 100,
    };

    fn block() -> (Vec<u8>, Header) {
        let mut out = Vec::new();
        let records = [(100, Bytes::from_static(b"one")), (107, Bytes::new())];
        let header = encode(&mut out, 42, 5, ID, &records, None, None);
        (out, header)
    }

    #[test]
    fn block_round_trips() {
        let (bytes, header) = block();
        assert_eq!(bytes.len() as u64, ALIGNMENT);
        assert_eq!(Header::decode(&bytes, 42), Some(header));
        assert_eq!((header.id, header.sequence, header.count), (ID, 5, 2));
        let payload = Bytes::copy_from_slice(&bytes[HEADER_LEN..HEADER_LEN + 27]);
        let records = decode_payload(&header, &payload, None).unwrap();
        assert_eq!(records[0], (100, Bytes::from_static(b"one")));
        assert_eq!(records[1], (107, Bytes::new()));
    }

    #[test]
    fn encrypted_block_round_trips_without_exposing_plaintext() {
        let cipher = Cipher::new(&[1; 32]);
        let mut out = Vec::new();
        let records = [(100, Bytes::from_static(b"a secret"))];
        let header = encode(&mut out, 42, 5, ID, &records, None, Some(&cipher));
        assert!(!out.windows(8).any(|w| w == b"a secret"));
        let payload = Bytes::from(out).slice(HEADER_LEN..HEADER_LEN + header.payload_len as usize);
        assert_eq!(
            decode_payload(&header, &payload, Some(&cipher)).unwrap()[..],
            records
        );
        assert!(decode_payload(&header, &payload, None).is_err());
    }

    #[test]
    fn header_with_wrong_salt_is_rejected() {
        assert_eq!(Header::decode(&block().0, 43), None);
    }

    #[test]
    fn any_flipped_bit_in_a_block_is_detected() {
        let (bytes, header) = block();
        for at in 0..(HEADER_LEN + 27) * 8 {
            let mut bytes = bytes.clone();
            bytes[at / 8] ^= 1 << (at % 8);
            if at / 8 < HEADER_CRC_OFFSET + 4 {
                assert_eq!(Header::decode(&bytes, 42), None, "bit {at}");
            } else if at / 8 >= HEADER_LEN {
                let payload = Bytes::copy_from_slice(&bytes[HEADER_LEN..HEADER_LEN + 27]);
                assert!(decode_payload(&header, &payload, None).is_err(), "bit {at}");
            }
        }
    }

    #[test]
    fn record_table_that_mismatches_payload_length_is_rejected() {
        let mut payload = vec![0_u8; TABLE_ROW_LEN];
        payload[8] = 200;
        let payload = Bytes::from(payload);
        let header = |count| Header {
            link: None,
            id: ID,
            sequence: 1,
            count,
            payload_len: payload.len() as u64,
            payload_crc: crc32c::crc32c(&payload),
        };
        assert!(decode_payload(&header(1), &payload, None).is_err());
        assert!(decode_payload(&header(u32::MAX), &payload, None).is_err());
        assert!(decode_payload(&header(0), &payload, None).is_err());
    }
}
