//! Scrubs a node's disk: first its checkpoints, then the blocks that its replicas refer to, in the order of their IDs.
//!
//! The list of blocks comes from the replicas rather than the block store, so it includes blocks that the store skipped
//! at startup because of a damaged header.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use levada_replica::block_id;
use levada_router::Router;
use levada_router::scrub::{BlockId, ScrubReader, Verdict};
use levada_types::PartitionId;

use super::options::ScrubSchedule;
use super::worker::{ScrubTarget, run};
use crate::broker::Broker;
use crate::state::scrub::progress::ScrubItem;

/// Verifies and repairs this node's disk on a schedule, until the node stops.
pub async fn scrub_disk(broker: Broker, schedule: ScrubSchedule) {
    let disk = DiskTarget {
        router: &broker.router,
        schedule,
        current_partition: None,
        blocks: VecDeque::new(),
        reader: ScrubReader::default(),
    };
    let stored = broker.router.replicas().scrub_progress();
    run(&broker, &broker.state.scrub.disk, schedule, disk, stored).await;
}

fn block_item(id: BlockId) -> ScrubItem {
    ScrubItem::Block {
        partition: id.partition.0,
        log: id.log,
        first: id.first,
    }
}

struct DiskTarget<'a> {
    router: &'a Router,
    schedule: ScrubSchedule,
    /// The partition whose blocks are being scrubbed.
    current_partition: Option<PartitionId>,
    /// The unchecked blocks of the current partition. Blocks created after they were listed are left to the next pass.
    blocks: VecDeque<BlockId>,
    reader: ScrubReader,
}

impl ScrubTarget for DiskTarget<'_> {
    const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
    const PROGRESS_SAVE_INTERVAL: Duration = Duration::from_secs(2);

    async fn total_bytes(&self) -> u64 {
        let blocks = &self.router.records().blocks;
        let groups = self.router.replicas().groups().into_iter();
        groups
            .map(|group| blocks.log_bytes(group.id(), 0..=u64::MAX))
            .sum()
    }

    async fn next(&mut self, cursor: Option<ScrubItem>) -> Result<Option<ScrubItem>, String> {
        let Some(cursor) = cursor.map(ScrubItem::block) else {
            return Ok(Some(ScrubItem::Checkpoints));
        };
        loop {
            if let Some(id) = self.blocks.pop_front() {
                return Ok(Some(block_item(id)));
            }
            let next = self.router.replicas().groups().into_iter().find(|group| {
                let id = Some(group.id());
                id > self.current_partition && id >= cursor.map(|block| block.partition)
            });
            self.current_partition = next.as_ref().map(|group| group.id());
            let Some(group) = next else {
                self.blocks = VecDeque::new();
                let reader = std::mem::take(&mut self.reader);
                self.router.finish_scrub(reader).await;
                return Ok(None);
            };
            let blocks = group.read(|state| state.blocks()).into_iter();
            let ids = blocks.map(|block| block_id(group.id(), block));
            self.blocks = ids.filter(|id| Some(*id) > cursor).collect();
        }
    }

    async fn check(&mut self, item: ScrubItem, is_retry: bool) -> (Verdict, u64) {
        let Some(id) = item.block() else {
            let rate = self.schedule.bytes_per_sec();
            return (self.router.scrub_checkpoints(rate).await, 0);
        };
        let bytes = self.router.records().blocks.bytes_in(id..=id);
        if !is_retry {
            return (self.router.scrub_block(id, &mut self.reader).await, bytes);
        }
        let mut reader = ScrubReader::default();
        let verdict = self.router.scrub_block(id, &mut reader).await;
        self.router.finish_scrub(reader).await;
        (verdict, bytes)
    }

    async fn next_failed_read(&self) -> ScrubItem {
        block_item(self.router.records().failed_reads.take().await)
    }

    async fn save_progress(&self, progress: Bytes) -> Result<(), String> {
        self.router.replicas().store_scrub_progress(progress);
        Ok(())
    }
}
