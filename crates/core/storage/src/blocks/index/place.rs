//! Finds a block on disk, whether or not it is cached.

use super::{BlockId, Index, Place};

impl Index {
    /// `None` if the block is dropped or not written yet.
    pub(in crate::blocks) fn current_place(&self, id: BlockId) -> Option<Place> {
        let block = self.blocks.get(&id).filter(|block| !block.dropped)?;
        block.place.clone()
    }
}
