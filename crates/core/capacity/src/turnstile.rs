//! Shares the CPU between accounts.
//!
//! The scheduler runs ready tasks in order, so a request waits behind all others at each of its steps, and so do Raft's
//! heartbeats. The turnstile lets only a few requests of an account start in each round of the scheduler. The others wait
//! without being ready.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use levada_types::AccountId;
use tokio::time::Instant;

use crate::FairSemaphore;

/// The small requests that start in one round, for each core. One account gets half.
const REQUESTS_PER_CORE: usize = 16;
/// A body of this size takes about as long to decode as a small request takes in total.
const BYTES_PER_REQUEST: usize = 32 << 10;
/// Up to this many small requests in progress delay others too little to be worth limiting.
const UNLIMITED_REQUESTS_MAX: usize = 16;
/// Small requests are limited only if two accounts have sent requests within this time.
const SHARING_SECS: u64 = 10;

/// Paces the start of a node's requests.
#[derive(Debug)]
pub struct Turnstile {
    starts: FairSemaphore,
    in_progress: AtomicUsize,
    last_account: AtomicU64,
    /// The seconds after `created` until which accounts count as sharing the node.
    shared_until: AtomicU64,
    created: Instant,
}

/// Counts a request as in progress until it is dropped.
#[derive(Debug)]
pub struct Entry<'a>(&'a AtomicUsize);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Turnstile {
    /// Creates the turnstile of a runtime with this many threads.
    pub fn new(cores: usize) -> Self {
        Self {
            starts: FairSemaphore::new(cores * REQUESTS_PER_CORE),
            in_progress: AtomicUsize::new(0),
            last_account: AtomicU64::new(0),
            shared_until: AtomicU64::new(0),
            created: Instant::now(),
        }
    }

    /// Waits until a request with a body of `bytes` may start.
    pub async fn enter(&self, account: Option<AccountId>, bytes: usize) -> Entry<'_> {
        let is_busy = self.in_progress.fetch_add(1, Relaxed) >= UNLIMITED_REQUESTS_MAX;
        let entry = Entry(&self.in_progress);
        let now = || self.created.elapsed().as_secs();
        let number = account.map_or(0, AccountId::number);
        if self.last_account.load(Relaxed) != number && self.last_account.swap(number, Relaxed) != 0
        {
            self.shared_until.store(now() + SHARING_SECS, Relaxed);
        }
        if is_busy && (bytes >= BYTES_PER_REQUEST || now() < self.shared_until.load(Relaxed)) {
            let cost = (1 + bytes / BYTES_PER_REQUEST).min(REQUESTS_PER_CORE / 2);
            let _permit = self.starts.acquire(account, cost).await;
            tokio::task::yield_now().await;
        }
        entry
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn a_quiet_account_overtakes_the_backlog_of_a_busy_one() {
        let (turnstile, started) = (Turnstile::new(1), RefCell::new(Vec::new()));
        let accounts = [2].into_iter().chain([1; 1_000]).chain([2]);
        let requests = accounts.map(async |number| {
            let entry = turnstile.enter(AccountId::from_number(number), 0).await;
            started.borrow_mut().push(number);
            entry
        });
        join_all(requests).await;
        assert!(started.borrow().iter().rposition(|number| *number == 2) < Some(100));
    }
}
