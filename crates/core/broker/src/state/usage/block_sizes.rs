//! The total size of a log's blocks, maintained incrementally so that a long backlog is not scanned for each measurement.
//!
//! A block never grows, and new blocks are only appended.

use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct BlockSizes {
    /// The size of each block by its first position; 0 until the size is known.
    sizes: BTreeMap<u64, u64>,
    /// Blocks that have not been found in the block store yet.
    unmeasured_blocks: Vec<u64>,
    total: u64,
}

impl BlockSizes {
    /// The first position of the newest known block, or 0.
    pub(crate) fn newest_block(&self) -> u64 {
        self.sizes.last_key_value().map_or(0, |(first, _)| *first)
    }

    /// Adds the blocks after [`Self::newest_block`], and removes deleted blocks until `count` remain.
    pub(crate) fn update(
        &mut self,
        appended: impl Iterator<Item = u64>,
        count: usize,
        exists: impl Fn(u64) -> bool,
    ) {
        for first in appended {
            self.sizes.insert(first, 0);
            self.unmeasured_blocks.push(first);
        }
        // Most deletions are at the front, so the scan stops early.
        let deleted = self.sizes.keys().copied().filter(|first| !exists(*first));
        let deleted: Vec<u64> = deleted
            .take(self.sizes.len().saturating_sub(count))
            .collect();
        for first in deleted {
            self.total -= self.sizes.remove(&first).unwrap_or(0);
        }
    }

    /// Looks up the unknown sizes, and returns the total.
    pub(crate) fn total(&mut self, size_of: impl Fn(u64) -> Option<u64>) -> u64 {
        for first in std::mem::take(&mut self.unmeasured_blocks) {
            match (self.sizes.get_mut(&first), size_of(first)) {
                (Some(slot), Some(size)) => {
                    *slot = size;
                    self.total += size;
                }
                (Some(_), None) => self.unmeasured_blocks.push(first),
                (None, _) => {}
            }
        }
        self.total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_size_tracks_appended_deleted_and_initially_missing_blocks() {
        let mut sizes = BlockSizes::default();
        // In this test, a block's size in bytes equals its first position.
        let mut measure = |blocks: &[u64], missing: u64| {
            let newest_block = sizes.newest_block();
            let appended = blocks.iter().copied().filter(|first| *first > newest_block);
            sizes.update(appended, blocks.len(), |first| blocks.contains(&first));
            sizes.total(|first| (first != missing).then_some(first))
        };
        assert_eq!(measure(&[1, 2, 4], 4), 3);
        assert_eq!(measure(&[1, 2, 4], 0), 7);
        assert_eq!(measure(&[1, 4, 8], 0), 13);
        assert_eq!(measure(&[4, 16], 16), 4);
        assert_eq!(measure(&[], 0), 0);
    }
}
