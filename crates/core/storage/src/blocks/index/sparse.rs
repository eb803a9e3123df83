//! Finds the blocks and segments whose space can be reclaimed by rewriting them.

use std::path::PathBuf;
use std::time::Instant;

use super::{BlockId, BlockOptions, Index};
use crate::blocks::StoredBlock;
use crate::blocks::segment::{BlockLocation, Segment};

/// A segment is sparse if its live bytes are less than its size divided by this.
const SPARSE_DIVISOR: u64 = 4;
/// A linked Raft log file is sparse if less than this percentage of it is live. The threshold is high, because the
/// file's other entries would otherwise occupy the disk for a stream's whole retention period.
const LOG_LIVE_PERCENT_MIN: u64 = 60;
/// Maximum number of small segments. Beyond it, they are merged even if they are not sparse. They accumulate because
/// each restart creates a new segment.
const SMALL_SEGMENTS_MAX: usize = 32;
/// Minimum size of the segment that is being written before it can be compacted for having few live bytes.
const OPEN_SEGMENT_BYTES_MIN: u64 = 1 << 20;
/// A full segment is compacted incrementally in this many steps. With the default segment size, each copies 4 MiB.
const COMPACTION_STEPS_PER_SEGMENT: u64 = 16;

impl Index {
    pub(in crate::blocks) fn stored(&self, id: BlockId) -> Option<StoredBlock> {
        let block = self.blocks.get(&id).filter(|block| block.pins == 0)?;
        let location = block.location.as_ref()?;
        Some(StoredBlock {
            segment: location.segment,
            records: location.header.count,
        })
    }

    /// Selects the best segment to compact. Skips segments whose next blocks to copy would not fit in the free space.
    pub(in crate::blocks) fn next_segment_to_compact(
        &mut self,
        options: &BlockOptions,
    ) -> Option<u64> {
        let now = Instant::now();
        for segment in self.segments.values_mut() {
            if is_sparse(segment) {
                segment.sparse_since.get_or_insert(now);
            } else {
                segment.sparse_since = None;
            }
        }
        let (headroom, segment_bytes) = (self.headroom, options.segment_bytes);
        let movable = || {
            let fits =
                |s: &Segment| s.live_bytes.min(compaction_step_bytes(s, options)) <= headroom.bytes;
            let segments = self.segments.iter();
            segments.filter(move |(_, s)| !s.has_unmovable_block() && fits(s))
        };
        let is_due = |since| now.duration_since(since) >= options.compaction_delay;
        let is_urgent = |s: &Segment| {
            // Count the open segment as full size. While it is small, a little garbage would otherwise trigger
            // compaction repeatedly.
            let bytes = if s.sealed { s.bytes } else { segment_bytes };
            let dead_bytes = s.bytes.saturating_sub(s.live_bytes);
            !s.is_shared_with_log && headroom.pressure.justifies_compaction(dead_bytes, bytes)
        };
        let sparse = movable()
            .filter(|(_, s)| s.sparse_since.is_some_and(is_due) || is_urgent(s))
            .min_by_key(|(_, s)| s.live_bytes * 1_000 / s.bytes.max(1));
        if let Some((number, _)) = sparse {
            return Some(*number);
        }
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

    /// Selects the last blocks of a segment for the next compaction step, sorted by key.
    pub(in crate::blocks) fn plan_compaction_step(
        &self,
        number: u64,
        options: &BlockOptions,
    ) -> CompactionStep {
        let mut step = CompactionStep::default();
        let Some(segment) = self.segments.get(&number) else {
            return step;
        };
        let mut bytes = 0;
        for (key, id) in segment.live.iter().rev() {
            let block = self.blocks.get(id);
            let current = block.and_then(|block| Some((block.put, block.location.as_ref()?)));
            // An older version of a block stays until the new one is durable.
            let Some((put, location)) = current.filter(|(_, location)| {
                location.extents().any(|at| (at.0, at.1) == (number, *key))
            }) else {
                continue;
            };
            if bytes >= compaction_step_bytes(segment, options) {
                step.start = key + location.header.padded_len();
                break;
            }
            bytes += location.header.padded_len();
            step.blocks.push((put, location.clone()));
        }
        step.blocks.reverse();
        step
    }

    /// Finishes a compaction step whose blocks were copied. Returns the segment's path if its file should be truncated
    /// to `start`.
    pub(in crate::blocks) fn finish_compaction_step(
        &mut self,
        number: u64,
        start: u64,
    ) -> Option<PathBuf> {
        let segment = self.segments.get_mut(&number)?;
        segment.unmovable_block = segment.live.range(start..).next_back().map(|(key, _)| *key);
        if segment.unmovable_block.is_some() || start == 0 {
            return None;
        }
        self.disk_bytes -= segment.bytes.saturating_sub(start);
        segment.bytes = segment.bytes.min(start);
        Some(segment.file.path.clone())
    }

    /// The segment number and path of each hard-linked file that the Raft log may not have deleted yet.
    pub(in crate::blocks) fn files_shared_with_log(&self) -> Vec<(u64, PathBuf)> {
        let shared = self.segments.iter().filter(|(_, s)| s.is_shared_with_log);
        shared.map(|(n, s)| (*n, s.file.path.clone())).collect()
    }
}

/// The blocks that one step of a compaction moves.
#[derive(Default)]
pub(in crate::blocks) struct CompactionStep {
    /// The `Block::put` number and the disk location of each block to move.
    pub(in crate::blocks) blocks: Vec<(u64, BlockLocation)>,
    /// The offset to which the segment file can be truncated once the blocks have been moved.
    pub(in crate::blocks) start: u64,
}

/// The bytes to copy in one compaction step. A linked Raft log file is copied in a single step, because the index lacks
/// the offsets needed to truncate it.
fn compaction_step_bytes(segment: &Segment, options: &BlockOptions) -> u64 {
    if segment.file.is_raft_log {
        return u64::MAX;
    }
    options.segment_bytes.div_ceil(COMPACTION_STEPS_PER_SEGMENT)
}

fn is_sparse(segment: &Segment) -> bool {
    if segment.file.is_raft_log {
        return segment.live_bytes * 100 < segment.bytes * LOG_LIVE_PERCENT_MIN;
    }
    (segment.sealed || segment.bytes >= OPEN_SEGMENT_BYTES_MIN)
        && segment.live_bytes.saturating_mul(SPARSE_DIVISOR) < segment.bytes
}
