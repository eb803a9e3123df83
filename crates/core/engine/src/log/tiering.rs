//! Moves the oldest blocks of a shard's log to tiered storage, and back. The time index still covers their positions.

use super::{BlockMeta, Log};
use crate::effects::Effects;

impl Log {
    /// The first and last position of each block, oldest first.
    pub(crate) fn block_extents(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.blocks.iter().map(|(first, meta)| (*first, meta.last))
    }

    /// Whether `first..=last` starts at the oldest block and ends exactly at the end of a block.
    pub(crate) fn starts_with_blocks(&self, first: u64, last: u64) -> bool {
        let end = self.blocks.range(..=last).next_back();
        self.live_lower_bound() == first && end.is_some_and(|(_, meta)| meta.last == last)
    }

    /// Removes the blocks up to position `last`, whose records are now in tiered storage.
    pub(crate) fn offload_through(&mut self, last: u64, effects: &mut Effects) {
        while self
            .blocks
            .first_key_value()
            .is_some_and(|(_, meta)| meta.last <= last)
            && let Some((first, _)) = self.blocks.pop_first()
        {
            effects.tiered.push(self.block(first));
        }
    }

    /// Adds a block that was restored from tiered storage.
    pub(crate) fn insert_block(&mut self, first: u64, last: u64) {
        let live = u32::try_from(last - first + 1).unwrap_or(u32::MAX);
        self.blocks.insert(first, BlockMeta { last, live });
    }
}
