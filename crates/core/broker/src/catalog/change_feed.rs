//! Gives background workers the catalog rows that have changed, so that the cost of a change does not depend on the
//! size of the catalog.

use std::collections::BTreeSet;
use std::time::Duration;

use levada_engine::Catalog;
use levada_engine::proto::{QueueRow, StreamRow};
use levada_replica::{RowKey, RowWatch};
use levada_types::{ResourceId, boxed};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::broker::CatalogValues;

/// Minimum interval between full rescans, which limits the work that a series of elections causes.
const RESCAN_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Maximum number of changed row keys in a batch. A larger batch becomes [`CatalogChanges::All`].
const CHANGED_KEYS_MAX: usize = 4_096;

/// The catalog rows that have changed since a subscriber took its previous batch of changes.
#[derive(Debug, PartialEq, Eq)]
pub enum CatalogChanges {
    /// Any row or owner node may have changed: the subscriber is new or has missed changes, a snapshot was installed,
    /// or this node's leaderships or the placement of partitions have changed.
    All,
    /// The rows that were created, updated or deleted.
    Rows(BTreeSet<RowKey>),
}

impl CatalogChanges {
    /// The changed streams that exist.
    pub(crate) fn streams<'a>(&self, catalog: &'a Catalog) -> Vec<&'a StreamRow> {
        match self {
            Self::All => catalog.streams().collect(),
            Self::Rows(keys) => keys
                .iter()
                .filter_map(|key| catalog.stream(key.id()?))
                .collect(),
        }
    }
}

/// A subscription to all changes of the local catalog. Its first batch is [`CatalogChanges::All`].
pub struct CatalogChangeFeed {
    receiver: Receiver<Option<RowKey>>,
    pending: CatalogChanges,
    rescanned_at: Option<Instant>,
}

impl CatalogChangeFeed {
    /// Takes the changes that the local catalog has applied, without waiting.
    pub fn take(&mut self) -> CatalogChanges {
        loop {
            match self.receiver.try_recv() {
                Ok(change) => self.record_change(change),
                Err(TryRecvError::Lagged(_)) => self.record_change(None),
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        if self.pending == CatalogChanges::All {
            self.rescanned_at = Some(Instant::now());
        }
        std::mem::replace(&mut self.pending, CatalogChanges::Rows(BTreeSet::new()))
    }

    /// Waits for the next batch of changes. Returns [`CatalogChanges::All`] when `rescan_interval` has passed since the last
    /// full rescan. This method is cancel safe.
    #[boxed]
    pub async fn next(&mut self, rescan_interval: Duration) -> CatalogChanges {
        if let Some(rescanned_at) = self.rescanned_at {
            let deadline = rescanned_at + rescan_interval;
            if Instant::now() >= deadline {
                self.record_change(None);
            }
            if matches!(&self.pending, CatalogChanges::Rows(keys) if keys.is_empty()) {
                let change = timeout_at(deadline, self.receiver.recv()).await;
                self.record_change(change.ok().and_then(Result::ok).flatten());
            }
            if self.pending == CatalogChanges::All {
                sleep_until(rescanned_at + RESCAN_INTERVAL_MIN).await;
            }
        }
        self.take()
    }

    fn record_change(&mut self, change: Option<RowKey>) {
        match (&mut self.pending, change) {
            (CatalogChanges::Rows(keys), Some(key)) if keys.len() < CHANGED_KEYS_MAX => {
                keys.insert(key);
            }
            (pending, _) => *pending = CatalogChanges::All,
        }
    }
}

impl CatalogValues {
    /// Subscribes to all changes of the local catalog.
    pub fn change_feed(&self) -> CatalogChangeFeed {
        CatalogChangeFeed {
            receiver: self.router.catalog().row_changes().subscribe(),
            pending: CatalogChanges::All,
            rescanned_at: None,
        }
    }

    /// Subscribes to the changes of one row. Other rows and changes of leadership do not wake the watch.
    pub fn watch_row(&self, key: RowKey) -> RowWatch {
        self.router.catalog().row_changes().watch(key)
    }

    /// The version of a value, queue, stream or table in the local catalog, or `None` if it does not exist.
    pub fn row_version(&self, key: &RowKey) -> Option<u64> {
        self.router.catalog().read(|catalog| match key {
            RowKey::Value(kind, name) => catalog.value(kind, name).map(|value| value.version),
            RowKey::Id(id) => (catalog.queue(ResourceId(*id)).map(|row| row.version))
                .or_else(|| catalog.stream(*id).map(|row| row.version))
                .or_else(|| catalog.table(*id).map(|row| row.version)),
        })
    }

    /// The IDs of the changed streams that exist and match `is_selected`, which runs while the catalog is locked.
    pub fn changed_streams(
        &self,
        changes: &CatalogChanges,
        is_selected: &dyn Fn(&StreamRow) -> bool,
    ) -> Vec<u64> {
        self.router.catalog().read(|catalog| {
            let rows = changes.streams(catalog).into_iter();
            rows.filter(|row| is_selected(row))
                .map(|row| row.stream)
                .collect()
        })
    }

    /// The names of the changed catalog values of one kind. For [`CatalogChanges::All`], deleted values are omitted.
    pub fn changed_values(&self, changes: &CatalogChanges, kind: &str) -> Vec<String> {
        match changes {
            CatalogChanges::All => self.router.catalog().read(|catalog| {
                let rows = catalog.values(kind, "", None, usize::MAX).into_iter();
                rows.map(|(name, _)| name.to_owned()).collect()
            }),
            CatalogChanges::Rows(keys) => keys
                .iter()
                .filter_map(|key| Some(key.name_of(kind)?.to_owned()))
                .collect(),
        }
    }

    /// The IDs of the changed queues that exist and whose region matches `is_selected`, which runs while the catalog is
    /// locked.
    pub fn changed_queues(
        &self,
        changes: &CatalogChanges,
        is_selected: &dyn Fn(&str) -> bool,
    ) -> Vec<u64> {
        self.router.catalog().read(|catalog| {
            let id = |row: &QueueRow| is_selected(&row.region).then_some(row.queue);
            match changes {
                CatalogChanges::All => catalog.queues().filter_map(id).collect(),
                CatalogChanges::Rows(keys) => keys
                    .iter()
                    .filter_map(|key| id(catalog.queue(ResourceId(key.id()?))?))
                    .collect(),
            }
        })
    }
}
