//! Expiry times for writes that are made under a lease.
//!
//! A process can be paused after it has checked its lease, and send a write long after another node has taken over. The
//! partition's leader therefore discards a proposal that arrives after its expiry time.

tokio::task_local! {
    static EXPIRES_AT_MS: u64;
}

/// Runs `poll` with an expiry time for the writes that it submits on this task. They fail unless they reach their
/// leader by `expires_at_ms`, in cluster time.
pub fn with_write_expiry<T>(expires_at_ms: u64, poll: impl FnOnce() -> T) -> T {
    EXPIRES_AT_MS.sync_scope(expires_at_ms, poll)
}

/// The expiry time of a write that is submitted now.
pub(crate) fn current() -> Option<u64> {
    EXPIRES_AT_MS.try_with(|at_ms| *at_ms).ok()
}
