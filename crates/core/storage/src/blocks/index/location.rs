//! Finds a block on disk, whether or not it is cached.

use super::{BlockId, BlockLocation, Index};

impl Index {
    /// The block's location on disk, or `None` if the block is dropped or not written yet.
    pub(in crate::blocks) fn current_location(&self, id: BlockId) -> Option<BlockLocation> {
        let block = self.blocks.get(&id).filter(|block| !block.dropped)?;
        block.location.clone()
    }
}
