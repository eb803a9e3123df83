//! Rejects sends early when a partition has no majority with free space, or when this node's disk falls behind, so that
//! receives and deletes, which free space, still work.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_storage::Space;
use levada_storage::space::{Headroom, LOW_SPACE_BYTES, Pressure, SpaceWatch};
use levada_types::{NodeId, PartitionId};

use crate::{RouteError, Router};

/// Sends are rejected when free space is below this many bytes.
pub const FREE_SPACE_RESERVE_BYTES: u64 = 256 * 1024 * 1024;
/// Maximum bytes of messages waiting to be written to this node's disk before sends are rejected. Only the node that
/// receives the send checks the limit: all members do similar work, so its disk is representative.
const UNWRITTEN_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// The interval at which free space is checked.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The check interval while free space is below [`LOW_SPACE_BYTES`]. A replica that is catching up could fill that
/// space within a second.
const LOW_SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The last bytes of the free space reserve, which only deletes, checkpoints and the catalog may use.
const CRITICAL_FREE_SPACE_BYTES: u64 = 64 * 1024 * 1024;
/// The free space that compaction must leave for the Raft log and the checkpoints.
const COMPACTION_MARGIN_BYTES: u64 = 16 * 1024 * 1024;

/// Returns the free and total space of a directory's file system.
pub type DiskSpaceProbe = dyn Fn(&Path) -> io::Result<Space> + Send + Sync;

impl Router {
    /// Whether this node's free space is below the reserve.
    pub fn is_disk_full(&self) -> bool {
        self.shared.disk_full.load(Ordering::Relaxed)
    }

    /// How urgently this node needs free disk space.
    pub fn space_pressure(&self) -> Pressure {
        self.records().blocks.headroom().pressure
    }

    /// The free disk space that a compaction or a checkpoint may use, excluding the space that unwritten blocks need.
    pub fn spare_bytes(&self) -> u64 {
        let blocks = &self.records().blocks;
        let unwritten = blocks.unwritten_bytes() as u64;
        blocks.headroom().bytes.saturating_sub(unwritten)
    }

    /// The reachable members whose free space is below the reserve.
    pub fn full_members(&self) -> BTreeSet<NodeId> {
        let mut full = self.members().full_peers();
        full.extend(self.is_disk_full().then(|| self.node()));
        full
    }

    /// Whether the partition has a live majority with free space.
    pub fn accepts_messages(&self, partition: PartitionId) -> bool {
        self.route(partition)
            .is_some_and(|route| route.is_healthy())
            && self.has_space(partition)
    }

    /// Whether the partition can store new messages without using any node's reserve.
    pub(crate) fn has_space(&self, partition: PartitionId) -> bool {
        let full = self.full_members();
        full.is_empty()
            || !self.replica_set(partition).iter().any(|n| full.contains(n))
            || self.has_majority_with_space(partition)
    }

    pub(crate) fn has_majority_with_space(&self, partition: PartitionId) -> bool {
        let (voters, unusable) = (
            self.voters_of(partition),
            &self.full_members() | &self.members().stalled(),
        );
        let healthy = voters
            .difference(&unusable)
            .filter(|node| self.is_healthy(Some(**node)));
        2 * healthy.count() > voters.len()
    }

    /// Chooses the nearest of a queue's or topic's partitions that has free space.
    ///
    /// # Errors
    /// Like [`Self::check_capacity`], if no partition accepts a send.
    pub fn partition_for_send(
        &self,
        partitions: &[PartitionId],
    ) -> Result<PartitionId, RouteError> {
        let mut partition = self
            .nearest_partition(partitions)
            .ok_or(RouteError::Unavailable)?;
        if !self.has_space(partition) {
            let mut others = partitions.to_vec();
            others.retain(|other| self.has_space(*other));
            partition = self
                .nearest_partition(&others)
                .ok_or(RouteError::DiskFull)?;
        }
        self.check_capacity(partition).map(|()| partition)
    }

    /// Rejects a send while the partition has no majority with free space, or this node's disk falls behind.
    ///
    /// # Errors
    /// [`RouteError::DiskFull`] or [`RouteError::Overloaded`].
    pub fn check_capacity(&self, partition: PartitionId) -> Result<(), RouteError> {
        if !self.has_space(partition) {
            return Err(RouteError::DiskFull);
        }
        let unwritten = &self.records().blocks.stats().unwritten_bytes;
        if unwritten.load(Ordering::Relaxed) > UNWRITTEN_BYTES_MAX {
            return Err(RouteError::Overloaded);
        }
        Ok(())
    }
}

/// Monitors free disk space until the node stops.
pub async fn watch_space(router: Router, dir: PathBuf, probe: Arc<DiskSpaceProbe>) {
    let mut space = SpaceWatch::new(FREE_SPACE_RESERVE_BYTES);
    loop {
        let mut interval = SPACE_CHECK_INTERVAL;
        match probe(&dir) {
            Ok(found) => {
                let has_space = space.accepts_writes(found);
                let was_full = router.shared.disk_full.swap(!has_space, Ordering::Relaxed);
                let unwritten = router.records().blocks.unwritten_bytes() as u64;
                router.limit_replication(
                    !has_space && found.free_bytes < CRITICAL_FREE_SPACE_BYTES + unwritten,
                );
                let pressure = match (has_space, found.free_bytes < LOW_SPACE_BYTES) {
                    (false, _) => Pressure::Full,
                    (true, true) => Pressure::Low,
                    (true, false) => Pressure::None,
                };
                let bytes = found.free_bytes.saturating_sub(COMPACTION_MARGIN_BYTES);
                router
                    .records()
                    .blocks
                    .set_headroom(Headroom { pressure, bytes });
                if pressure != Pressure::None {
                    interval = LOW_SPACE_CHECK_INTERVAL;
                }
                if was_full == has_space {
                    if has_space {
                        tracing::info!("disk space is available again");
                    } else {
                        tracing::error!(
                            "the disk is nearly full; this node stores no new messages until space is freed"
                        );
                    }
                }
            }
            Err(error) => tracing::warn!(%error, "failed to determine free disk space"),
        }
        tokio::time::sleep(interval).await;
    }
}
