//! Publishes changes of catalog rows. A subscriber receives either all changes, through a broadcast channel, or those
//! of one row, through a [`RowWatch`].
//!
//! Changes are published while the entry is applied, so a subscriber's view is as recent as the local catalog. Applying an
//! entry never waits for a subscriber.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::{broadcast, watch};

/// Maximum number of changes buffered for a subscriber to all rows. One that falls further behind rescans the catalog.
const BUFFERED_CHANGES_MAX: usize = 4_096;

/// Identifies a row of the catalog.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RowKey {
    /// The ID of a queue, stream, table or topic. These IDs come from one sequence, so they never collide.
    Id(u64),
    /// The kind and name of an entry in the catalog's key-value store.
    Value(Arc<str>, Arc<str>),
}

impl RowKey {
    /// The key of an entry in the catalog's key-value store.
    pub fn value(kind: &str, name: &str) -> Self {
        Self::Value(kind.into(), name.into())
    }

    /// The row's ID, or `None` for a key-value entry.
    pub fn id(&self) -> Option<u64> {
        match self {
            Self::Id(id) => Some(*id),
            Self::Value(..) => None,
        }
    }

    /// The row's name, if it is a key-value entry of this kind.
    pub fn name_of(&self, kind: &str) -> Option<&str> {
        match self {
            Self::Value(own, name) if **own == *kind => Some(name),
            _ => None,
        }
    }
}

/// The subscribers to the changes of one replica's catalog.
#[derive(Debug, Default)]
pub struct RowChanges {
    /// The broadcast channel for all changes. Created on first use, because only the catalog partition needs it.
    all_rows: OnceLock<broadcast::Sender<Option<RowKey>>>,
    watches: Mutex<HashMap<RowKey, watch::Sender<()>>>,
}

impl RowChanges {
    /// Subscribes to the keys of changed rows. `None` stands for all rows.
    pub fn subscribe(&self) -> broadcast::Receiver<Option<RowKey>> {
        self.all_rows
            .get_or_init(|| broadcast::Sender::new(BUFFERED_CHANGES_MAX))
            .subscribe()
    }

    /// Subscribes to the changes of one row, which need not exist.
    pub fn watch(self: &Arc<Self>, key: RowKey) -> RowWatch {
        let receiver = self.watches().entry(key.clone()).or_default().subscribe();
        RowWatch {
            changes: Arc::clone(self),
            key,
            receiver: Some(receiver),
        }
    }

    pub(crate) fn publish(&self, key: RowKey) {
        if let Some(sender) = self.watches().get(&key) {
            sender.send_replace(());
        }
        self.send(Some(key));
    }

    /// Reports that any row may have changed.
    pub(crate) fn publish_all(&self) {
        for sender in self.watches().values() {
            sender.send_replace(());
        }
        self.request_rescan();
    }

    /// Makes every subscriber to all rows rescan the catalog. Used when resources may have moved to another owner node.
    pub fn request_rescan(&self) {
        self.send(None);
    }

    fn send(&self, change: Option<RowKey>) {
        if let Some(all_rows) = self.all_rows.get() {
            // Fails only if there is no subscriber.
            let _ = all_rows.send(change);
        }
    }

    fn watches(&self) -> MutexGuard<'_, HashMap<RowKey, watch::Sender<()>>> {
        self.watches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A subscription to one row. Create it before reading the row.
#[derive(Debug)]
pub struct RowWatch {
    changes: Arc<RowChanges>,
    key: RowKey,
    /// `None` only during `drop`.
    receiver: Option<watch::Receiver<()>>,
}

impl RowWatch {
    /// Waits until the row may have changed since the last call, or since the watch was created. Cancel safe.
    pub async fn changed(&mut self) {
        if let Some(receiver) = &mut self.receiver {
            // The sender outlives its receivers.
            let _ = receiver.changed().await;
        }
    }
}

impl Drop for RowWatch {
    fn drop(&mut self) {
        let mut watches = self.changes.watches();
        self.receiver = None;
        if watches.get(&self.key).is_some_and(watch::Sender::is_closed) {
            watches.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn row_watch_wakes_only_when_its_row_or_all_rows_change() {
        let changes = Arc::new(RowChanges::default());
        let mut watch = changes.watch(RowKey::Id(1));
        drop(changes.watch(RowKey::Id(1)));
        let mut is_woken = || watch.changed().now_or_never().is_some();
        changes.publish(RowKey::Id(2));
        changes.request_rescan();
        assert!(!is_woken());
        changes.publish(RowKey::Id(1));
        assert!(is_woken() && !is_woken());
        changes.publish_all();
        assert!(is_woken());
        drop(watch);
        assert!(changes.watches().is_empty());
    }
}
