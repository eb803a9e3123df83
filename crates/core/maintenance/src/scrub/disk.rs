//! Scrubs a node's disk: first its checkpoints, then the blocks that its replicas refer to, in the order of their IDs.
//!
//! The list of blocks comes from the replicas rather than the block store, so it includes blocks that the store skipped
//! at startup because of a damaged header.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use levada_replica::block_id;
use levada_storage::blocks::{BlockId, ScrubReader};
use levada_storage::{NODE_STATE, StateKey};
use levada_types::PartitionId;

use super::options::ScrubSchedule;
use super::progress::{ScrubItem, Verdict};
use super::worker::{ScrubTarget, run};
use crate::Maintenance;

/// The key of the progress in the log's [`NODE_STATE`].
const PROGRESS_KEY: StateKey = StateKey::new(0x20).expect("the key is not reserved");
pub(super) const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Verifies and repairs this node's disk on a schedule, until the node stops.
pub(crate) async fn scrub_disk(maintenance: Maintenance, schedule: ScrubSchedule) {
    let disk = DiskTarget {
        maintenance: &maintenance,
        schedule,
        current_partition: None,
        blocks: VecDeque::new(),
        reader: ScrubReader::default(),
    };
    let stored = maintenance.state.log.state(NODE_STATE, PROGRESS_KEY);
    run(
        &maintenance,
        &maintenance.state.disk_scrubber,
        schedule,
        disk,
        stored,
    )
    .await;
}

struct DiskTarget<'a> {
    maintenance: &'a Maintenance,
    schedule: ScrubSchedule,
    /// The partition whose blocks are being scrubbed.
    current_partition: Option<PartitionId>,
    /// The unchecked blocks of the current partition. Blocks created after they were listed are left to the next pass.
    blocks: VecDeque<BlockId>,
    reader: ScrubReader,
}

impl ScrubTarget for DiskTarget<'_> {
    const RETRY_DELAY_MAX: Duration = RETRY_DELAY_MAX;
    const PROGRESS_SAVE_INTERVAL: Duration = Duration::from_secs(2);

    async fn total_bytes(&self) -> u64 {
        let blocks = &self.maintenance.router.records().blocks;
        let groups = self.maintenance.router.replicas().groups().into_iter();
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
                return Ok(Some(id.into()));
            }
            let next = self
                .maintenance
                .router
                .replicas()
                .groups()
                .into_iter()
                .find(|group| {
                    let id = Some(group.id());
                    id > self.current_partition && id >= cursor.map(|block| block.partition)
                });
            self.current_partition = next.as_ref().map(|group| group.id());
            let Some(group) = next else {
                self.blocks = VecDeque::new();
                let reader = std::mem::take(&mut self.reader);
                self.maintenance.finish_scrub(reader).await;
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
            return (self.maintenance.scrub_checkpoints(rate).await, 0);
        };
        let bytes = self.maintenance.router.records().blocks.bytes_in(id..=id);
        let verdict = match is_retry {
            true => self.maintenance.scrub_one_block(id).await,
            false => self.maintenance.scrub_block(id, &mut self.reader).await,
        };
        (verdict, bytes)
    }

    async fn next_failed_read(&self) -> ScrubItem {
        self.maintenance.state.failed_reads.take().await.into()
    }

    async fn save_progress(&self, progress: Bytes) -> Result<(), String> {
        let log = &self.maintenance.state.log;
        // `put_state` blocks while the log's write queue is full. A deferred value is stored with the next write.
        if log.stats().queue_bytes.load(Ordering::Relaxed) == 0 {
            log.put_state(NODE_STATE, PROGRESS_KEY, progress, Box::new(drop));
        } else {
            log.defer_state(NODE_STATE, PROGRESS_KEY, progress);
        }
        Ok(())
    }
}
