//! The memory that routes may hold on a node.
//!
//! An account can acquire memory only while it would hold no more than is free. One account therefore gets about half of a
//! budget, and each further account half of the rest, even if no permit is ever released. Requests of an account are served in order.
//!
//! To avoid deadlocks, a task waits for the budgets of [`RouteMemory`] only in the order of their declaration, and never for one of
//! which it holds a permit.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_types::{AccountId, boxed};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::kind::{Owner, RouteKind};
use crate::limits::{ROUTE_INPUT_BYTES_MAX, ROUTE_OUTPUT_BYTES_MAX, ROUTE_RESPONSE_BYTES_MAX};

/// The budgets of all routes on a node.
pub struct RouteMemory {
    /// For records that were read from a source.
    pub input: MemoryBudget,
    /// For the responses of enrichments.
    pub responses: MemoryBudget,
    /// For the output of templates and transformations.
    pub output: MemoryBudget,
}

impl Default for RouteMemory {
    fn default() -> Self {
        Self {
            input: MemoryBudget::new(ROUTE_INPUT_BYTES_MAX),
            responses: MemoryBudget::new(ROUTE_RESPONSE_BYTES_MAX),
            output: MemoryBudget::new(ROUTE_OUTPUT_BYTES_MAX),
        }
    }
}

impl RouteMemory {
    /// Each budget with its name in metrics.
    pub const fn budgets(&self) -> [(&'static str, &MemoryBudget); 3] {
        [
            ("input", &self.input),
            ("responses", &self.responses),
            ("output", &self.output),
        ]
    }
}

/// Bytes that accounts share fairly.
#[derive(Clone)]
pub struct MemoryBudget(Arc<Mutex<State>>);

struct State {
    capacity: usize,
    held: usize,
    held_by_kind: [usize; RouteKind::ALL.len()],
    /// The accounts that hold or wait for memory.
    accounts: BTreeMap<AccountId, Account>,
    /// The requests that wait, by account. No queue is empty.
    waiters: BTreeMap<AccountId, VecDeque<Waiter>>,
}

#[derive(Default)]
struct Account {
    held: usize,
    is_waiting: watch::Sender<bool>,
}

struct Waiter {
    kind: RouteKind,
    bytes: usize,
    since: Instant,
    sender: oneshot::Sender<Permit>,
}

impl State {
    fn held_by(&self, account: AccountId) -> usize {
        self.accounts.get(&account).map_or(0, |own| own.held)
    }

    /// A request for more than a quarter of the budget needs only that much to be available, so that it cannot starve.
    fn admits(&self, account: AccountId, bytes: usize) -> bool {
        self.held_by(account) + bytes.min(self.capacity / 4)
            <= self.capacity.saturating_sub(self.held)
    }

    fn replace(&mut self, owner: Owner, old: usize, new: usize) {
        let own = self.accounts.entry(owner.account).or_default();
        let of_kind = &mut self.held_by_kind[owner.kind as usize];
        for held in [&mut own.held, of_kind, &mut self.held] {
            *held = *held - old + new;
        }
        self.update(owner.account);
    }

    /// Notifies the account's permit holders whether it has waiting requests, and removes the account if it is idle.
    fn update(&mut self, account: AccountId) {
        let is_waiting = self.waiters.contains_key(&account);
        let own = self.accounts.entry(account).or_default();
        own.is_waiting
            .send_if_modified(|was| std::mem::replace(was, is_waiting) != is_waiting);
        if own.held == 0 && !is_waiting {
            self.accounts.remove(&account);
        }
    }

    /// Grants the next request of the account that holds least, among those that fit.
    fn grant_next(&mut self) -> Option<(Owner, Waiter)> {
        loop {
            let ready = self.waiters.iter().filter(|(account, queue)| {
                queue[0].sender.is_closed() || self.admits(**account, queue[0].bytes)
            });
            let account = *ready.min_by_key(|(account, _)| self.held_by(**account))?.0;
            let queue = self.waiters.get_mut(&account)?;
            let waiter = queue.pop_front()?;
            if queue.is_empty() {
                self.waiters.remove(&account);
            }
            if !waiter.sender.is_closed() {
                let owner = waiter.kind.for_account(account);
                self.replace(owner, 0, waiter.bytes);
                return Some((owner, waiter));
            }
            self.update(account);
        }
    }
}

/// The use of a [`MemoryBudget`].
#[derive(Clone, Debug)]
pub struct MemoryUsage {
    /// The size of the budget.
    pub capacity: usize,
    /// The bytes that each kind of route holds.
    pub held: [(RouteKind, usize); RouteKind::ALL.len()],
    /// The number of waiting requests of each account that has any.
    pub waiting: Vec<(AccountId, usize)>,
}

impl MemoryBudget {
    /// Creates a budget of `capacity` bytes.
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(State {
            capacity,
            held: 0,
            held_by_kind: [0; RouteKind::ALL.len()],
            accounts: BTreeMap::new(),
            waiters: BTreeMap::new(),
        })))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn permit(&self, owner: Owner, bytes: usize) -> Permit {
        Permit {
            budget: self.clone(),
            owner,
            bytes,
        }
    }

    /// Acquires memory if it is available now, and no earlier request of the account waits.
    pub fn try_acquire(&self, owner: Owner, bytes: usize) -> Option<Permit> {
        let mut state = self.lock();
        if state.waiters.contains_key(&owner.account) || !state.admits(owner.account, bytes) {
            return None;
        }
        state.replace(owner, 0, bytes);
        Some(self.permit(owner, bytes))
    }

    /// Waits for memory. It can be cancelled.
    #[boxed]
    pub async fn acquire(&self, owner: Owner, bytes: usize) -> Permit {
        if let Some(permit) = self.try_acquire(owner, bytes) {
            return permit;
        }
        // Declared before the receiver, so that a cancelled request is removed after its channel has closed.
        let _cleanup = self.permit(owner, 0);
        let (sender, receiver) = oneshot::channel();
        let kind = owner.kind;
        {
            let mut state = self.lock();
            let queue = state.waiters.entry(owner.account).or_default();
            if queue.len() == queue.capacity() {
                queue.retain(|waiter| !waiter.sender.is_closed());
            }
            queue.push_back(Waiter {
                kind,
                bytes,
                since: Instant::now(),
                sender,
            });
            state.update(owner.account);
        }
        self.grant_waiting();
        // The budget drops no sender while its receiver exists.
        receiver.await.unwrap_or_else(|_| self.permit(owner, 0))
    }

    fn grant_waiting(&self) {
        loop {
            let Some((owner, waiter)) = self.lock().grant_next() else {
                return;
            };
            // If the request was cancelled just now, this releases the permit.
            drop(waiter.sender.send(self.permit(owner, waiter.bytes)));
        }
    }

    /// The size of the budget.
    pub fn capacity(&self) -> usize {
        self.lock().capacity
    }

    /// The age of each account's oldest waiting request.
    pub fn longest_waits(&self) -> Vec<(AccountId, Duration)> {
        let state = self.lock();
        let oldest = state.waiters.iter();
        oldest
            .map(|(account, queue)| (*account, queue[0].since.elapsed()))
            .collect()
    }

    /// The current use.
    pub fn usage(&self) -> MemoryUsage {
        let state = self.lock();
        let waiting = state.waiters.iter();
        MemoryUsage {
            capacity: state.capacity,
            held: RouteKind::ALL.map(|kind| (kind, state.held_by_kind[kind as usize])),
            waiting: waiting
                .map(|(account, queue)| (*account, queue.len()))
                .collect(),
        }
    }
}

/// A share of a [`MemoryBudget`]. Dropping it releases the share.
#[must_use = "the memory is released when the permit is dropped"]
pub struct Permit {
    budget: MemoryBudget,
    owner: Owner,
    bytes: usize,
}

impl Permit {
    /// The size of the share.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Sets the size to what is really held. It never waits: growth delays later requests instead.
    pub fn resize(&mut self, bytes: usize) {
        let old = std::mem::replace(&mut self.bytes, bytes);
        self.budget.lock().replace(self.owner, old, bytes);
        if bytes <= old {
            self.budget.grant_waiting();
        }
    }

    /// The owner that the permit is charged to.
    pub const fn owner(&self) -> Owner {
        self.owner
    }

    /// Accounts for further data that already exists. It never waits.
    pub fn charge(&self, bytes: usize) -> Self {
        self.budget.lock().replace(self.owner, 0, bytes);
        self.budget.permit(self.owner, bytes)
    }

    /// Moves up to `bytes` into a new permit.
    pub fn split(&mut self, bytes: usize) -> Self {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.budget.permit(self.owner, bytes)
    }

    /// Takes over another permit of the same owner and budget.
    pub fn merge(&mut self, mut other: Self) {
        debug_assert!(self.owner == other.owner && Arc::ptr_eq(&self.budget.0, &other.budget.0));
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Waits until a request of the same account has to wait. A worker that holds records only for a later retry releases them then.
    pub fn contended(&self) -> impl Future<Output = ()> + Send + use<> {
        let state = self.budget.lock();
        let own = state.accounts.get(&self.owner.account);
        let is_waiting = own.map(|own| own.is_waiting.subscribe());
        async move {
            if let Some(mut is_waiting) = is_waiting
                && is_waiting.wait_for(|is_waiting| *is_waiting).await.is_ok()
            {
                return;
            }
            std::future::pending().await
        }
    }

    /// Attaches the permit to the data that it accounts for.
    pub const fn hold<T>(self, value: T) -> Buffer<T> {
        Buffer {
            value,
            permit: self,
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Data with the permit for its memory.
pub struct Buffer<T> {
    value: T,
    permit: Permit,
}

impl<T> Buffer<T> {
    /// The permit.
    pub const fn permit(&self) -> &Permit {
        &self.permit
    }

    /// The data and its permit, to borrow both.
    pub const fn parts_mut(&mut self) -> (&mut T, &Permit) {
        (&mut self.value, &self.permit)
    }

    /// Converts the data, and retains the permit.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Buffer<U> {
        self.permit.hold(convert(self.value))
    }
}

impl<T> Deref for Buffer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Buffer<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn owner(number: u64) -> Owner {
        RouteKind::Rule.for_account(AccountId::from_number(number).unwrap())
    }

    fn held(budget: &MemoryBudget) -> usize {
        budget.usage().held.iter().map(|(_, bytes)| bytes).sum()
    }

    #[test]
    fn every_route_kind_is_listed_at_its_index() {
        for (index, kind) in RouteKind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index);
        }
    }

    #[test]
    fn accounts_that_never_release_leave_memory_for_others() {
        let budget = MemoryBudget::new(1_024);
        let take_all = |account| {
            std::iter::from_fn(|| budget.try_acquire(owner(account), 1)).collect::<Vec<_>>()
        };
        let permits = [1, 2, 3].map(take_all);
        assert_eq!(permits.each_ref().map(Vec::len), [512, 256, 128]);
        drop(permits);
        assert_eq!(held(&budget), 0);
        assert!(budget.lock().accounts.is_empty());
    }

    #[test]
    fn waiting_request_signals_holders_and_is_not_overtaken() {
        let budget = MemoryBudget::new(100);
        let mut holder = budget.try_acquire(owner(1), 45).unwrap();
        let other = budget.try_acquire(owner(2), 1).unwrap();
        assert!(holder.contended().now_or_never().is_none());
        let mut large = budget.acquire(owner(1), 20);
        assert!((&mut large).now_or_never().is_none());
        assert!(budget.try_acquire(owner(1), 1).is_none());
        assert!(holder.contended().now_or_never().is_some());
        assert!(other.contended().now_or_never().is_none());
        holder.resize(10);
        assert_eq!(large.now_or_never().unwrap().bytes(), 20);
        assert!(holder.contended().now_or_never().is_none());
    }

    #[test]
    fn cancelled_requests_do_not_block_others() {
        let budget = MemoryBudget::new(100);
        let holder = budget.try_acquire(owner(1), 45).unwrap();
        let mut waiting: Vec<_> = (0..50_000).map(|_| budget.acquire(owner(1), 20)).collect();
        let mut small = budget.acquire(owner(1), 1);
        for request in waiting.iter_mut().chain([&mut small]) {
            assert!(request.now_or_never().is_none());
        }
        waiting.reverse();
        drop(waiting);
        drop((small.now_or_never().unwrap(), holder));
        assert_eq!((held(&budget), budget.usage().waiting), (0, Vec::new()));
    }

    #[test]
    fn request_above_capacity_runs_alone() {
        let budget = MemoryBudget::new(100);
        let large = budget.try_acquire(owner(1), 500).unwrap();
        assert!(budget.try_acquire(owner(1), 1).is_none());
        drop(large);
        assert_eq!(held(&budget), 0);
    }
}
