//! The state that the loops of the tiering worker share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use levada_types::{NodeId, PartitionId};
use tokio::sync::watch;
use tokio::time::Instant;

/// The limit on a shard's local bytes that each replica has requested, and the time of the request.
type RequestedLimits = BTreeMap<(PartitionId, NodeId), (u64, Instant)>;

#[derive(Default)]
pub(crate) struct State {
    /// Whether the latest check found the cluster's marker object in the store, and that this cluster owns the prefix.
    /// Uploads and deletions run only while this is set.
    pub(crate) is_store_verified: AtomicBool,
    /// The term of the prefix's owner record, if this node holds it; otherwise 0.
    pub(crate) owner_term: AtomicU64,
    /// The number of consecutive checks that found this node's takeover unopposed, if it has requested one. Locked while
    /// the owner record is read or written.
    pub(crate) takeover_checks: tokio::sync::Mutex<Option<u32>>,
    pub(crate) local_bytes: AtomicU64,
    pub(crate) uploaded_bytes: AtomicU64,
    limits: Mutex<RequestedLimits>,
    /// Held while a damaged object is uploaded again, so that only one is in memory.
    pub(crate) reupload: Arc<tokio::sync::Mutex<()>>,
    pub(crate) checks: LoopHealth,
    pub(crate) uploads: LoopHealth,
    pub(crate) deletes: LoopHealth,
}

impl State {
    pub(crate) fn limits(&self) -> MutexGuard<'_, RequestedLimits> {
        self.limits.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error count and current error of one loop of the tiering worker.
#[derive(Default)]
pub(crate) struct LoopHealth {
    pub(crate) errors: AtomicU64,
    current: watch::Sender<Option<String>>,
}

impl LoopHealth {
    /// Records the errors of one iteration.
    pub(crate) fn record(&self, errors: impl IntoIterator<Item = String>) {
        let mut errors: Vec<_> = errors.into_iter().collect();
        self.errors.fetch_add(errors.len() as u64, Relaxed);
        self.set_error(errors.pop());
    }

    /// Replaces the reported error, and logs the start of a series of failures.
    pub(crate) fn set_error(&self, error: Option<String>) {
        let previous = self.current.send_replace(error.clone());
        if let (None, Some(error)) = (previous, error.as_deref()) {
            tracing::warn!(
                error,
                "a tiered storage operation failed and will be retried"
            );
        }
    }

    pub(crate) fn error(&self) -> Option<String> {
        self.current.borrow().clone()
    }
}
