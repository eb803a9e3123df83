//! A semaphore that accounts share fairly.
//!
//! An account can acquire permits only while it would hold no more than are free. One account therefore gets half of the
//! capacity, and each further account half of the rest, even if no permit is ever released. Among waiting accounts, the one
//! that holds least is served first. A request that is too large for this rule runs alone.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use levada_types::{AccountId, boxed};
use tokio::sync::oneshot;

/// `None` is the node itself.
type Owner = Option<AccountId>;

/// Permits that accounts share fairly. Clones share them.
#[derive(Clone, Debug)]
pub struct FairSemaphore(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    capacity: usize,
    held: usize,
    held_by: BTreeMap<Owner, usize>,
    /// No queue is empty.
    waiters: BTreeMap<Owner, VecDeque<Waiter>>,
    tickets: u64,
}

#[derive(Debug)]
struct Waiter {
    ticket: u64,
    count: usize,
    sender: oneshot::Sender<FairPermit>,
}

/// Permits that are released on drop.
#[derive(Debug)]
pub struct FairPermit {
    /// `None` once they are released.
    semaphore: Option<FairSemaphore>,
    owner: Owner,
    count: usize,
}

impl State {
    fn held_by(&self, owner: Owner) -> usize {
        self.held_by.get(&owner).copied().unwrap_or(0)
    }

    fn admits(&self, owner: Owner, count: usize) -> bool {
        self.held == 0 || self.held_by(owner) + count + self.held <= self.capacity
    }

    fn take(&mut self, semaphore: &FairSemaphore, owner: Owner, count: usize) -> FairPermit {
        self.held += count;
        *self.held_by.entry(owner).or_default() += count;
        FairPermit {
            semaphore: Some(semaphore.clone()),
            owner,
            count,
        }
    }

    fn release(&mut self, permit: &mut FairPermit) {
        permit.semaphore = None;
        self.held -= permit.count;
        match self.held_by(permit.owner) - permit.count {
            0 => self.held_by.remove(&permit.owner),
            left => self.held_by.insert(permit.owner, left),
        };
    }

    /// Grants permits until the next waiter does not fit. No waiter overtakes it, so a large request cannot starve.
    fn grant(&mut self, semaphore: &FairSemaphore) {
        while let Some((&owner, queue)) = self
            .waiters
            .iter()
            .min_by_key(|(owner, queue)| (self.held_by(**owner), queue[0].ticket))
            && (queue[0].sender.is_closed() || self.admits(owner, queue[0].count))
        {
            let queue = self.waiters.entry(owner).or_default();
            let waiter = queue.pop_front();
            if queue.is_empty() {
                self.waiters.remove(&owner);
            }
            if let Some(Waiter { count, sender, .. }) = waiter
                && let Err(mut permit) = sender.send(self.take(semaphore, owner, count))
            {
                self.release(&mut permit);
            }
        }
    }
}

impl FairSemaphore {
    /// Creates a semaphore with `capacity` permits.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            capacity,
            ..State::default()
        })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for `count` permits. It can be cancelled.
    #[boxed]
    pub async fn acquire(&self, owner: Option<AccountId>, count: usize) -> FairPermit {
        if let Some(permit) = self.try_acquire(owner, count) {
            return permit;
        }
        let (sender, receiver) = oneshot::channel();
        {
            let mut state = self.lock();
            state.tickets += 1;
            let ticket = state.tickets;
            let queue = state.waiters.entry(owner).or_default();
            // Cancelled requests are removed before the queue grows.
            if queue.len() == queue.capacity() {
                queue.retain(|waiter| !waiter.sender.is_closed());
            }
            queue.push_back(Waiter {
                ticket,
                count,
                sender,
            });
            state.grant(self);
        }
        match receiver.await {
            Ok(permit) => permit,
            // The semaphore outlives this call, and drops no sender whose receiver waits.
            Err(_) => std::future::pending().await,
        }
    }

    /// Acquires `count` permits if they are available and no request waits.
    pub fn try_acquire(&self, owner: Option<AccountId>, count: usize) -> Option<FairPermit> {
        let mut state = self.lock();
        (state.waiters.is_empty() && state.admits(owner, count))
            .then(|| state.take(self, owner, count))
    }

    /// The permits in use.
    pub fn held(&self) -> usize {
        self.lock().held
    }

    /// The number of permits.
    pub fn capacity(&self) -> usize {
        self.lock().capacity
    }

    /// Whether a request waits.
    pub fn is_contended(&self) -> bool {
        !self.lock().waiters.is_empty()
    }

    /// Replaces the capacity with a function of it. Permits in use are not revoked.
    pub fn resize(&self, capacity: impl FnOnce(usize) -> usize) {
        let mut state = self.lock();
        state.capacity = capacity(state.capacity);
        state.grant(self);
    }

    /// Whether a clone or a permit exists.
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        if let Some(semaphore) = self.semaphore.take() {
            let mut state = semaphore.lock();
            state.release(self);
            state.grant(&semaphore);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn large_request_is_not_overtaken_by_busy_account() {
        let (semaphore, other) = (FairSemaphore::new(4), Some(AccountId::default()));
        let [first, second] = [(); 2].map(|()| semaphore.try_acquire(None, 1).unwrap());
        assert!(semaphore.acquire(None, 1).now_or_never().is_none());
        let mut small = Box::pin(semaphore.acquire(None, 1));
        assert!((&mut small).now_or_never().is_none());
        let mut large = Box::pin(semaphore.acquire(other, 9));
        assert!((&mut large).now_or_never().is_none());
        drop(first);
        assert!((&mut small).now_or_never().is_none());
        drop(second);
        // The older request wins among accounts that hold nothing.
        drop(small.now_or_never().unwrap());
        drop(large.now_or_never().unwrap());
        assert_eq!((semaphore.held(), semaphore.is_contended()), (0, false));
    }
}
