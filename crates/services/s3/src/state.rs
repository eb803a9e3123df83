//! The state that the requests and workers of one node share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_service::buckets::ObjectLocation;
use levada_types::AccountId;
use tokio::sync::{Notify, Semaphore};

use crate::limits::{ACCOUNT_TRANSFERS_MAX, TRANSFERS_MAX};
use crate::storage::capacity::Capacity;

/// An S3-compatible store outside Levada.
pub trait ExternalStore: Send + Sync {
    /// Reads an object of at most `bytes_max`. An error has a message, and a flag that is true if the error is retryable.
    fn get<'a>(
        &'a self,
        location: ObjectLocation<'a>,
        bytes_max: usize,
    ) -> BoxFuture<'a, Result<Bytes, (String, bool)>>;
}

/// Built-in buckets, and the webhook for the events of external stores.
pub struct S3 {
    pub(crate) external: Option<Box<dyn ExternalStore>>,
    pub(crate) capacity: Capacity,
    pub(crate) transfers: Arc<Semaphore>,
    account_transfers: Mutex<BTreeMap<AccountId, Arc<Semaphore>>>,
    pub(crate) wakeups: Arc<Wakeups>,
    pub(crate) notifications_sent: AtomicU64,
    pub(crate) notifications_failed: AtomicU64,
}

impl S3 {
    /// Serves built-in buckets with a total size of `bytes_max`, unless an external store is given.
    pub fn new(bytes_max: u64, external: Option<Box<dyn ExternalStore>>) -> Self {
        Self {
            external,
            capacity: Capacity::new(bytes_max),
            transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)),
            account_transfers: Mutex::default(),
            wakeups: Arc::default(),
            notifications_sent: AtomicU64::new(0),
            notifications_failed: AtomicU64::new(0),
        }
    }

    /// The transfer slots of one account. Removes the entries of idle accounts.
    pub(crate) fn transfers_of(&self, account: AccountId) -> Arc<Semaphore> {
        let mut accounts = self
            .account_transfers
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        accounts.retain(|_, slots| Arc::strong_count(slots) > 1);
        Arc::clone(
            accounts
                .entry(account)
                .or_insert_with(|| Arc::new(Semaphore::new(ACCOUNT_TRANSFERS_MAX))),
        )
    }
}

/// The names of the buckets that have new notifications.
#[derive(Default)]
pub(crate) struct Wakeups {
    buckets: Mutex<BTreeSet<String>>,
    changed: Notify,
}

impl Wakeups {
    pub(crate) fn add(&self, bucket: String) {
        self.buckets
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(bucket);
        self.changed.notify_one();
    }

    pub(crate) async fn take(&self) -> BTreeSet<String> {
        self.changed.notified().await;
        std::mem::take(&mut self.buckets.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
