//! Allows one producer per stream on a node. A new connection takes over once the previous one has finished its fragment,
//! so a reconnecting producer need not wait for its dead connection to time out.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use levada_types::boxed;
use tokio::sync::{OwnedMutexGuard, watch};

use crate::limits::TAKEOVER_TIMEOUT;
use crate::model::StreamKey;
use crate::store::Store;

#[derive(Default)]
pub(crate) struct Leases(Mutex<HashMap<StreamKey, Holder>>);

struct Holder {
    /// Notifies the holder of a takeover.
    takeover: watch::Sender<()>,
    write_lock: Arc<tokio::sync::Mutex<()>>,
}

/// The right to write to a stream.
pub(crate) struct Lease {
    store: Store,
    key: StreamKey,
    takeover: watch::Receiver<()>,
    write_lock: Option<OwnedMutexGuard<()>>,
}

impl Store {
    /// Signals the stream's current producer to stop, and waits until it has.
    #[boxed]
    pub(crate) async fn acquire_lease(&self, key: &StreamKey) -> Lease {
        let (takeover, receiver) = watch::channel(());
        let write_lock = {
            let mut leases = self.leases();
            let write_lock = leases.get(key).map(|previous| {
                previous.takeover.send_replace(());
                Arc::clone(&previous.write_lock)
            });
            let write_lock = write_lock.unwrap_or_default();
            let holder = Holder {
                takeover,
                write_lock: Arc::clone(&write_lock),
            };
            leases.insert(key.clone(), holder);
            write_lock
        };
        let mut lease = Lease {
            store: self.clone(),
            key: key.clone(),
            takeover: receiver,
            write_lock: None,
        };
        // After a timeout both connections write. The index tolerates interleaved fragments.
        let write_lock = tokio::time::timeout(TAKEOVER_TIMEOUT, write_lock.lock_owned()).await;
        lease.write_lock = write_lock.ok();
        lease
    }

    fn leases(&self) -> std::sync::MutexGuard<'_, HashMap<StreamKey, Holder>> {
        let Leases(leases) = &self.0.leases;
        leases.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lease {
    /// Resolves when a newer connection requests a takeover.
    #[boxed]
    pub(crate) async fn wait_until_displaced(&mut self) {
        // A dropped sender also means a takeover.
        let _ = self.takeover.changed().await;
    }

    pub(crate) fn is_displaced(&self) -> bool {
        self.takeover.has_changed().unwrap_or(true)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if !self.is_displaced() {
            self.store.leases().remove(&self.key);
        }
    }
}
