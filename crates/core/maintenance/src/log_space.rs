//! Shrinks the Raft log while disk space is low.
//!
//! The log normally retains hundreds of MiB of applied entries. Their files also hold stream payloads, so deleting a stream
//! frees nothing until the log has deleted them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_storage::LogStore;
use levada_storage::space::Pressure;
use tokio::time::{Instant, sleep};

use levada_router::Router;

use crate::Maintenance;
use crate::checkpoints::log_purge_error;

const PRESSURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between purges of the Raft log, each of which writes checkpoints of all partitions.
const PURGE_INTERVAL: Duration = Duration::from_secs(4);
/// The interval of purges while the disk is full, even if the log is short. Their checkpoints omit the deleted rows.
const FULL_DISK_PURGE_INTERVAL: Duration = Duration::from_secs(20);
/// How long to wait for Raft to purge its log, which it does in the background after a checkpoint.
const PURGE_DELAY: Duration = Duration::from_millis(200);
/// The free space needed to shrink the log, which copies the entries since the last two checkpoints out of old files.
const LOG_SHRINK_SPACE_BYTES: u64 = 128 << 20;
/// A replica with more unapplied entries than this is still replaying its log.
const UNAPPLIED_ENTRIES_MAX: u64 = 32;

/// Shrinks the Raft log whenever disk space is low, until the node stops.
pub(crate) async fn shrink_log(maintenance: Maintenance) {
    let (router, log) = (&maintenance.router, &maintenance.state.log);
    let (mut next_purge, mut next_full_disk_purge) = (Instant::now(), Instant::now());
    loop {
        sleep(PRESSURE_CHECK_INTERVAL).await;
        let (pressure, now) = (router.space_pressure(), Instant::now());
        let is_long = log.file_count() > log_files_max(pressure);
        let is_full = pressure == Pressure::Full;
        if pressure != Pressure::None {
            let deleted = maintenance.run_blocking(move |Maintenance { router, state }| {
                if is_long {
                    state.log.delete_spares();
                }
                router.records().blocks.detect_files_deleted_by_log();
            });
            if let Err(error) = deleted.await {
                tracing::warn!(%error, "failed to reclaim disk space");
            }
        }
        if now >= next_purge {
            let is_damaged = maintenance
                .state
                .must_purge_log
                .swap(false, Ordering::Relaxed);
            if is_long || is_damaged || (is_full && now >= next_full_disk_purge) {
                purge_and_shrink(router, log, is_full || is_damaged).await;
                next_purge = Instant::now() + PURGE_INTERVAL;
                next_full_disk_purge = Instant::now() + FULL_DISK_PURGE_INTERVAL;
            }
        }
    }
}

/// Maximum number of Raft log files (32 MiB each) at this disk space pressure. A longer log is purged.
fn log_files_max(pressure: Pressure) -> u64 {
    match pressure {
        Pressure::None => u64::MAX,
        Pressure::Low => 3,
        Pressure::Full => 1,
    }
}

/// Purges the applied entries of all partitions, and shrinks the log's files. With `is_urgent`, the entries that a
/// lagging member lacks are purged too.
async fn purge_and_shrink(router: &Router, log: &LogStore, is_urgent: bool) {
    let mut is_purged = is_urgent;
    for group in router.replicas().groups() {
        if router.spare_bytes() == 0 {
            return;
        }
        let purged = if is_urgent {
            group.purge_applied().await
        } else {
            group.release_log().await
        };
        if let Err(error) = &purged {
            log_purge_error(&group, error);
        }
        let status = group.status();
        let is_applied = status.last_log_index <= status.applied_index + UNAPPLIED_ENTRIES_MAX;
        is_purged &= purged.is_ok() && is_applied;
    }
    sleep(PURGE_DELAY).await;
    if is_purged || router.spare_bytes() >= LOG_SHRINK_SPACE_BYTES {
        log.shrink();
    }
}
