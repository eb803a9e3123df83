//! Backup support in a replica: pausing writes, and preserving the state at a log index.

use std::sync::Arc;
use std::time::Duration;

use levada_types::boxed;
use tokio::sync::OwnedRwLockWriteGuard;

use super::Group;
use crate::backup::{CutPoint, FrozenState};

/// Delays a leader's new writes until it is dropped.
pub struct WriteBarrier {
    _guard: OwnedRwLockWriteGuard<()>,
}

impl Group {
    /// Delays new writes, and waits until those in flight are applied. Returns `None` after `timeout`.
    #[boxed]
    pub async fn pause_writes(&self, timeout: Duration) -> Option<WriteBarrier> {
        let pause = async {
            let barrier = WriteBarrier {
                _guard: self.writes.clone().write_owned().await,
            };
            // A cancelled write releases the lock before its entry is applied, so also wait until the whole log is
            // applied.
            self.wait_applied(self.status().last_log_index, timeout)
                .await
                .then_some(barrier)
        };
        tokio::time::timeout(timeout, pause).await.ok()?
    }

    /// Preserves the state at log index `index` for a backup, or the current state if the replica has already applied
    /// later entries.
    pub fn cut_point(&self, index: u64) -> Arc<CutPoint> {
        self.applied.add_cut_point(index)
    }

    /// Returns the captured state at a backup's cut point. Returns `None` if the replica has not reached that log
    /// index, or skipped it by installing a snapshot. Blocks the thread.
    pub fn freeze(&self, point: &CutPoint) -> Option<Arc<FrozenState>> {
        self.applied.freeze_cut_points();
        point.frozen.get().cloned()
    }
}
