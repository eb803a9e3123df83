//! Limits the memory of a node's uploads and downloads, and prevents a few accounts from using all of it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use levada_types::AccountId;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use crate::limits::{
    ACCOUNT_TRANSFERS_MAX, RESERVED_TRANSFERS, SHARED_TRANSFERS_MAX, TRANSFERS_MAX,
};

/// Permission for one transfer, which is released when it is dropped.
pub(crate) struct Slot {
    _permits: [OwnedSemaphorePermit; 3],
}

#[derive(Clone)]
struct AccountSlots {
    total: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
}

pub(crate) struct TransferSlots {
    total: Arc<Semaphore>,
    shared: Arc<Semaphore>,
    accounts: Mutex<BTreeMap<AccountId, AccountSlots>>,
}

impl TransferSlots {
    pub(crate) fn new() -> Self {
        Self {
            total: Arc::new(Semaphore::new(TRANSFERS_MAX)),
            shared: Arc::new(Semaphore::new(SHARED_TRANSFERS_MAX)),
            accounts: Mutex::default(),
        }
    }

    /// Waits for one of the account's reserved slots, or for a shared one.
    pub(crate) async fn acquire(&self, account: AccountId) -> Result<Slot, AcquireError> {
        let AccountSlots { total, reserved } = self.for_account(account);
        let account = total.acquire_owned().await?;
        let share = tokio::select! {
            biased;
            permit = reserved.acquire_owned() => permit?,
            permit = Arc::clone(&self.shared).acquire_owned() => permit?,
        };
        let node = Arc::clone(&self.total).acquire_owned().await?;
        Ok(Slot {
            _permits: [node, share, account],
        })
    }

    /// Returns an account's slots, and removes the entries of idle accounts.
    fn for_account(&self, account: AccountId) -> AccountSlots {
        let mut accounts = self.accounts.lock().unwrap_or_else(PoisonError::into_inner);
        accounts.retain(|_, slots| Arc::strong_count(&slots.total) > 1);
        let slots = accounts.entry(account).or_insert_with(|| AccountSlots {
            total: Arc::new(Semaphore::new(ACCOUNT_TRANSFERS_MAX)),
            reserved: Arc::new(Semaphore::new(RESERVED_TRANSFERS)),
        });
        slots.clone()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn busy_accounts_leave_slots_for_other_accounts() {
        let slots = TransferSlots::new();
        let acquire_all = |number: u32| -> Vec<Slot> {
            let account: AccountId = format!("{number:012}").parse().unwrap();
            std::iter::from_fn(|| slots.acquire(account).now_or_never()?.ok()).collect()
        };
        let held: Vec<_> = (0..20).map(acquire_all).collect();
        let counts: Vec<_> = held.iter().map(Vec::len).collect();
        assert_eq!(counts[0], ACCOUNT_TRANSFERS_MAX);
        assert_eq!(counts[2..16], [RESERVED_TRANSFERS; 14]);
        assert_eq!(counts.iter().sum::<usize>(), TRANSFERS_MAX);
        drop(held);
        assert_eq!(acquire_all(19).len(), ACCOUNT_TRANSFERS_MAX);
    }
}
