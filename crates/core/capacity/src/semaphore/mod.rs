//! A semaphore that accounts share fairly.
//!
//! An account can acquire only while it would hold no more than is free. One account therefore gets about half of the
//! capacity, and each further account half of the rest, even if no permit is ever released. An account's requests are
//! served in order. Among accounts, the one that holds least comes first, and those that hold the same take turns.
//!
//! Several classes can share one capacity, of which each gets at most half. A class that holds nothing admits one request
//! whatever the others hold, so a task can wait for one class while it holds another.

mod permit;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_types::{AccountId, boxed};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

pub use self::permit::{Buffer, Permit};

/// What a permit is charged to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The account. `None` is the node itself, and callers that are not known yet.
    pub account: Option<AccountId>,
    /// A small number that subdivides [`SemaphoreUsage::held_by_tag`].
    pub tag: u8,
}

impl From<Option<AccountId>> for Holder {
    fn from(account: Option<AccountId>) -> Self {
        Self { account, tag: 0 }
    }
}

impl From<AccountId> for Holder {
    fn from(account: AccountId) -> Self {
        Some(account).into()
    }
}

/// Bytes or slots that accounts share fairly. Clones share them.
#[derive(Clone, Debug)]
pub struct FairSemaphore {
    state: Arc<Mutex<State>>,
    class: usize,
}

#[derive(Debug)]
struct State {
    capacity: usize,
    held: usize,
    classes: Vec<Class>,
    /// The last [`Waiter::ticket`].
    tickets: u64,
}

#[derive(Debug, Default)]
struct Class {
    held: usize,
    held_by_tag: Vec<usize>,
    /// The accounts that hold or wait.
    accounts: BTreeMap<Option<AccountId>, Account>,
    /// No queue is empty.
    waiters: BTreeMap<Option<AccountId>, VecDeque<Waiter>>,
}

#[derive(Debug, Default)]
struct Account {
    held: usize,
    /// Exists once [`Permit::contended`] was called.
    is_waiting: Option<watch::Sender<bool>>,
}

#[derive(Debug)]
struct Waiter {
    holder: Holder,
    amount: usize,
    since: Instant,
    /// Orders the accounts' first requests by when they became the first.
    ticket: u64,
    sender: oneshot::Sender<Permit>,
}

impl Class {
    fn held_by(&self, account: Option<AccountId>) -> usize {
        self.accounts.get(&account).map_or(0, |own| own.held)
    }

    /// Notifies the account's permit holders whether it has waiting requests, and removes the account if it is idle.
    fn update(&mut self, account: Option<AccountId>) {
        let is_waiting = self.waiters.contains_key(&account);
        let own = self.accounts.entry(account).or_default();
        if let Some(sender) = &own.is_waiting {
            sender.send_if_modified(|was| std::mem::replace(was, is_waiting) != is_waiting);
        }
        if own.held == 0 && !is_waiting {
            self.accounts.remove(&account);
        }
    }
}

impl State {
    fn class_capacity(&self) -> usize {
        self.capacity / self.classes.len().min(2)
    }

    fn admits(&self, class: &Class, account: Option<AccountId>, amount: usize) -> bool {
        let capacity = self.class_capacity();
        let free = capacity
            .saturating_sub(class.held)
            .min(self.capacity.saturating_sub(self.held));
        // A request for more than a quarter needs only that much to be free, so that it does not starve.
        class.held == 0 || class.held_by(account) + amount.min((capacity / 4).max(1)) <= free
    }

    fn replace(&mut self, class: usize, holder: Holder, old: usize, new: usize) {
        let (class, tag) = (&mut self.classes[class], usize::from(holder.tag));
        if class.held_by_tag.len() <= tag {
            class.held_by_tag.resize(tag + 1, 0);
        }
        let own = class.accounts.entry(holder.account).or_default();
        for held in [
            &mut own.held,
            &mut class.held_by_tag[tag],
            &mut class.held,
            &mut self.held,
        ] {
            *held = *held - old + new;
        }
        class.update(holder.account);
    }

    /// Among the requests that fit, grants the next of the accounts that hold least. Returns it with its class.
    fn grant_next(&mut self) -> Option<(usize, Waiter)> {
        loop {
            let heads = self.classes.iter().enumerate().flat_map(|(index, class)| {
                class
                    .waiters
                    .values()
                    .map(move |queue| (index, class, &queue[0]))
            });
            let (index, _, head) = heads
                .filter(|(_, class, head)| {
                    head.sender.is_closed() || self.admits(class, head.holder.account, head.amount)
                })
                .min_by_key(|(_, class, head)| (class.held_by(head.holder.account), head.ticket))?;
            let account = head.holder.account;
            let class = &mut self.classes[index];
            let queue = class.waiters.get_mut(&account)?;
            let waiter = queue.pop_front()?;
            if let Some(next) = queue.front_mut() {
                self.tickets += 1;
                next.ticket = self.tickets;
            } else {
                class.waiters.remove(&account);
            }
            if !waiter.sender.is_closed() {
                self.replace(index, waiter.holder, 0, waiter.amount);
                return Some((index, waiter));
            }
            class.update(account);
        }
    }
}

/// The use of a [`FairSemaphore`].
#[derive(Clone, Debug)]
pub struct SemaphoreUsage {
    /// What is held, indexed by [`Holder::tag`]. Tags that were never used may be missing.
    pub held_by_tag: Vec<usize>,
    /// The number of waiting requests.
    pub waiting: usize,
    /// The age of each account's oldest waiting request.
    pub longest_waits: Vec<(AccountId, Duration)>,
}

impl FairSemaphore {
    /// Creates a semaphore.
    pub fn new(capacity: usize) -> Self {
        let [only] = Self::classes(capacity);
        only
    }

    /// Creates semaphores that share one capacity.
    pub(crate) fn classes<const N: usize>(capacity: usize) -> [Self; N] {
        let classes = std::iter::repeat_with(Class::default).take(N).collect();
        let state = Arc::new(Mutex::new(State {
            capacity,
            held: 0,
            classes,
            tickets: 0,
        }));
        std::array::from_fn(|class| Self {
            state: Arc::clone(&state),
            class,
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn permit(&self, holder: Holder, bytes: usize) -> Permit {
        Permit {
            semaphore: self.clone(),
            holder,
            bytes,
        }
    }

    /// Acquires `amount` if it is available now, and no earlier request of the account waits.
    pub fn try_acquire(&self, holder: impl Into<Holder>, amount: usize) -> Option<Permit> {
        let (holder, mut state) = (holder.into(), self.lock());
        let class = &state.classes[self.class];
        if class.waiters.contains_key(&holder.account)
            || !state.admits(class, holder.account, amount)
        {
            return None;
        }
        state.replace(self.class, holder, 0, amount);
        Some(self.permit(holder, amount))
    }

    /// Counts what already exists. It never waits, and delays later requests instead.
    pub fn charge(&self, holder: impl Into<Holder>, amount: usize) -> Permit {
        let holder = holder.into();
        self.replace(holder, 0, amount);
        self.permit(holder, amount)
    }

    /// Waits for `amount`. It can be cancelled.
    pub async fn acquire(&self, holder: impl Into<Holder>, amount: usize) -> Permit {
        let holder = holder.into();
        match self.try_acquire(holder, amount) {
            Some(permit) => permit,
            None => self.wait(holder, amount).await,
        }
    }

    /// Like [`Self::acquire`], but returns `None` after `timeout`.
    pub async fn acquire_within(
        &self,
        holder: impl Into<Holder>,
        amount: usize,
        timeout: Duration,
    ) -> Option<Permit> {
        let holder = holder.into();
        match self.try_acquire(holder, amount) {
            Some(permit) => Some(permit),
            // Boxed, to keep the timer out of every caller's future.
            None => Box::pin(tokio::time::timeout(timeout, self.wait(holder, amount)))
                .await
                .ok(),
        }
    }

    #[boxed]
    async fn wait(&self, holder: Holder, amount: usize) -> Permit {
        // Declared before the receiver, so that a cancelled request is removed after its channel has closed.
        let _cleanup = self.permit(holder, 0);
        let (sender, receiver) = oneshot::channel();
        {
            let mut state = self.lock();
            state.tickets += 1;
            let ticket = state.tickets;
            let class = &mut state.classes[self.class];
            let queue = class.waiters.entry(holder.account).or_default();
            if queue.len() == queue.capacity() {
                queue.retain(|waiter| !waiter.sender.is_closed());
            }
            queue.push_back(Waiter {
                holder,
                amount,
                since: Instant::now(),
                ticket,
                sender,
            });
            class.update(holder.account);
            self.grant_waiting(state);
        }
        // No sender is dropped while its receiver exists.
        receiver.await.unwrap_or_else(|_| self.permit(holder, 0))
    }

    fn replace(&self, holder: Holder, old: usize, new: usize) {
        let mut state = self.lock();
        state.replace(self.class, holder, old, new);
        if new <= old {
            self.grant_waiting(state);
        }
    }

    fn grant_waiting(&self, mut state: MutexGuard<'_, State>) {
        let granted: Vec<_> = std::iter::from_fn(|| state.grant_next()).collect();
        drop(state);
        for (class, waiter) in granted {
            let semaphore = Self {
                state: Arc::clone(&self.state),
                class,
            };
            // If the request was cancelled just now, this releases the permit.
            drop(
                waiter
                    .sender
                    .send(semaphore.permit(waiter.holder, waiter.amount)),
            );
        }
    }

    /// Watches whether a request of the account waits. Returns `None` if the account holds nothing.
    fn watch_waiting(&self, holder: Holder) -> Option<watch::Receiver<bool>> {
        let mut state = self.lock();
        let class = &mut state.classes[self.class];
        let is_waiting = class.waiters.contains_key(&holder.account);
        let sender = &mut class.accounts.get_mut(&holder.account)?.is_waiting;
        Some(
            sender
                .get_or_insert_with(|| watch::Sender::new(is_waiting))
                .subscribe(),
        )
    }

    /// The most that can be held.
    pub fn capacity(&self) -> usize {
        self.lock().class_capacity()
    }

    /// Replaces the capacity with a function of it. Permits are not revoked.
    pub fn resize(&self, capacity: impl FnOnce(usize) -> usize) {
        let mut state = self.lock();
        state.capacity = capacity(state.capacity);
        self.grant_waiting(state);
    }

    /// What is held.
    pub fn held(&self) -> usize {
        self.lock().classes[self.class].held
    }

    /// The number of an account's waiting requests.
    pub fn waiting(&self, account: AccountId) -> usize {
        let state = self.lock();
        state.classes[self.class]
            .waiters
            .get(&Some(account))
            .map_or(0, VecDeque::len)
    }

    /// Whether any request waits.
    pub fn is_contended(&self) -> bool {
        !self.lock().classes[self.class].waiters.is_empty()
    }

    /// Whether a clone or a permit exists.
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.state) > 1
    }

    /// The current use.
    pub fn usage(&self) -> SemaphoreUsage {
        let state = self.lock();
        let Class {
            held_by_tag,
            waiters,
            ..
        } = &state.classes[self.class];
        let oldest = waiters
            .iter()
            .filter_map(|(account, queue)| Some(((*account)?, queue[0].since.elapsed())));
        SemaphoreUsage {
            held_by_tag: held_by_tag.clone(),
            waiting: waiters.values().map(VecDeque::len).sum(),
            longest_waits: oldest.collect(),
        }
    }
}
