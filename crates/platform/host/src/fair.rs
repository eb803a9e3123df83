//! Slots for short, costly jobs, which accounts share fairly.
//!
//! An account can hold half of the permits, and only that many of its tasks compete for them. Another account therefore never
//! waits behind its backlog.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use levada_broker::RouteError;
use levada_types::{AccountId, boxed};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Tasks of one account that hold or wait for a permit. Further requests are throttled.
const TASKS_MAX: usize = 256;
/// How long a request waits before it is throttled.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Limits concurrent work on a node, in total and for each account.
#[derive(Debug)]
pub struct JobSlots {
    total: Arc<Semaphore>,
    permits_per_account: usize,
    accounts: Mutex<BTreeMap<AccountId, Weak<Semaphore>>>,
}

/// Released when it is dropped.
#[derive(Debug)]
pub struct JobSlot {
    _permits: [Option<OwnedSemaphorePermit>; 2],
}

impl JobSlots {
    /// Creates a semaphore with this many permits.
    pub fn new(permits: usize) -> Self {
        Self {
            total: Arc::new(Semaphore::new(permits)),
            permits_per_account: permits.div_ceil(2),
            accounts: Mutex::default(),
        }
    }

    /// Waits for a permit without a time limit, for workers.
    #[boxed]
    pub async fn acquire(&self, account: AccountId) -> JobSlot {
        // The semaphores are never closed.
        let own = self.share(account).acquire_owned().await.ok();
        let shared = Arc::clone(&self.total).acquire_owned().await.ok();
        JobSlot {
            _permits: [shared, own],
        }
    }

    /// Waits for a permit for a request.
    ///
    /// # Errors
    /// The account has too many requests in progress.
    #[boxed]
    pub async fn admit(&self, account: AccountId) -> Result<JobSlot, RouteError> {
        if Arc::strong_count(&self.share(account)) > TASKS_MAX {
            return Err(RouteError::Overloaded);
        }
        tokio::time::timeout(WAIT_MAX, self.acquire(account))
            .await
            .map_err(|_| RouteError::Overloaded)
    }

    fn share(&self, account: AccountId) -> Arc<Semaphore> {
        let mut accounts = self.accounts.lock().unwrap_or_else(PoisonError::into_inner);
        accounts
            .get(&account)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                accounts.retain(|_, share| share.strong_count() > 0);
                let share = Arc::new(Semaphore::new(self.permits_per_account));
                accounts.insert(account, Arc::downgrade(&share));
                share
            })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn account(number: u64) -> AccountId {
        AccountId::from_number(number).unwrap()
    }

    #[tokio::test]
    async fn a_new_account_overtakes_the_backlog_of_another() {
        let semaphore = JobSlots::new(2);
        let first = semaphore.acquire(account(1)).await;
        let mut backlog = semaphore.acquire(account(1));
        assert!((&mut backlog).now_or_never().is_none());
        let _second = semaphore.acquire(account(2)).now_or_never().unwrap();
        let mut third = semaphore.acquire(account(3));
        assert!((&mut third).now_or_never().is_none());
        drop(first);
        assert!((&mut backlog).now_or_never().is_none());
        assert!(third.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_are_limited_in_time_and_number() {
        let semaphore = JobSlots::new(2);
        let _held = semaphore.acquire(account(1)).await;
        assert!(semaphore.admit(account(1)).await.is_err());
        let mut waiting: Vec<_> = (1..TASKS_MAX)
            .map(|_| semaphore.admit(account(1)))
            .collect();
        assert!(
            waiting
                .iter_mut()
                .all(|request| request.now_or_never().is_none())
        );
        assert!(semaphore.admit(account(1)).now_or_never().unwrap().is_err());
    }
}
