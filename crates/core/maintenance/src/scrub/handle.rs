//! The state that a node's scrubbers share with status requests.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;

use super::progress::{Progress, ScrubItem, Verdict};

/// The state of a running scrubber.
#[derive(Clone)]
pub(crate) struct RunningScrubber {
    pub(crate) interval: Duration,
    pub(crate) progress: Progress,
    pub(crate) list_error: Option<String>,
    pub(crate) save_error: Option<String>,
}

/// The state that a scrubber shares with requests. It is empty while the scrubber does not run on this node.
#[derive(Default)]
pub(crate) struct ScrubberHandle {
    active: Mutex<Option<RunningScrubber>>,
    /// Wakes the idle scrubber.
    pub(crate) changed: Notify,
}

impl ScrubberHandle {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<RunningScrubber>> {
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the result of a check that the scrubber has not made itself.
    pub(crate) fn record(&self, item: ScrubItem, verdict: Verdict, retry_max: Duration) {
        if let Some(active) = &mut *self.lock() {
            active.progress.record(item, verdict, retry_max);
            self.changed.notify_one();
        }
    }

    /// Starts a pass, unless one is running.
    pub(crate) fn request_pass(&self, now_ms: u64) {
        if let Some(active) = &mut *self.lock() {
            active.progress.start(now_ms);
            self.changed.notify_one();
        }
    }
}
