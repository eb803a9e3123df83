//! Verifies and repairs one block, or the checkpoints, of this node (ADR 85). The broker's scrubber decides when.
//!
//! Only stored bytes that fail validation are damage. Data counts as lost only after every other replica has reported its
//! own copy as damaged.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Instant;

use levada_replica::{Blocking, Group};
use levada_storage::blocks::{BlockError, BlockStore};
pub use levada_storage::blocks::{BlockId, ScrubReader};
use levada_types::{RateLimiter, boxed};

use crate::records::refers_to;
use crate::{FREE_SPACE_RESERVE_BYTES, Router};

/// The free space that a temporary copy of the checkpoints must leave, so that it does not cause sends to be rejected.
const CHECKPOINT_COPY_RESERVE_BYTES: u64 = 2 * FREE_SPACE_RESERVE_BYTES;

/// The result of scrubbing one item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The item is intact, or has been deleted.
    Intact,
    /// The item was damaged, and has been replaced with a good copy.
    Repaired,
    /// An error prevented the item's verification.
    Unverified(String),
    /// The item is damaged, and a later repair may succeed.
    Damaged(String),
    /// The item is damaged, and no good copy exists.
    Lost(String),
}

pub(crate) fn is_damage(error: &BlockError) -> bool {
    matches!(error, BlockError::Corrupt { .. } | BlockError::Missing(_))
}

impl Router {
    /// Whether the local replica refers to a block.
    pub fn needs_block(&self, id: BlockId) -> bool {
        let group = self.replicas().group(id.partition);
        group.is_some_and(|group| group.read(|state| refers_to(state, id)))
    }

    /// Rereads a block from the disk, and repairs it if necessary.
    #[boxed]
    pub async fn scrub_block(&self, id: BlockId, reader: &mut ScrubReader) -> Verdict {
        let mut result = self.verify_block(id, reader).await;
        let group = self.replicas().group(id.partition);
        let Some(group) = group.filter(|_| self.needs_block(id)) else {
            return Verdict::Intact;
        };
        // A lagging replica can lack blocks whose deletion it has yet to apply, so catch up and verify again before
        // reporting damage.
        if matches!(result, Ok(Err(BlockError::Missing(_)))) {
            let is_healthy = self.is_healthy(group.leader());
            if !is_healthy || self.is_replication_paused() || self.catch_up(&group).await.is_err() {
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
        match self.needs_block(id) {
            true => verdict,
            false => Verdict::Intact,
        }
    }

    /// Evicts the files that `reader` has read from the page cache.
    #[boxed]
    pub async fn finish_scrub(&self, reader: ScrubReader) {
        // Eviction from the page cache is best effort, so ignore a failure.
        let _ = self.with_blocks(|store| store.finish_scrub(reader)).await;
    }

    async fn with_blocks<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BlockStore) -> T + Send + 'static,
    ) -> io::Result<T> {
        let store = self.records().blocks.clone();
        self.records().blocking.run(move || work(&store)).await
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
        let blocks = &self.records().blocks;
        let copy = match blocks.resident_block(id) {
            Some(cached) => Ok(cached.to_vec()),
            None => self.records().fetch_from_peers(group, id).await,
        };
        let records = match copy.map_err(|failure| failure.retry_reason) {
            Ok(records) => records,
            Err(Some(retry_reason)) => {
                return Verdict::Damaged(format!("{damage}; {retry_reason}"));
            }
            Err(None) => return Verdict::Lost(damage.to_string()),
        };
        // Do not repair on a full disk: the remaining space is needed for compaction.
        if self.is_disk_full() {
            return Verdict::Damaged(format!("{damage}; the disk is full, so free up space"));
        }
        self.records().replace_block(group, id, records);
        let synced = self.with_blocks(move |store| store.sync_partition(id.partition));
        if let Err(error) = synced.await.flatten() {
            return Verdict::Damaged(format!("{damage}; failed to write a good copy: {error}"));
        }
        self.shared.must_purge_log.store(true, Ordering::Relaxed);
        tracing::warn!(%damage, "the scrubber repaired a data block; check the disk");
        Verdict::Repaired
    }

    /// Rereads the checkpoints from the disk, and rewrites them from the in-memory state if they are damaged.
    #[boxed]
    pub async fn scrub_checkpoints(&self, bytes_per_sec: u64) -> Verdict {
        if self.is_disk_full() {
            let reason = "the disk has no space for a temporary copy; free up space";
            return Verdict::Unverified(reason.to_owned());
        }
        let (router, blocking) = (self.clone(), self.records().blocking);
        let scrub = move || {
            let limiter = RateLimiter::new(bytes_per_sec, 1, Instant::now());
            let throttle = |bytes: u64| {
                // When blocking work runs inline, a sleep would stall the whole node.
                if blocking == Blocking::OnThreads {
                    std::thread::sleep(limiter.reserve(bytes, Instant::now()));
                }
                match router.stop().is_cancelled() {
                    true => Err(io::Error::other("the node is stopping")),
                    false => Ok(()),
                }
            };
            let replicas = router.replicas();
            let Some(damage) =
                replicas.verify_checkpoints(CHECKPOINT_COPY_RESERVE_BYTES, &throttle)?
            else {
                return Ok(Verdict::Intact);
            };
            if let Err(error) = replicas.replace_checkpoints(CHECKPOINT_COPY_RESERVE_BYTES) {
                let reason = format!("{damage}; failed to replace the checkpoints: {error}");
                return Ok(Verdict::Damaged(reason));
            }
            tracing::warn!(
                damage,
                "the scrubber replaced damaged checkpoints; check the disk"
            );
            Ok(Verdict::Repaired)
        };
        let verdict = blocking.run(scrub).await.flatten();
        verdict.unwrap_or_else(|error| Verdict::Unverified(error.to_string()))
    }
}
