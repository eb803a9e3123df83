//! A read-only view of the space that a log occupies.

use std::ops::Bound;

use levada_types::ResourceId;

use super::Log;
use crate::BlockRef;

/// The space used by a log's in-memory records, and the list of its blocks. Block sizes come from the block store.
#[derive(Clone, Copy)]
pub struct Footprint<'a>(pub(crate) &'a Log);

impl<'a> Footprint<'a> {
    /// The ID of the queue, shard or topic.
    pub fn log(self) -> ResourceId {
        self.0.queue
    }

    /// Bytes of the records that are not in a block.
    pub fn tail_bytes(self) -> u64 {
        self.0.tail_bytes as u64
    }

    /// The number of blocks.
    pub fn block_count(self) -> usize {
        self.0.blocks.len()
    }

    /// Whether a block starts at `first`.
    pub fn has_block(self, first: u64) -> bool {
        self.0.blocks.contains_key(&first)
    }

    /// The first positions of the blocks that start after `position`, in order.
    pub fn blocks_after(self, position: u64) -> impl Iterator<Item = u64> + 'a {
        let range = (Bound::Excluded(position), Bound::Unbounded);
        self.0.blocks.range(range).map(|(first, _)| *first)
    }
}

impl Log {
    /// The blocks that contain deleted records and are at most `live_percent_max` percent full, each with its number of
    /// remaining records.
    pub(crate) fn sparse_blocks(
        &self,
        live_percent_max: u64,
    ) -> impl Iterator<Item = (BlockRef, u32)> {
        self.blocks
            .iter()
            .filter(move |(first, meta)| {
                let (live, positions) = (u64::from(meta.live), meta.last - **first + 1);
                live < positions && 100 * live <= positions.saturating_mul(live_percent_max)
            })
            .map(|(first, meta)| (self.block(*first), meta.live))
    }

    /// The number of live records in the block that starts at `first`.
    pub(crate) fn live_count_in_block(&self, first: u64) -> Option<u32> {
        Some(self.blocks.get(&first)?.live)
    }

    /// Whether an outbox refers to the position.
    pub(crate) fn is_pinned(&self, position: u64) -> bool {
        self.pin_counts.contains_key(&position)
    }
}
