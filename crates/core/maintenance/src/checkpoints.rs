//! Decides when checkpoints are written, and releases their unused space.
//!
//! Checkpoints are triggered by bytes across all partitions, because that bounds what a restart replays. Entries vary
//! in size, and a limit per partition would be multiplied by their number.
//!
//! - Above `UNCHECKPOINTED_BYTES_MAX`, the partitions with the most to replay are checkpointed.
//! - Above the log's purge threshold, so are those that hold its oldest files, before raft-engine has to copy their
//!   entries.
//! - If unsaved changes take much of the memory or of the free disk space, so are the partitions with the most.
//! - A failed or damaged checkpoint is written again after `RETRY_DELAY`.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use levada_replica::Group;
use levada_router::Router;
use levada_types::PartitionId;
use tokio::time::{Instant, sleep};

use crate::Maintenance;

/// Maximum bytes of proposals since the last checkpoints, summed over all partitions: roughly what a restart replays.
const UNCHECKPOINTED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Unsaved changes may take one of this many parts of the free disk space, and at least this many bytes.
const UNSAVED_SHARE: u64 = 8;
const UNSAVED_BYTES_MIN: u64 = 1 << 20;
/// A partition with anything to replay is checkpointed this often, so that the log can be purged.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(600);
/// Interval at which to check whether checkpoints or reclamation are due.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks for partitions whose old entries prevent the deletion of log files. It is short because, at
/// full load, the log fills one file per interval, and must rewrite the old entries once it has nine files.
const LOG_RELEASE_INTERVAL: Duration = Duration::from_millis(250);
/// Delay after a failed checkpoint or reclamation.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// When the partitions whose last checkpoint has failed may try again.
#[derive(Default)]
struct Retries(BTreeMap<PartitionId, Instant>);

impl Retries {
    async fn attempt(&mut self, group: &Group, checkpoint: impl Future<Output = io::Result<()>>) {
        if self
            .0
            .get(&group.id())
            .is_some_and(|due| Instant::now() < *due)
        {
            return;
        }
        self.0.remove(&group.id());
        if let Err(error) = checkpoint.await {
            self.0.insert(group.id(), Instant::now() + RETRY_DELAY);
            log_purge_error(group, &error);
        }
    }
}

/// Logs an error unless it is that of a save, which the replica logs itself.
pub(crate) fn log_purge_error(group: &Group, error: &io::Error) {
    if group.checkpoint_failure().is_none() {
        tracing::warn!(partition = %group.id(), %error, "failed to purge the Raft log");
    }
}

/// Writes the checkpoints that release the most memory, while unsaved changes take too much.
async fn release_memory(router: &Router, retries: &mut Retries) {
    let memory = router.memory();
    let bytes_max = memory
        .movable_state_limit()
        .min(router.spare_bytes() / UNSAVED_SHARE)
        .max(UNSAVED_BYTES_MIN);
    if memory.state().checkpoint_bytes() <= bytes_max {
        return;
    }
    let mut groups = router.replicas().groups();
    groups.sort_by_cached_key(|group| std::cmp::Reverse(group.memory_usage().checkpoint_bytes()));
    for group in groups {
        if memory.state().checkpoint_bytes() > bytes_max / 2 {
            retries.attempt(&group, group.checkpoint()).await;
        }
    }
}

/// Writes checkpoints when a restart would have much to replay, or when old entries prevent the deletion of log files.
pub(crate) async fn write_checkpoints(maintenance: Maintenance) {
    let replicas = maintenance.router.replicas();
    let (mut last_full_pass, mut retries) = (Instant::now(), Retries::default());
    loop {
        for _ in 0..POLL_INTERVAL.as_millis() / LOG_RELEASE_INTERVAL.as_millis() {
            sleep(LOG_RELEASE_INTERVAL).await;
            for group in replicas.take_checkpoint_requests() {
                retries.attempt(&group, group.release_log()).await;
            }
            release_memory(&maintenance.router, &mut retries).await;
        }
        let mut groups = Vec::from_iter(
            replicas
                .groups()
                .into_iter()
                .map(|group| (group.bytes_since_checkpoint(), group)),
        );
        groups.sort_by_key(|(bytes, _)| std::cmp::Reverse(*bytes));
        let mut total: u64 = groups.iter().map(|(bytes, _)| bytes).sum();
        let is_full_pass = last_full_pass.elapsed() >= CHECKPOINT_INTERVAL;
        for (bytes, group) in groups {
            let is_due = bytes > 0 && (total >= UNCHECKPOINTED_BYTES_MAX || is_full_pass);
            if is_due || group.has_damaged_checkpoint() || group.checkpoint_failure().is_some() {
                total -= bytes;
                retries.attempt(&group, group.checkpoint()).await;
            }
        }
        if is_full_pass {
            last_full_pass = Instant::now();
        }
    }
}

/// Releases the space of replaced pages, one file at a time.
pub(crate) async fn reclaim_pages(maintenance: Maintenance) {
    let mut has_failed = false;
    loop {
        let step = maintenance.run_blocking(|maintenance| {
            let spare_bytes = maintenance.router.spare_bytes() / 2;
            Ok(maintenance.state.checkpoints.reclaim(spare_bytes)?)
        });
        let result = step.await.flatten();
        match &result {
            Ok(true) => tokio::task::yield_now().await,
            Ok(false) => sleep(POLL_INTERVAL).await,
            Err(error) => {
                if !has_failed {
                    tracing::warn!(%error, "failed to release the unused space of the checkpoints; will retry");
                }
                sleep(RETRY_DELAY).await;
            }
        }
        has_failed = result.is_err();
    }
}
