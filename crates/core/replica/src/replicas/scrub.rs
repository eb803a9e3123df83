//! The scrubber's access to the checkpoint database, and to its own progress in the log (ADR 85).

use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use levada_storage::checkpoint::Throttle;
use levada_storage::{NODE_STATE, StateKey};

use super::Replicas;

/// The key of the scrub progress in [`NODE_STATE`]. Older versions preserve and ignore it.
const SCRUB_PROGRESS_KEY: StateKey = StateKey::new(0x20).expect("the key is not reserved");

impl Replicas {
    /// Rereads the checkpoints from the disk, and describes their damage, if any. Blocks the thread.
    pub fn verify_checkpoints(
        &self,
        reserve_bytes: u64,
        throttle: &Throttle<'_>,
    ) -> io::Result<Option<String>> {
        self.checkpoints.verify(reserve_bytes, throttle)
    }

    /// Rewrites all checkpoints from the in-memory state of their replicas. Blocks the thread.
    pub fn replace_checkpoints(&self, reserve_bytes: u64) -> io::Result<()> {
        self.checkpoints.replace(reserve_bytes, &|partition| {
            let group = self.group(partition).ok_or_else(|| {
                io::Error::other(format!("{partition} is being opened or removed"))
            })?;
            group.applied.capture_checkpoint()
        })
    }

    /// The scrub progress that [`Self::store_scrub_progress`] last stored.
    pub fn scrub_progress(&self) -> Option<Bytes> {
        self.log.state(NODE_STATE, SCRUB_PROGRESS_KEY)
    }

    /// Stores the scrub progress in the log, in the background.
    pub fn store_scrub_progress(&self, value: Bytes) {
        // `put_state` blocks while the log's write queue is full, so use it only if the queue is empty. Otherwise the
        // value is stored with the next write.
        if self.log.stats().queue_bytes.load(Ordering::Relaxed) == 0 {
            self.log
                .put_state(NODE_STATE, SCRUB_PROGRESS_KEY, value, Box::new(drop));
        } else {
            self.log.defer_state(NODE_STATE, SCRUB_PROGRESS_KEY, value);
        }
    }
}
