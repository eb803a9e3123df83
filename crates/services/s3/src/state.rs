//! The state that the requests and workers of one node share.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::Broker;
use levada_host::buckets::ObjectLocation;
use tokio::sync::Notify;

use crate::storage::bucket::Bucket;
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
    pub(crate) wakeups: Arc<Wakeups>,
    pub(crate) notifications: Arc<NotificationCounts>,
}

impl S3 {
    /// Serves built-in buckets with a total size of `bytes_max`, unless an external store is given.
    pub fn new(bytes_max: u64, external: Option<Box<dyn ExternalStore>>) -> Self {
        Self {
            external,
            capacity: Capacity::new(bytes_max),
            wakeups: Arc::default(),
            notifications: Arc::default(),
        }
    }
}

/// The number of built-in buckets of all accounts, according to the local catalog.
pub fn bucket_count(broker: &Broker) -> usize {
    Bucket::all(broker).len()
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

#[derive(Debug, Default)]
pub(crate) struct NotificationCounts {
    pub(crate) sent: AtomicU64,
    pub(crate) failed: AtomicU64,
}
