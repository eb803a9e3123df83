//! The writer: writes all queued operations as one batch, with one sync.
//!
//! While it waits for the disk, callers fill the queue, so the slower the disk, the larger the batches. On a slow disk
//! it also lingers for partitions that it expects (`linger`). Nothing else writes to raft-engine's append queue.
//! `threads` starts and stops it.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use raft_engine::{Command, LogBatch};

use super::entry::{INDEX_LEN, Record, Records};
use super::linger::Linger;
use super::location::{Location, TrackedEntry};
use super::memory::Purged;
use super::{
    FIRST_INDEX_KEY, LAST_INDEX_KEY, NODE_STATE, NOT_TRUNCATED, Operation, OperationKind,
    QUEUE_BYTES_MAX, Shared, StateKey, region,
};
use crate::fatal::panic_text;

/// Maximum bytes of entries in one batch. A larger batch would delay its first callers too much.
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Every batch is synced, even one without callbacks, because `tail` assumes that only the last batch can be torn.
pub(super) const SYNC_EVERY_BATCH: bool = true;

/// raft-engine writes a header of this size, and then the batch's entries in order.
const BATCH_HEADER_BYTES: u64 = 16;

/// The offsets of the large entries within one write batch.
#[derive(Default)]
struct BatchLayout {
    /// The size of all entries so far.
    bytes: u64,
    /// Each large entry with its index, offset and length.
    large: Vec<(Arc<TrackedEntry>, u64, u64, u32)>,
}

impl BatchLayout {
    fn add(&mut self, record: &Record, tracked: Option<Arc<TrackedEntry>>) {
        let offset = self.bytes + INDEX_LEN as u64;
        self.bytes = offset + record.bytes.len() as u64;
        self.large
            .extend(tracked.map(|entry| (entry, record.index, offset, record.bytes.len() as u32)));
    }

    /// Records the disk location of each large entry. Must be called after the batch is synced.
    fn record_locations(self, shared: &Shared, batch_bytes: usize) {
        let Some((file, start)) = shared.files.last_write(batch_bytes) else {
            return;
        };
        for (entry, index, offset, len) in self.large {
            entry.set_location(Location {
                file: file.clone(),
                offset: start + BATCH_HEADER_BYTES + offset,
                len,
                index,
            });
        }
    }
}

/// The writer's state and buffers, reused between batches.
#[derive(Default)]
pub(super) struct Writer {
    batch: LogBatch,
    operations: Vec<Operation>,
    disk_bytes: usize,
}

impl Writer {
    /// Writes until the store is closed and the queue is empty.
    pub(super) fn run(&mut self, shared: &Shared, purge: &dyn Fn()) {
        let mut linger = Linger::new(shared.slow_disk.clone());
        while wait(shared, &mut linger) && self.write_queued(shared, Some(&mut linger), purge) {}
    }

    /// Writes the queued operations, up to [`BATCH_BYTES_MAX`]. Calls `purge` after a batch that purged entries or
    /// started a new file. Returns false if the queue was empty, or the log has failed.
    pub(super) fn write_queued(
        &mut self,
        shared: &Shared,
        linger: Option<&mut Linger>,
        purge: &dyn Fn(),
    ) -> bool {
        let operations = &mut self.operations;
        dequeue_operations(shared, operations);
        if operations.is_empty() {
            return false;
        }
        if shared.dead.load(Acquire) {
            fail(
                shared,
                std::mem::take(operations),
                "the Raft log has failed",
            );
            return false;
        }
        let purged = operations
            .iter()
            .any(|op| matches!(op.kind, OperationKind::Purge(_) | OperationKind::Shrink));
        let took = match write(shared, &mut self.batch, operations) {
            Ok(took) => took,
            Err(reason) => {
                fail(shared, std::mem::take(operations), &reason);
                return false;
            }
        };
        if let Some((linger, took)) = linger.zip(took) {
            let queued = operations.iter().map(|op| (op.partition, op.queued_at));
            let bytes = operations.iter().map(|op| op.bytes).sum();
            linger.record_batch(queued, bytes, took, Instant::now());
        }
        complete_operations(shared, operations);
        let used = shared.engine.get_used_size();
        shared.stats.disk_bytes.store(used as u64, Relaxed);
        if purged || used != self.disk_bytes {
            self.disk_bytes = used;
            purge();
        }
        true
    }
}

/// Waits until an operation is queued, then lingers for the partitions that are expected to write soon. Returns false
/// if the store is closed and the queue is empty.
fn wait(shared: &Shared, linger: &mut Linger) -> bool {
    let mut front = shared.front();
    while front.queue.is_empty() {
        if front.closed {
            return false;
        }
        front = shared
            .work
            .wait(front)
            .unwrap_or_else(PoisonError::into_inner);
    }
    let mut seen = 0;
    while !front.closed {
        for op in front.queue.iter().skip(seen) {
            linger.record_arrival(op.partition);
        }
        seen = front.queue.len();
        let Some(left) = linger.wait(front.queue_bytes, Instant::now()) else {
            break;
        };
        (front, _) = shared
            .work
            .wait_timeout(front, left)
            .unwrap_or_else(PoisonError::into_inner);
    }
    true
}

fn dequeue_operations(shared: &Shared, operations: &mut Vec<Operation>) {
    let mut front = shared.front();
    let mut bytes = 0;
    while let Some(op) = front.queue.pop_front() {
        bytes += op.bytes;
        operations.push(op);
        if bytes >= BATCH_BYTES_MAX {
            break;
        }
    }
}

/// Writes and syncs one batch. Returns the latency, or `None` if there was nothing to write.
fn write(
    shared: &Shared,
    batch: &mut LogBatch,
    operations: &mut [Operation],
) -> Result<Option<Duration>, String> {
    let mut layout = BatchLayout::default();
    for op in operations.iter_mut() {
        add(shared, batch, &mut layout, op)
            .map_err(|e| format!("failed to add a write batch to the Raft log: {e}"))?;
    }
    if batch.is_empty() {
        return Ok(None);
    }
    let number = shared.writes.get().map(|count| count.load(Relaxed) + 1);
    add_deferred_values(shared, batch, number)
        .map_err(|e| format!("failed to add state to the Raft log: {e}"))?;
    let overwrites = operations.iter().any(|op| {
        matches!(
            op.kind,
            OperationKind::Append {
                overwrites: true,
                ..
            } | OperationKind::Remove
        )
    });
    let _guard = overwrites.then(|| {
        shared
            .rewrite_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    });
    let started = Instant::now();
    // raft-engine panics when a sync fails.
    let bytes = catch_unwind(AssertUnwindSafe(|| {
        shared.engine.write(batch, SYNC_EVERY_BATCH)
    }))
    .map_err(|panic| format!("writing the Raft log failed: {}", panic_text(&*panic)))?
    .map_err(|e| format!("writing the Raft log failed: {e}"))?;
    let took = started.elapsed();
    if let Some((count, number)) = shared.writes.get().zip(number) {
        count.store(number, Release);
    }
    shared.stats.count_write(took, bytes);
    layout.record_locations(shared, bytes);
    Ok(Some(took))
}

/// Adds the values from `LogStore::defer_state` to the batch, and the new count of write batches if it is enabled.
fn add_deferred_values(
    shared: &Shared,
    batch: &mut LogBatch,
    number: Option<u64>,
) -> raft_engine::Result<()> {
    let deferred = std::mem::take(&mut shared.front().deferred);
    for ((partition, key), value) in deferred {
        batch.put(region(partition), vec![key.0], value.to_vec())?;
    }
    number.map_or(Ok(()), |number| {
        let value = number.to_le_bytes().to_vec();
        batch.put(region(NODE_STATE), vec![StateKey::WRITES.0], value)
    })
}

fn add(
    shared: &Shared,
    batch: &mut LogBatch,
    layout: &mut BatchLayout,
    op: &mut Operation,
) -> raft_engine::Result<()> {
    let region = region(op.partition);
    match &mut op.kind {
        OperationKind::Append {
            records,
            tracked,
            overwrites,
        } => {
            if *overwrites {
                batch.put(
                    region,
                    vec![LAST_INDEX_KEY],
                    NOT_TRUNCATED.to_le_bytes().to_vec(),
                )?;
            }
            if let Some(cipher) = &shared.cipher {
                for record in records.iter_mut() {
                    record.encrypt(region, cipher);
                }
            }
            batch.add_entries::<Records>(region, records)?;
            for (record, tracked) in records.iter().zip(tracked.drain(..)) {
                layout.add(record, tracked);
            }
            shared.stats.appends.fetch_add(1, Relaxed);
            shared
                .stats
                .entries
                .fetch_add(records.len() as u64, Relaxed);
            // The cache has these entries too. Holding them here would prevent an eviction from freeing their memory.
            records.clear();
        }
        OperationKind::Truncate { last } => {
            batch.put(region, vec![LAST_INDEX_KEY], last.to_le_bytes().to_vec())?;
        }
        OperationKind::Purge(Purged {
            first,
            is_log_empty,
        }) => {
            batch.put(region, vec![FIRST_INDEX_KEY], first.to_le_bytes().to_vec())?;
            if *is_log_empty {
                // Also record the end of the log. Overwritten entries may still be in the rewrite queue, and recovery
                // would treat them as valid again once the entries that replaced them are purged.
                batch.put(
                    region,
                    vec![LAST_INDEX_KEY],
                    (*first - 1).to_le_bytes().to_vec(),
                )?;
            }
            batch.add_command(region, Command::Compact { index: *first });
        }
        OperationKind::Put { key, value } => batch.put(region, vec![*key], value.to_vec())?,
        OperationKind::Remove => batch.add_command(region, Command::Clean),
        OperationKind::Shrink => shared.must_shrink.store(true, Release),
        OperationKind::Nothing => {}
    }
    Ok(())
}

/// Marks a batch as written, and calls its callbacks with `Ok`.
fn complete_operations(shared: &Shared, operations: &mut Vec<Operation>) {
    let mut front = shared.front();
    if let Some(last) = operations.last() {
        front.memory.mark_written(last.seq);
    }
    // Notify only if the queue was full, because notifying costs a system call even without waiters.
    let was_full = front.queue_bytes > QUEUE_BYTES_MAX;
    front.queue_bytes -= operations.iter().map(|op| op.bytes).sum::<usize>();
    shared
        .stats
        .queue_bytes
        .store(front.queue_bytes as u64, Relaxed);
    shared
        .stats
        .cache_bytes
        .store(front.memory.cache_bytes() as u64, Relaxed);
    drop(front);
    if was_full {
        shared.queue_space.notify_all();
    }
    for op in operations.drain(..) {
        if let Some(done) = op.done {
            done(Ok(()));
        }
    }
}

/// Fails the log: calls the fatal hook, which does not return in production, and then fails all callbacks.
fn fail(shared: &Shared, operations: Vec<Operation>, reason: &str) {
    shared.fail(reason);
    let queued = {
        let mut front = shared.front();
        front.queue_bytes = 0;
        std::mem::take(&mut front.queue)
    };
    shared.queue_space.notify_all();
    for op in operations.into_iter().chain(queued) {
        if let Some(done) = op.done {
            done(Err(io::Error::other(reason.to_owned())));
        }
    }
}

impl Shared {
    /// Calls the fatal hook, once.
    pub(super) fn fail(&self, reason: &str) {
        if !self.dead.load(Acquire) {
            (self.fatal)(reason);
            // Set under the lock, so that a caller either sees the flag or has already queued its operation, which is
            // failed next.
            let _front = self.front();
            self.dead.store(true, Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use levada_types::PartitionId;

    use super::super::tests::{P0, entry, options, wait as wait_for};
    use super::super::{LogOptions, LogStore};
    use super::*;
    use crate::WorkMode;

    /// Asserts that a writer with partition 0 queued and partition 1 expected lingers until `end` is called.
    fn assert_lingers_until(end: impl FnOnce(&LogStore)) {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions {
            work: WorkMode::Manual,
            ..options()
        };
        let log = LogStore::open(&dir.path().join("log"), options).unwrap();
        // The deadline is far enough ahead that it never expires.
        let mut linger =
            Linger::expecting(PartitionId(1), Instant::now() + Duration::from_secs(3_600));
        append(&log, 0);
        let (shared, (ended, has_ended)) = (log.shared.clone(), channel());
        std::thread::spawn(move || ended.send(wait(&shared, &mut linger)));
        append(&log, 2);
        assert!(has_ended.recv_timeout(Duration::from_millis(100)).is_err());
        end(&log);
        assert_eq!(has_ended.recv_timeout(Duration::from_secs(30)), Ok(true));
    }

    fn append(log: &LogStore, partition: u32) {
        log.append(PartitionId(partition), vec![entry(1, 10)], Box::new(drop));
    }

    #[test]
    fn writer_lingers_until_expected_partition_arrives() {
        assert_lingers_until(|log| append(log, 1));
    }

    #[test]
    fn write_count_and_deferred_values_are_stored_with_next_batch() {
        let dir = tempfile::tempdir().unwrap();
        let open = || LogStore::open(&dir.path().join("log"), options()).unwrap();
        let (log, key) = (open(), StateKey::KNOWN_COMMIT);
        let writes = log.enable_write_counter();
        wait_for(|done| log.append(P0, vec![entry(1, 10)], done)).unwrap();
        log.defer_state(P0, key, "written".into());
        log.defer_state(PartitionId(1), key, "removed".into());
        wait_for(|done| log.remove_partition(PartitionId(1), done)).unwrap();
        log.defer_state(P0, key, "not written".into());
        assert_eq!(writes.load(Acquire), 2);
        drop(log);
        let log = open();
        assert_eq!(log.enable_write_counter().load(Acquire), 2);
        assert_eq!(log.state(P0, key), Some("written".into()));
        assert_eq!(log.state(PartitionId(1), key), None);
    }

    #[test]
    fn closing_the_log_ends_the_linger() {
        assert_lingers_until(|log| {
            log.shared.front().closed = true;
            log.shared.work.notify_all();
        });
    }
}
