//! Measures the free disk space, less what the node has accepted but not written yet.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_capacity::{Demand, Level};
use levada_storage::Space;
use levada_storage::space::{Headroom, LOW_SPACE_BYTES, Pressure, SpaceWatch};
use levada_types::{NodeId, PartitionId};

use crate::{RouteError, Router};

/// Below this much free space, the disk counts as full, and the accounts that use the most cannot add data.
pub const FREE_SPACE_RESERVE_BYTES: u64 = 256 * 1024 * 1024;
/// The part of the reserve that the other accounts may use.
pub(super) const ACCOUNT_RESERVE_BYTES: u64 = 64 * 1024 * 1024;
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
        self.disk_level() >= Level::Limited
    }

    pub(super) fn disk_level(&self) -> Level {
        Level::from_number(self.shared.capacity.disk_level.load(Ordering::Relaxed))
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

    /// Whether the partition has a live majority with free space, and memory on all its replicas.
    pub fn accepts_messages(&self, partition: PartitionId) -> bool {
        self.route(partition)
            .is_some_and(|route| route.is_healthy())
            && self.has_space(partition)
            && self
                .rejecting_memory_level(partition, Demand::New(None))
                .is_none()
    }

    /// Whether the partition can store new messages without using any node's reserve.
    pub(crate) fn has_space(&self, partition: PartitionId) -> bool {
        let full = self.full_members();
        full.is_empty()
            || !self.replica_set(partition).iter().any(|n| full.contains(n))
            || self.has_majority_with_space(partition)
    }

    pub(crate) fn has_majority_with_space(&self, partition: PartitionId) -> bool {
        self.has_majority_without(partition, &self.full_members())
    }

    pub(super) fn has_majority_without(
        &self,
        partition: PartitionId,
        excluded: &BTreeSet<NodeId>,
    ) -> bool {
        let (voters, unusable) = (
            self.voters_of(partition),
            excluded | &self.members().stalled(),
        );
        let healthy = voters
            .difference(&unusable)
            .filter(|node| self.is_healthy(Some(**node)));
        2 * healthy.count() > voters.len()
    }

    /// Chooses the nearest of a queue's or topic's partitions, preferably one that has free space.
    pub fn partition_for_send(
        &self,
        partitions: &[PartitionId],
    ) -> Result<PartitionId, RouteError> {
        let nearest = self
            .nearest_partition(partitions)
            .ok_or(RouteError::Unavailable)?;
        if self.has_space(nearest) {
            return Ok(nearest);
        }
        let mut others = partitions.to_vec();
        others.retain(|other| self.has_space(*other));
        Ok(self.nearest_partition(&others).unwrap_or(nearest))
    }
}

fn level_of(has_space: bool, available: u64) -> Level {
    match available {
        _ if has_space => Level::Normal,
        ..CRITICAL_FREE_SPACE_BYTES => Level::Exhausted,
        _ if available < FREE_SPACE_RESERVE_BYTES - ACCOUNT_RESERVE_BYTES => Level::Full,
        _ => Level::Limited,
    }
}

/// Monitors free disk space until the node stops.
pub async fn watch_space(router: Router, dir: PathBuf, probe: Arc<DiskSpaceProbe>) {
    let mut space = SpaceWatch::new(FREE_SPACE_RESERVE_BYTES);
    loop {
        let mut interval = SPACE_CHECK_INTERVAL;
        match probe(&dir) {
            Ok(found) => {
                let unwritten = router.records().blocks.unwritten_bytes() as u64;
                let available = found
                    .free_bytes
                    .saturating_sub(unwritten + router.memory().state().unsaved);
                let has_space = space.accepts_writes(Space {
                    free_bytes: available,
                    ..found
                });
                let was_full = router.is_disk_full();
                let level = level_of(has_space, available) as u32;
                router
                    .shared
                    .capacity
                    .disk_level
                    .store(level, Ordering::Relaxed);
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
