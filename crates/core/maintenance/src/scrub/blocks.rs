//! Verifies and repairs the blocks of this node (ADR 85).
//!
//! Only stored bytes that fail validation are damage. Data counts as lost only after every other replica has reported its
//! own copy as damaged.

use std::io;
use std::sync::atomic::Ordering;

use futures::StreamExt as _;
use levada_replica::{Group, block_id};
use levada_storage::blocks::{BlockError, BlockId, BlockStore, ScrubReader};
use levada_types::boxed;

use super::disk::RETRY_DELAY_MAX;
use super::progress::{ScrubItem, Verdict};
use crate::Maintenance;
use crate::repair::{fetch_from_peers, is_damage, needs_block, replace_block};

/// The number of missing blocks that are repaired at a time, so that they share their syncs.
const CONCURRENT_REPAIRS: usize = 8;

impl Maintenance {
    /// Tries once to repair every block that a local replica refers to and the disk lacks. The scrubber reports and
    /// retries those that remain. Reads no intact block.
    #[boxed]
    pub async fn repair_missing_blocks(&self) {
        for group in self.router.replicas().groups() {
            let blocks = group.read(|state| state.blocks()).into_iter();
            let mut missing = Vec::from_iter(blocks.map(|block| block_id(group.id(), block)));
            missing.retain(|id| !self.router.records().blocks.contains(*id));
            let repair = |id| async move {
                let verdict = self.scrub_one_block(id).await;
                self.state
                    .disk_scrubber
                    .record(ScrubItem::from(id), verdict, RETRY_DELAY_MAX);
            };
            futures::stream::iter(missing)
                .for_each_concurrent(CONCURRENT_REPAIRS, repair)
                .await;
        }
    }

    /// Like [`Self::scrub_block`], outside a pass.
    pub(super) async fn scrub_one_block(&self, id: BlockId) -> Verdict {
        let mut reader = ScrubReader::default();
        let verdict = self.scrub_block(id, &mut reader).await;
        self.finish_scrub(reader).await;
        verdict
    }

    /// Rereads a block from the disk, and repairs it if necessary.
    #[boxed]
    pub(super) async fn scrub_block(&self, id: BlockId, reader: &mut ScrubReader) -> Verdict {
        let mut result = self.verify_block(id, reader).await;
        let group = self.router.replicas().group(id.partition);
        let Some(group) = group.filter(|_| needs_block(&self.router, id)) else {
            return Verdict::Intact;
        };
        // A lagging replica can lack blocks whose deletion it has yet to apply, so catch up and verify again before
        // reporting damage.
        if matches!(result, Ok(Err(BlockError::Missing(_)))) {
            let is_healthy = self.router.is_healthy(group.leader());
            if !is_healthy
                || self.router.is_replication_paused()
                || self.router.catch_up(&group).await.is_err()
            {
                let partition = id.partition;
                return Verdict::Unverified(format!("the replica of {partition} is catching up"));
            }
            result = self.verify_block(id, reader).await;
        }
        let verdict = match result {
            Ok(Ok(())) => return Verdict::Intact,
            Ok(Err(error)) if is_damage(&error) => self.repair_block(&group, id, &error).await,
            Ok(Err(error)) => Verdict::Unverified(format!("failed to read {error}")),
            Err(error) => Verdict::Unverified(error.to_string()),
        };
        match needs_block(&self.router, id) {
            true => verdict,
            false => Verdict::Intact,
        }
    }

    /// Evicts the files that `reader` has read from the page cache.
    #[boxed]
    pub(super) async fn finish_scrub(&self, reader: ScrubReader) {
        // Eviction from the page cache is best effort, so ignore a failure.
        let _ = self.with_blocks(|store| store.finish_scrub(reader)).await;
    }

    async fn with_blocks<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BlockStore) -> T + Send + 'static,
    ) -> io::Result<T> {
        let store = self.router.records().blocks.clone();
        self.router
            .records()
            .blocking
            .run(move || work(&store))
            .await
    }

    async fn verify_block(
        &self,
        id: BlockId,
        reader: &mut ScrubReader,
    ) -> io::Result<Result<(), BlockError>> {
        let mut moved = std::mem::take(reader);
        let verified = self.with_blocks(move |store| (store.verify_block(id, &mut moved), moved));
        let (result, moved) = verified.await?;
        *reader = moved;
        Ok(result)
    }

    async fn repair_block(&self, group: &Group, id: BlockId, damage: &BlockError) -> Verdict {
        let blocks = &self.router.records().blocks;
        let copy = match blocks.resident_block(id) {
            Some(cached) => Ok(cached.to_vec()),
            None => fetch_from_peers(self.router.records(), group, id).await,
        };
        let records = match copy.map_err(|failure| failure.retry_reason) {
            Ok(records) => records,
            Err(Some(retry_reason)) => {
                return Verdict::Damaged(format!("{damage}; {retry_reason}"));
            }
            Err(None) => return Verdict::Lost(damage.to_string()),
        };
        // Do not repair on a full disk: the remaining space is needed for compaction.
        if self.router.is_disk_full() {
            return Verdict::Damaged(format!("{damage}; the disk is full, so free up space"));
        }
        replace_block(self.router.records(), group, id, records);
        let synced = self.with_blocks(move |store| store.sync_partition(id.partition));
        if let Err(error) = synced.await.flatten() {
            return Verdict::Damaged(format!("{damage}; failed to write a good copy: {error}"));
        }
        self.state.must_purge_log.store(true, Ordering::Relaxed);
        tracing::warn!(%damage, "the scrubber repaired a data block; check the disk");
        Verdict::Repaired
    }
}
