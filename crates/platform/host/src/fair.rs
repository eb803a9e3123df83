//! Slots for short, costly jobs, which accounts share fairly.

use std::time::Duration;

use levada_broker::RouteError;
use levada_capacity::{FairSemaphore, Permit};
use levada_types::AccountId;

/// Tasks of one account that wait for a slot. Further requests are throttled.
const WAITING_MAX: usize = 256;
/// How long a request waits before it is throttled.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Limits concurrent work on a node. One account gets half of the slots.
#[derive(Debug)]
pub struct JobSlots(FairSemaphore);

/// Released when it is dropped.
pub type JobSlot = Permit;

impl JobSlots {
    /// Creates this many slots.
    pub fn new(slots: usize) -> Self {
        Self(FairSemaphore::new(slots))
    }

    /// Waits for a slot without a time limit, for workers.
    pub async fn acquire(&self, account: AccountId) -> JobSlot {
        self.0.acquire(account, 1).await
    }

    /// Waits for a slot for a request.
    ///
    /// # Errors
    /// The account has too many requests in progress.
    pub async fn admit(&self, account: AccountId) -> Result<JobSlot, RouteError> {
        if self.0.waiting(account) >= WAITING_MAX {
            return Err(RouteError::Overloaded);
        }
        self.0
            .acquire_within(account, 1, WAIT_MAX)
            .await
            .ok_or(RouteError::Overloaded)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn account(number: u64) -> AccountId {
        AccountId::from_number(number).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_are_limited_in_time_and_number() {
        let semaphore = JobSlots::new(2);
        let _held = semaphore.acquire(account(1)).await;
        assert!(semaphore.admit(account(1)).await.is_err());
        let mut waiting: Vec<_> = (0..WAITING_MAX)
            .map(|_| Box::pin(semaphore.admit(account(1))))
            .collect();
        assert!(
            waiting
                .iter_mut()
                .all(|request| request.now_or_never().is_none())
        );
        assert!(semaphore.admit(account(1)).now_or_never().unwrap().is_err());
    }
}
