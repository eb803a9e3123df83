//! The state that a node's scrubbers share with status requests.

pub(crate) mod progress;

use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;

use self::progress::Progress;

/// The state of a node's scrubbers.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) disk: ScrubberHandle,
    pub(crate) tiered: ScrubberHandle,
    /// Whether the node verifies tiered objects while it leads the catalog.
    pub(crate) is_tiered_enabled: AtomicBool,
}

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
    pub(crate) pass_requested: Notify,
}

impl ScrubberHandle {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<RunningScrubber>> {
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a pass, unless one is running.
    pub(crate) fn request_pass(&self, now_ms: u64) {
        if let Some(active) = &mut *self.lock() {
            active.progress.start(now_ms);
            self.pass_requested.notify_one();
        }
    }
}
