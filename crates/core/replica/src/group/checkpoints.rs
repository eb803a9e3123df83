//! Writes checkpoints of a replica, and purges the log entries that they cover.
//!
//! The log normally retains the entries since the previous checkpoint, so that a member that lags a little needs no
//! snapshot. The `maintenance` crate decides when checkpoints are written. A failed one is logged, and purges nothing.

use std::io;
use std::time::Duration;

use levada_types::boxed;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::Instant;

use super::Group;
use crate::machine::CheckpointIndexes;

/// How long a purge waits for openraft to accept it.
const PURGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between attempts to trigger a snapshot. openraft ignores a trigger while it processes the previous one.
const TRIGGER_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// A new member replays a log of at most this size instead of receiving a snapshot.
const LEARNER_REPLAY_BYTES_MAX: u64 = 1024 * 1024;

impl Group {
    /// Writes a checkpoint, if anything was applied since the last, and purges the log up to the previous one.
    #[boxed]
    pub async fn checkpoint(&self) -> io::Result<()> {
        self.purge_through(self.save_checkpoint().await?.previous)
            .await
    }

    /// Like [`Self::checkpoint`], but purges the whole log of an idle partition.
    #[boxed]
    pub async fn release_log(&self) -> io::Result<()> {
        let CheckpointIndexes { newest, previous } = self.save_checkpoint().await?;
        // A member that lags would otherwise need a snapshot.
        let is_idle =
            self.applied.last_index() == newest && Some(self.replicated_index()) >= newest;
        self.purge_through(if is_idle { newest } else { previous })
            .await
    }

    /// Purges every entry that has been applied, even if a lagging member then needs a snapshot.
    #[boxed]
    pub async fn purge_applied(&self) -> io::Result<()> {
        self.purge_through(self.save_checkpoint().await?.newest)
            .await
    }

    /// What this replica counts against the node's memory.
    pub fn memory_usage(&self) -> levada_capacity::StateUsage {
        self.applied.memory_usage()
    }

    /// Why the last checkpoint of this replica has failed, if it has.
    pub fn checkpoint_failure(&self) -> Option<String> {
        self.applied.checkpoint_failure().clone()
    }

    /// Whether a read of the checkpoint has failed. The next checkpoint repairs that.
    pub fn has_damaged_checkpoint(&self) -> bool {
        self.applied.has_damaged_checkpoint()
    }

    /// Purges the start of a long log, so that a new member receives a snapshot instead of the log. Sending the log
    /// would delay client writes, which use the same Raft link, and the member would write every message to disk twice.
    pub(super) async fn compact_for_learner(&self) -> io::Result<()> {
        let mut indexes = *self.applied.checkpoint_indexes();
        if indexes.newest.is_none() && self.bytes_since_checkpoint() > LEARNER_REPLAY_BYTES_MAX {
            indexes = self.save_checkpoint().await?;
        }
        self.purge_through(indexes.previous.or(indexes.newest))
            .await
    }

    async fn save_checkpoint(&self) -> io::Result<CheckpointIndexes> {
        let newest = self.applied.checkpoint_indexes().newest;
        if newest < self.applied.last_index()
            || self.has_damaged_checkpoint()
            || self.checkpoint_failure().is_some()
        {
            let applied = self.applied.clone();
            self.applied
                .host
                .blocking
                .run(move || applied.save_checkpoint())
                .await??;
        }
        Ok(*self.applied.checkpoint_indexes())
    }

    /// Starts purging the log up to `index`, which a checkpoint must cover.
    async fn purge_through(&self, index: Option<u64>) -> io::Result<()> {
        let Some(index) = index else { return Ok(()) };
        let (trigger, deadline) = (self.raft.trigger(), Instant::now() + PURGE_TIMEOUT);
        let is_covered = move |snapshot: Option<crate::codec::LogId>| {
            snapshot.is_some_and(|last| last.index >= index)
        };
        // openraft purges only the entries that its last snapshot covers.
        while !is_covered(self.raft.metrics().borrow_watched().snapshot) {
            if Instant::now() >= deadline {
                let reason = format!(
                    "the purge of the Raft log timed out after {} s",
                    PURGE_TIMEOUT.as_secs()
                );
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
            trigger.snapshot().await.map_err(io::Error::other)?;
            let wait = self.raft.wait(Some(TRIGGER_RETRY_INTERVAL));
            let _in_time = wait
                .metrics(|metrics| is_covered(metrics.snapshot), "snapshot")
                .await;
        }
        trigger.purge_log(index).await.map_err(io::Error::other)
    }
}
