//! Reads that let a replica remove deleted messages and blobs from its own blocks. The replicated state is unaffected.

use super::Partition;
use super::queue::{Index, index};
use crate::BlockRef;
use crate::proto::Record;

impl Partition {
    /// The candidates for compaction, each with its live record count: blocks of queues and blob stores that have a
    /// deleted record and are at most `live_percent_max` percent live.
    pub fn sparse_blocks(&self, live_percent_max: u64) -> Vec<(BlockRef, u32)> {
        let queues = self.queues.values().map(|queue| &queue.log);
        queues
            .chain(self.tables.values().map(|table| &table.blobs.log))
            .flat_map(|log| log.sparse_blocks(live_percent_max))
            .collect()
    }

    /// The positions of the live records among a block's `records`. `None` if their number differs from the block's
    /// live count, for example while one of them is delayed.
    pub fn live_positions(&self, block: BlockRef, records: &[Record]) -> Option<Vec<u64>> {
        let (log, live): (_, Vec<u64>) = if let Some(table) = self.tables.get(&block.queue) {
            let positions = records.iter().map(|record| record.position);
            let live = positions.filter(|position| table.blobs.is_live(*position));
            (&table.blobs.log, live.collect())
        } else {
            let queue = self.queues.get(&block.queue)?;
            let live = records.iter().filter(|record| {
                queue.log.is_pinned(record.position)
                    || index!(&queue.index, contains(&record.group, record.position))
            });
            (&queue.log, live.map(|record| record.position).collect())
        };
        (live.len() == log.live_count_in_block(block.first)? as usize).then_some(live)
    }
}
