//! Shrinks the Raft log while disk space is low, and the checkpoints at regular intervals.
//!
//! The log normally retains hundreds of MiB of applied entries. Their files also hold stream payloads, so deleting a stream
//! frees nothing until the log has deleted them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_storage::LogStore;
use levada_storage::space::Pressure;
use tokio::time::{Instant, sleep};

use crate::Router;

const PRESSURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between purges of the Raft log, each of which writes checkpoints of all partitions.
const PURGE_INTERVAL: Duration = Duration::from_secs(4);
/// The interval at which the checkpoints' unused space is reclaimed while disk space is low. A node with a full disk
/// first writes new checkpoints, which omit the deleted rows.
const CHECKPOINT_RECLAIM_INTERVAL: Duration = Duration::from_secs(20);
/// The same interval with enough free space. sled's file grows even if its rows do not (ADR 3). The interval is long
/// because checking a large store reads many of its rows.
const CHECKPOINT_RECLAIM_INTERVAL_MAX: Duration = Duration::from_hours(1);
/// How long to wait for Raft to purge its log, which it does in the background after a checkpoint.
const PURGE_DELAY: Duration = Duration::from_millis(200);
/// The free space needed to shrink the log, which copies the entries since the last two checkpoints out of old files.
const LOG_SHRINK_SPACE_BYTES: u64 = 128 << 20;
/// A replica with more unapplied entries than this is still replaying its log.
const UNAPPLIED_ENTRIES_MAX: u64 = 32;

/// Shrinks the Raft log and the checkpoints, until the node stops.
pub async fn reclaim_space((router, log): (Router, Arc<LogStore>)) {
    let (mut next_purge, mut next_reclaim) = (Instant::now(), Instant::now());
    let mut reclaim_deadline = Instant::now() + CHECKPOINT_RECLAIM_INTERVAL_MAX;
    loop {
        sleep(PRESSURE_CHECK_INTERVAL).await;
        let (pressure, now) = (router.space_pressure(), Instant::now());
        let is_long = log.file_count() > log_files_max(pressure);
        let is_reclaim_due = pressure != Pressure::None && now >= next_reclaim;
        let is_full = pressure == Pressure::Full;
        if pressure != Pressure::None {
            let log = log.clone();
            run_blocking(&router, move |router| {
                if is_long {
                    log.delete_spares();
                }
                router.records().blocks.detect_files_deleted_by_log();
                Ok(())
            })
            .await;
        }
        if now >= next_purge {
            let is_damaged = router.shared.must_purge_log.swap(false, Ordering::Relaxed);
            if is_long || is_damaged || (is_full && is_reclaim_due) {
                purge_and_shrink(&router, &log, is_full || is_damaged).await;
                next_purge = Instant::now() + PURGE_INTERVAL;
            }
        }
        if is_reclaim_due || now >= reclaim_deadline {
            run_blocking(&router, |router| router.replicas().reclaim_checkpoints()).await;
            next_reclaim = Instant::now() + CHECKPOINT_RECLAIM_INTERVAL;
            reclaim_deadline = Instant::now() + CHECKPOINT_RECLAIM_INTERVAL_MAX;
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

async fn run_blocking(
    router: &Router,
    work: impl FnOnce(&Router) -> io::Result<()> + Send + 'static,
) {
    let (blocking, router) = (router.records().blocking, router.clone());
    if let Err(error) = blocking.run(move || work(&router)).await.flatten() {
        tracing::warn!(%error, "failed to reclaim disk space");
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
            tracing::error!(partition = %group.id(), %error, "failed to write a checkpoint");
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
