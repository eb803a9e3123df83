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
/// Up to this many requests in progress delay others too little to be worth pacing.
const UNPACED_REQUESTS_MAX: usize = 8;
/// Up to this many small writes in progress for each core, a limit would cost batching and gain other accounts little.
const UNLIMITED_WRITES_PER_CORE: usize = 32;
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
    calls: AtomicUsize,
    /// The cost of the writes in progress, including those that wait. Long polls must not count as load.
    write_cost: AtomicUsize,
    unlimited_write_cost: usize,
}

/// Counts a call as in progress until it is dropped.
pub(crate) struct Turn<'a> {
    fairness: &'a Fairness,
    write_cost: usize,
    pub(crate) write: Option<WriteSlot<'a>>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.fairness.calls.fetch_sub(1, Relaxed);
        self.fairness.write_cost.fetch_sub(self.write_cost, Relaxed);
    }
}

impl Fairness {
    pub(crate) fn new(cores: usize) -> Self {
        Self {
            starts: FairSemaphore::new(cores * STARTS_PER_CORE),
            writes: WriteLimit::new(cores * write_limit::WRITES_PER_CORE_MIN),
            sharing: Sharing::new(),
            calls: AtomicUsize::new(0),
            write_cost: AtomicUsize::new(0),
            unlimited_write_cost: cores * UNLIMITED_WRITES_PER_CORE,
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
        let cost = 1 + bytes / BYTES_PER_REQUEST;
        let is_write = WRITE_PREFIXES.iter().any(|verb| action.starts_with(verb));
        let write_cost = if is_write { cost } else { 0 };
        let is_busy = self.calls.fetch_add(1, Relaxed) >= UNPACED_REQUESTS_MAX;
        let is_saturated =
            self.write_cost.fetch_add(write_cost, Relaxed) + write_cost > self.unlimited_write_cost;
        let mut turn = Turn {
            fairness: self,
            write_cost,
            write: None,
        };
        if is_write && is_saturated && self.sharing.is_shared() {
            turn.write = Some(self.writes.acquire(account, cost, now_ms()).await);
        } else if is_busy && (cost > 1 || (!is_write && self.sharing.is_shared())) {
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
