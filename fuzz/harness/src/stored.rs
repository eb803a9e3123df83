//! The formats that are read back from an object store: tiered objects and the deltas of incremental backups.

#[path = "../../../crates/core/cluster/src/backup/incremental/delta.rs"]
mod delta;

use bytes::Bytes;
use levada_storage::object::{self, HEADER_BYTES};
use prost::Message as _;

use delta::Delta;

/// A base and an encoded delta. The second part is also the target of a round trip.
pub fn backup_delta(data: &[u8]) -> bool {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    let base = parts.next().unwrap_or_default();
    let rest = parts.next().unwrap_or_default();
    let restored = Delta::between(base, rest).apply(base);
    assert_eq!(restored.as_deref(), Some(rest));
    Delta::decode(rest).is_ok_and(|delta| delta.apply(base).is_some())
}

/// A record count of one byte, and the content of a chunk. The checksums are computed, so that the decoder is reached.
pub fn tiered_object(data: &[u8]) -> bool {
    let Some((&count, content)) = data.split_first() else {
        return false;
    };
    let decode_entries = |entries: &[u8]| {
        let mut header = b"LVDTIER1".to_vec();
        header.extend_from_slice(entries);
        header.resize(HEADER_BYTES, 0);
        let size = HEADER_BYTES + content.len();
        object::decode_header(&header, crc32c::crc32c(&header), size, 0..u64::from(count))
    };
    // The content doubles as arbitrary header entries.
    for chunk in decode_entries(content).unwrap_or_default() {
        assert!(chunk.range.end <= HEADER_BYTES + content.len());
    }
    let mut entry = 0_u64.to_le_bytes().to_vec();
    for field in [
        u32::from(count),
        content.len() as u32,
        crc32c::crc32c(content),
    ] {
        entry.extend_from_slice(&field.to_le_bytes());
    }
    let decoded = decode_entries(&entry)
        .and_then(|chunks| chunks[0].decode(Bytes::copy_from_slice(content), None));
    if let Ok(records) = &decoded {
        assert_eq!(records.len(), usize::from(count));
    }
    decoded.is_ok()
}
