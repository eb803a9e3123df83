//! Reads that let a replica remove deleted messages from its own blocks. The replicated state is unaffected.

use super::Partition;
use super::queue::{Index, index};
use crate::BlockRef;
use crate::proto::Record;

impl Partition {
    /// The blocks of queues in which at most half of the positions are live, with the number of live records.
    pub fn sparse_blocks(&self) -> Vec<(BlockRef, u32)> {
        self.queues
            .values()
            .flat_map(|queue| queue.log.sparse_blocks())
            .collect()
    }

    /// The positions of the live ones among a block's `records`. `None` if they do not account for the block's live count,
    /// as while one of them is delayed.
    pub fn live_positions(&self, block: BlockRef, records: &[Record]) -> Option<Vec<u64>> {
        let queue = self.queues.get(&block.queue)?;
        let live = records.iter().filter(|record| {
            queue.log.is_held(record.position)
                || index!(&queue.index, contains(&record.group, record.position))
        });
        let live: Vec<u64> = live.map(|record| record.position).collect();
        (live.len() == queue.log.live_in(block.first)? as usize).then_some(live)
    }
}
