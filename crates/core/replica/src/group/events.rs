//! Collects the effects of applied entries that the leader must act on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use levada_engine::{Arrival, Effects};
use levada_storage::blocks::BlockId;
use levada_types::{PartitionId, ResourceId, Timestamp, boxed};
use tokio::sync::Notify;

use super::row_changes::{RowChanges, RowKey};

/// Maximum number of unreadable blocks queued for repair from a peer. Any others are reported again on their next read.
const UNREADABLE_BLOCKS_MAX: usize = 64;
/// Maximum number of traced message arrivals queued for the listener. Further arrivals are omitted from their traces.
const QUEUED_ARRIVALS_MAX: usize = 16_384;

/// Accumulates the effects of applied entries until the listener takes them.
#[derive(Debug)]
pub struct Events {
    pending: Mutex<PendingEvents>,
    notify: Notify,
    catalog_generation: AtomicU64,
    row_changes: Arc<RowChanges>,
    /// When the task that consumes these events will wake up by itself, in milliseconds of the partition's time.
    timer_deadline_ms: AtomicU64,
}

/// The effects of all entries applied since the last call to [`Events::next`].
#[derive(Debug, Default)]
pub struct PendingEvents {
    /// Queues in which messages became claimable, and how many.
    pub wake: BTreeMap<ResourceId, u32>,
    /// Queues in which messages expired, and how many.
    pub expired: BTreeMap<ResourceId, u64>,
    /// Traced messages that entered a queue through an outbox.
    pub arrivals: Vec<Arrival>,
    /// Partitions for which the outbox holds items.
    pub outbox: BTreeSet<PartitionId>,
    /// Queues whose catalog row changed.
    pub catalog_queues: BTreeSet<ResourceId>,
    /// Partitions whose catalog row changed.
    pub catalog_partitions: BTreeSet<PartitionId>,
    /// Whether a member or a message move task changed in the catalog.
    pub catalog_other: bool,
    /// Whether the whole state was replaced by a snapshot.
    pub snapshot_installed: bool,
    /// Blocks that this node failed to read while sending a snapshot.
    pub unreadable: BTreeSet<BlockId>,
}

impl Default for Events {
    fn default() -> Self {
        Self {
            pending: Mutex::default(),
            notify: Notify::new(),
            catalog_generation: AtomicU64::new(0),
            row_changes: Arc::default(),
            timer_deadline_ms: AtomicU64::new(u64::MAX),
        }
    }
}

impl Events {
    /// Records when the caller of [`Self::next`] will wake up by itself. Applying an entry then wakes it for a timer,
    /// such as a visibility timeout, only if that timer expires earlier.
    pub fn set_timer_deadline(&self, due: Option<Timestamp>) {
        self.timer_deadline_ms.store(
            due.map_or(u64::MAX, Timestamp::as_millis),
            Ordering::Release,
        );
    }

    /// Wakes the caller of [`Self::next`] if the partition's next timer, at `due`, expires before the caller's own.
    pub(crate) fn due(&self, due: Option<Timestamp>) {
        if due.is_some_and(|due| due.as_millis() < self.timer_deadline_ms.load(Ordering::Acquire)) {
            self.notify.notify_one();
        }
    }

    pub(crate) fn add(&self, effects: Effects) {
        let has_catalog_changed = !effects.catalog_queues.is_empty()
            || !effects.catalog_partitions.is_empty()
            || !effects.catalog_values.is_empty()
            || effects.catalog_other;
        let quiet = effects.wake.is_empty()
            && effects.expired.is_empty()
            && effects.arrivals.is_empty()
            && effects.outbox.is_empty()
            && !has_catalog_changed;
        if quiet {
            return;
        }
        if has_catalog_changed {
            self.catalog_generation.fetch_add(1, Ordering::Release);
            self.publish_row_changes(&effects);
        }
        let mut pending = self.pending.lock().unwrap_or_else(|e| e.into_inner());
        for (queue, count) in effects.wake {
            let sum = pending.wake.entry(queue).or_default();
            *sum = sum.saturating_add(count);
        }
        for (queue, count) in effects.expired {
            *pending.expired.entry(queue).or_default() += count;
        }
        let capacity = QUEUED_ARRIVALS_MAX - pending.arrivals.len();
        pending
            .arrivals
            .extend(effects.arrivals.into_iter().take(capacity));
        pending.outbox.extend(effects.outbox);
        pending.catalog_queues.extend(effects.catalog_queues);
        pending
            .catalog_partitions
            .extend(effects.catalog_partitions);
        pending.catalog_other |= effects.catalog_other;
        drop(pending);
        self.notify.notify_one();
    }

    fn publish_row_changes(&self, effects: &Effects) {
        for id in &effects.catalog_queues {
            self.row_changes.publish(RowKey::Id(id.0));
        }
        for (kind, name) in &effects.catalog_values {
            self.row_changes.publish(RowKey::value(kind, name));
        }
        if !effects.catalog_partitions.is_empty() {
            self.row_changes.request_rescan();
        }
    }

    /// The subscribers to the changes of catalog rows.
    pub fn row_changes(&self) -> &Arc<RowChanges> {
        &self.row_changes
    }

    /// A counter that is incremented on each catalog change, before the change is acknowledged.
    pub fn catalog_generation(&self) -> u64 {
        self.catalog_generation.load(Ordering::Acquire)
    }

    pub(crate) fn snapshot_installed(&self) {
        self.catalog_generation.fetch_add(1, Ordering::Release);
        self.row_changes.publish_all();
        self.pending
            .lock()
            .unwrap_or_else(|e| e.into_inner())
            .snapshot_installed = true;
        self.notify.notify_one();
    }

    /// Reports that a block of the partition could not be read.
    pub(crate) fn report_unreadable(&self, block: BlockId) {
        let mut pending = self.pending.lock().unwrap_or_else(|e| e.into_inner());
        if pending.unreadable.len() < UNREADABLE_BLOCKS_MAX {
            pending.unreadable.insert(block);
        }
        drop(pending);
        self.notify.notify_one();
    }

    /// Waits until there are new effects or an earlier timer, and takes the effects. Supports only one caller.
    #[boxed]
    pub async fn next(&self) -> PendingEvents {
        self.notify.notified().await;
        std::mem::take(&mut *self.pending.lock().unwrap_or_else(|e| e.into_inner()))
    }
}
