//! Writes checkpoints of a replica, and purges the log entries that they cover.
//!
//! The log is purged only up to the second-newest checkpoint, so that either of the two on disk suffices for a restart.
//! `node/background.rs` decides when checkpoints are written.

use std::io;
use std::time::Duration;

use levada_types::boxed;
use tokio::time::{Instant, timeout};

use super::Group;
use crate::machine::CheckpointIndexes;

/// Timeout for writing a checkpoint.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between attempts to trigger a checkpoint. openraft ignores a trigger until it has processed the completion
/// of the previous checkpoint.
const TRIGGER_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// A new member replays a log of at most this size instead of receiving a snapshot.
const LEARNER_REPLAY_BYTES_MAX: u64 = 1024 * 1024;

impl Group {
    /// Writes a checkpoint, if anything was applied since the last, and purges the log up to the previous one.
    #[boxed]
    pub async fn checkpoint(&self) -> io::Result<()> {
        let applied = self.applied.last_index();
        self.checkpoint_until(|checkpoint_indexes| checkpoint_indexes.newest >= applied)
            .await
    }

    /// Like [`Self::checkpoint`], but writes a second checkpoint of an idle partition. The log is purged up to the
    /// second-newest checkpoint, so this frees the whole log.
    #[boxed]
    pub async fn release_log(&self) -> io::Result<()> {
        self.checkpoint().await?;
        let newest = self.applied.checkpoint_indexes().borrow().newest;
        // Purge the whole log only if every member has replicated it. A lagging member would otherwise need a snapshot.
        if self.applied.last_index() == newest && Some(self.replicated_index()) >= newest {
            self.checkpoint_until(|checkpoint_indexes| checkpoint_indexes.previous >= newest)
                .await?;
        }
        Ok(())
    }

    /// Purges every entry that has been applied, even if a lagging member then needs a snapshot.
    #[boxed]
    pub async fn purge_applied(&self) -> io::Result<()> {
        let applied = self.applied.last_index();
        self.checkpoint_until(|checkpoint_indexes| checkpoint_indexes.previous >= applied)
            .await
    }

    /// Purges the start of a long log, so that a new member receives a snapshot instead of the log. Sending the log
    /// would delay client writes, which use the same Raft link, and the member would write every message to disk twice.
    pub(super) async fn compact_for_learner(&self) -> io::Result<()> {
        let has_checkpoint = self.applied.checkpoint_indexes().borrow().newest.is_some();
        if has_checkpoint || self.bytes_since_checkpoint() > LEARNER_REPLAY_BYTES_MAX {
            self.checkpoint_until(|checkpoint_indexes| checkpoint_indexes.previous.is_some())
                .await?;
        }
        Ok(())
    }

    async fn checkpoint_until(
        &self,
        is_enough: impl Fn(&CheckpointIndexes) -> bool,
    ) -> io::Result<()> {
        let trigger = self.raft.trigger();
        let mut checkpoint_indexes = self.applied.checkpoint_indexes();
        let until = Instant::now() + CHECKPOINT_TIMEOUT;
        while !is_enough(&checkpoint_indexes.borrow_and_update()) {
            if Instant::now() >= until {
                let reason = format!(
                    "the checkpoint timed out after {} s",
                    CHECKPOINT_TIMEOUT.as_secs()
                );
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
            trigger.snapshot().await.map_err(io::Error::other)?;
            let _in_time = timeout(TRIGGER_RETRY_INTERVAL, checkpoint_indexes.changed()).await;
        }
        let previous = checkpoint_indexes.borrow().previous;
        match previous {
            Some(index) => trigger.purge_log(index).await.map_err(io::Error::other),
            None => Ok(()),
        }
    }
}
