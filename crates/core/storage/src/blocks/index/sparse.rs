//! Finds the blocks and segments whose space can be reclaimed by rewriting them.

use std::time::Instant;

use super::{BlockId, BlockOptions, Index};
use crate::blocks::StoredBlock;

/// A segment is sparse if less than one in this many of its bytes is live.
const SPARSE_DIVISOR: u64 = 4;
/// A linked log file is sparse below this share. Its other entries would otherwise stay for a stream's whole retention.
const LOG_LIVE_PERCENT_MIN: u64 = 60;
/// Segments that are small but not sparse are left alone up to this many: each restart begins a new one.
const SMALL_SEGMENTS_MAX: usize = 32;
/// The segment that is being written can be sparse once it has this size.
const OPEN_SEGMENT_BYTES_MIN: u64 = 1 << 20;

impl Index {
    pub(in crate::blocks) fn stored(&self, id: BlockId) -> Option<StoredBlock> {
        let block = self.blocks.get(&id).filter(|block| block.pins == 0)?;
        let place = block.place.as_ref()?;
        Some(StoredBlock {
            segment: place.segment,
            records: place.header.count,
        })
    }

    /// The segment that is most worth copying, if any is.
    pub(in crate::blocks) fn sparse(&mut self, options: &BlockOptions) -> Option<u64> {
        let now = Instant::now();
        for segment in self.segments.values_mut() {
            let is_sparse = if segment.file.is_log {
                segment.live_bytes * 100 < segment.bytes * LOG_LIVE_PERCENT_MIN
            } else {
                segment.live_bytes.saturating_mul(SPARSE_DIVISOR) < segment.bytes
            };
            if (segment.sealed || segment.bytes >= OPEN_SEGMENT_BYTES_MIN) && is_sparse {
                segment.sparse_since.get_or_insert(now);
            } else {
                segment.sparse_since = None;
            }
        }
        let is_due = |since| now.duration_since(since) >= options.copy_delay;
        let movable = || self.segments.iter().filter(|(_, s)| !s.stuck);
        let sparse = movable()
            .filter(|(_, s)| s.sparse_since.is_some_and(is_due))
            .min_by_key(|(_, s)| s.live_bytes);
        if let Some((number, _)) = sparse {
            return Some(*number);
        }
        let segment_bytes = options.segment_bytes;
        let small = || {
            movable()
                .filter(|(_, s)| s.sealed && s.bytes.saturating_mul(SPARSE_DIVISOR) < segment_bytes)
        };
        if small().count() <= SMALL_SEGMENTS_MAX {
            return None;
        }
        small()
            .min_by_key(|(_, s)| s.bytes)
            .map(|(number, _)| *number)
    }
}
