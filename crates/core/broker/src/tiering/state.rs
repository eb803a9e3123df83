//! The state that the loops of the tiering worker share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_types::{NodeId, PartitionId};
use tokio::sync::watch;
use tokio::time::Instant;

/// How often each loop looks for work.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a failed upload or round of deletions is retried.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Timeout of a request that transfers no records.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The size of a shard that each replica has requested, and when.
type Limits = BTreeMap<(PartitionId, NodeId), (u64, Instant)>;

#[derive(Default)]
pub(crate) struct State {
    /// The latest check found the cluster's marker in the store. Uploads and deletions wait for that.
    pub(super) is_verified: AtomicBool,
    pub(super) local_bytes: AtomicU64,
    pub(super) uploaded_bytes: AtomicU64,
    limits: Mutex<Limits>,
    /// Held while a damaged object is uploaded again, so that only one is in memory.
    pub(super) reupload: Arc<tokio::sync::Mutex<()>>,
    pub(super) checks: Health,
    pub(super) uploads: Health,
    pub(super) deletes: Health,
}

impl State {
    pub(super) fn limits(&self) -> MutexGuard<'_, Limits> {
        self.limits.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The failures of one loop.
#[derive(Default)]
pub(super) struct Health {
    pub(super) errors: AtomicU64,
    current: watch::Sender<Option<String>>,
}

impl Health {
    /// Records the errors of a round.
    pub(super) fn record(&self, errors: impl IntoIterator<Item = String>) {
        let mut errors: Vec<_> = errors.into_iter().collect();
        self.errors.fetch_add(errors.len() as u64, Relaxed);
        self.set_error(errors.pop());
    }

    /// Replaces the reported error, and logs the start of a series of failures.
    pub(super) fn set_error(&self, error: Option<String>) {
        let previous = self.current.send_replace(error.clone());
        if let (None, Some(error)) = (previous, error.as_deref()) {
            tracing::warn!(
                error,
                "a tiered storage operation failed and will be retried"
            );
        }
    }

    pub(super) fn error(&self) -> Option<String> {
        self.current.borrow().clone()
    }
}
