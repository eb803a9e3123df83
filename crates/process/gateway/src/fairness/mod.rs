//! Keeps one account's requests from delaying those of others, and from delaying Raft's heartbeats.
//!
//! The scheduler runs ready tasks in order, and partitions commit writes in order, so a request waits behind everything
//! that has started before it. A busy node therefore lets the excess wait here, where each account has its own queue.

mod sharing;
#[cfg(test)]
mod tests;
mod write_limit;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use levada_capacity::FairSemaphore;
use levada_types::AccountId;

use self::sharing::Sharing;
use self::write_limit::WriteLimit;
pub(crate) use self::write_limit::WriteSlot;
use crate::front::Gateway;

/// The small requests that start in one round of the scheduler, for each core. One account gets half.
const STARTS_PER_CORE: usize = 16;
/// A body of this size takes about as long as a small request takes in total.
const BYTES_PER_REQUEST: usize = 32 << 10;
/// Up to this many requests in progress delay others too little to be worth limiting.
const UNLIMITED_REQUESTS_MAX: usize = 8;
/// Actions with these prefixes store data, and never wait for anything else.
const WRITE_PREFIXES: [&str; 6] = [
    "Send",
    "Put",
    "Publish",
    "BatchWrite",
    "TransactWrite",
    "UpdateItem",
];

/// Paces the start of a node's API calls.
#[derive(Debug)]
pub(crate) struct Fairness {
    starts: FairSemaphore,
    writes: WriteLimit,
    pub(crate) sharing: Arc<Sharing>,
    in_progress: AtomicUsize,
}

/// Counts a call as in progress until it is dropped.
pub(crate) struct Turn<'a> {
    in_progress: &'a AtomicUsize,
    pub(crate) write: Option<WriteSlot<'a>>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.in_progress.fetch_sub(1, Relaxed);
    }
}

impl Fairness {
    pub(crate) fn new(cores: usize) -> Self {
        Self {
            starts: FairSemaphore::new(cores * STARTS_PER_CORE),
            writes: WriteLimit::new(cores * write_limit::WRITES_PER_CORE_MIN),
            sharing: Sharing::new(),
            in_progress: AtomicUsize::new(0),
        }
    }

    /// `now_ms` returns the cluster time.
    async fn take_turn(
        &self,
        account: Option<AccountId>,
        action: &str,
        bytes: usize,
        now_ms: impl FnOnce() -> u64,
    ) -> Turn<'_> {
        let is_busy = self.in_progress.fetch_add(1, Relaxed) >= UNLIMITED_REQUESTS_MAX;
        let mut turn = Turn {
            in_progress: &self.in_progress,
            write: None,
        };
        let is_shared = is_busy && self.sharing.is_shared();
        let cost = 1 + bytes / BYTES_PER_REQUEST;
        if is_shared && WRITE_PREFIXES.iter().any(|verb| action.starts_with(verb)) {
            turn.write = Some(self.writes.acquire(account, cost, now_ms()).await);
        } else if is_shared || (is_busy && cost > 1) {
            let _start = self
                .starts
                .acquire(account, cost.min(STARTS_PER_CORE / 2))
                .await;
            tokio::task::yield_now().await;
        }
        turn
    }
}

impl Gateway {
    /// Waits until a call with a body of `bytes` may start.
    pub(crate) async fn take_turn(
        &self,
        account: Option<AccountId>,
        action: &str,
        bytes: usize,
    ) -> Turn<'_> {
        if let (Some(account), Ok(host)) = (account, self.host())
            && self.fairness.sharing.observe(account)
        {
            Sharing::report(host.broker());
        }
        self.fairness
            .take_turn(account, action, bytes, || self.now_ms())
            .await
    }
}
