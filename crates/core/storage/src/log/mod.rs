//! One log for all partitions of a node, built on raft-engine, with group commit.
//!
//! - `append` and the other mutations put an operation into a bounded queue and return. The writer thread writes
//!   everything that is queued as one batch with one sync, and then runs the callbacks. Operations reach the disk in
//!   call order.
//! - Reads see appended entries immediately, synced or not. Entries are evicted from memory only once they are on disk,
//!   so a cache miss finds them there.
//! - A failed write or sync calls the fatal hook, and its callbacks never get `Ok`.
//! - At startup, a torn tail (one write interrupted by power loss) is dropped. Any other damage is an error; see
//!   [`tail`], [`extent`] and [`rewrite`].
//!
//! raft-engine calls a Raft group a region; a partition's region is its number plus one. The log reserves two state
//! keys. One stores the last index after a truncation, which raft-engine does not record. The other stores the first
//! index after a purge, which raft-engine may lose when it rewrites entries.

mod appender;
mod engine_disk;
mod entry;
mod error;
mod extent;
mod files;
mod linger;
pub(crate) mod location;
mod memory;
mod open;
mod rewrite;
mod spares;
mod stats;
mod tail;
mod threads;
mod writer;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use levada_types::PartitionId;
use raft_engine::Engine;

pub use error::{LogOpenError, MISSING_FILES_ADVICE};
pub(crate) use extent::accept_loss;
pub(crate) use files::exists;
pub use linger::SlowDiskFlag;
pub use location::{CachedEntry, Origin};
pub use stats::{LogStats, SYNC_BUCKETS_US};
#[cfg(feature = "fault")]
pub use tail::newest_file;

use crate::WorkMode;
use crate::cipher::Cipher;
use crate::disk::{Disk, RealDisk};
use crate::fatal::{FatalHook, abort_process};
use engine_disk::EngineDisk;
use entry::Record;
use location::{LogFiles, TrackedEntry};
use memory::{Memory, PartitionLog, Purged};
use threads::Threads;

/// Maximum bytes queued for the writer before callers block. A slow disk writes this much in about a second.
const QUEUE_BYTES_MAX: usize = 64 << 20;
/// State keys from this value up are reserved for the log itself.
const STATE_KEY_RESERVED_MIN: u8 = 0xF0;
/// The state key that stores a partition's last valid log index after a truncation.
const LAST_INDEX_KEY: u8 = 0xF0;
/// The state key that stores a partition's first valid log index after a purge.
const FIRST_INDEX_KEY: u8 = 0xF1;
/// The value of [`LAST_INDEX_KEY`] when no truncation is in effect. The key is never deleted, because raft-engine may lose a
/// deletion when it rewrites old values.
const NOT_TRUNCATED: u64 = u64::MAX;

/// A pseudo-partition that holds the node's own state. Older versions treat it as the tombstone of a removed replica,
/// and preserve it.
pub const NODE_STATE: PartitionId = PartitionId(u32::MAX);

/// One numbered entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The entry's index in the partition's log, starting at 1.
    pub index: u64,
    /// The entry's payload.
    pub bytes: Bytes,
}

/// The key of a small durable value of a partition. Keys up to `0xEF` are available to callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateKey(u8);

impl StateKey {
    /// The node's Raft vote in the partition.
    pub const VOTE: Self = Self(1);
    /// The last committed entry.
    pub const COMMITTED: Self = Self(2);
    /// The ID of the last purged entry.
    pub const PURGED: Self = Self(3);
    /// The Raft membership, or other metadata of the partition's Raft group.
    pub const MEMBERSHIP: Self = Self(4);
    /// Written only to test whether the disk responds.
    pub const PROBE: Self = Self(5);
    /// A recent entry that is known to be committed. The log may not contain it yet.
    pub const KNOWN_COMMIT: Self = Self(6);
    /// In [`NODE_STATE`]: the timelines of this node and its peers, which detect a data directory that has reverted to
    /// an older state.
    pub const TIMELINES: Self = Self(7);
    /// In [`NODE_STATE`]: the number of batches written; see [`LogStore::enable_write_counter`].
    const WRITES: Self = Self(8);

    /// A key of the caller's choice, below `0xF0`.
    pub const fn new(key: u8) -> Option<Self> {
        if key < STATE_KEY_RESERVED_MIN {
            Some(Self(key))
        } else {
            None
        }
    }
}

/// Called once, by the writer thread, when an operation is durable or has failed. It must not block.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Options of a [`LogStore`].
#[derive(Clone)]
pub struct LogOptions {
    /// Size of one log file, in bytes. Files are recycled, so small ones cost little.
    pub file_bytes: u64,
    /// Log size in bytes above which files are recycled as soon as none of their entries is needed.
    pub purge_threshold_bytes: u64,
    /// Bytes of spare files to fill with zeros at startup, so that syncs do not wait for the file system to allocate
    /// space. Ignored if disk space is low.
    pub prefill_bytes: u64,
    /// Capacity of the cache of the newest entries, in bytes, shared by all partitions.
    pub cache_bytes: usize,
    /// Called when a write or a sync fails.
    pub fatal: FatalHook,
    /// The disk that holds the files.
    pub disk: Arc<dyn Disk>,
    /// Which thread writes. The writer also triggers the purging of old files.
    pub work: WorkMode,
    /// The cipher for entries, if encryption is enabled. State values are not encrypted: they hold only numbers and
    /// member addresses.
    pub cipher: Option<Arc<Cipher>>,
}

impl LogOptions {
    /// The default options with the given cipher.
    pub fn with_cipher(cipher: Option<Arc<Cipher>>) -> Self {
        Self {
            cipher,
            ..Self::default()
        }
    }
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            file_bytes: 32 << 20,
            // Exceeds the log size at full load, which is twice the data written between two checkpoints. With a lower
            // threshold, raft-engine would rewrite entries that are about to be purged.
            purge_threshold_bytes: 384 << 20,
            prefill_bytes: 96 << 20,
            cache_bytes: 64 << 20,
            fatal: abort_process(),
            disk: Arc::new(RealDisk),
            work: WorkMode::OnThreads,
            cipher: None,
        }
    }
}

/// The log of all partitions of a node.
pub struct LogStore {
    shared: Arc<Shared>,
    threads: Threads,
}

/// State shared by the callers and the log's threads.
struct Shared {
    engine: Engine<EngineDisk>,
    files: Arc<LogFiles>,
    front: Mutex<MemoryAndQueue>,
    purge_threshold_bytes: u64,
    /// Makes the next purge ignore `purge_threshold_bytes`.
    must_shrink: AtomicBool,
    /// Held while old entries are rewritten and their files purged, and during reads. The writer also holds it for a
    /// batch that overwrites or removes entries, because raft-engine asserts that this never happens during a rewrite.
    rewrite_lock: Mutex<()>,
    /// Signalled when the writer has work.
    work: Condvar,
    /// Signalled when the queue has space again.
    queue_space: Condvar,
    stats: LogStats,
    slow_disk: SlowDiskFlag,
    fatal: FatalHook,
    cipher: Option<Arc<Cipher>>,
    /// The count of synced write batches. Set only once [`LogStore::enable_write_counter`] is called.
    writes: OnceLock<Arc<AtomicU64>>,
    /// Set after the fatal hook was called: every later request fails.
    dead: AtomicBool,
}

/// The cache and the write queue. They share one lock, which keeps them consistent with each other.
struct MemoryAndQueue {
    memory: Memory,
    queue: VecDeque<Operation>,
    /// State values from [`LogStore::defer_state`], which are written with the next batch.
    deferred: DeferredValues,
    queue_bytes: usize,
    next_seq: u64,
    closed: bool,
}

type DeferredValues = BTreeMap<(PartitionId, StateKey), Bytes>;

/// One operation in the queue.
struct Operation {
    partition: PartitionId,
    seq: u64,
    queued_at: Instant,
    bytes: usize,
    kind: OperationKind,
    done: Option<Done>,
}

enum OperationKind {
    Append {
        records: Vec<Record>,
        /// For each record, the tracker of its location on disk, if it is a large entry.
        tracked: Vec<Option<Arc<TrackedEntry>>>,
        /// Whether there may be entries at these indexes on the disk.
        overwrites: bool,
    },
    Truncate {
        last: u64,
    },
    Purge(Purged),
    Put {
        key: u8,
        value: Bytes,
    },
    Remove,
    /// Deletes emptied log files; see [`LogStore::shrink`].
    Shrink,
    /// Nothing to write. The callback is called when everything before it is written.
    Nothing,
}

impl Shared {
    fn front(&self) -> MutexGuard<'_, MemoryAndQueue> {
        // Only a failed allocation can panic while the lock is held.
        self.front.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn dead_error() -> io::Error {
        io::Error::other("the Raft log has failed and no longer accepts requests")
    }
}

fn region(partition: PartitionId) -> u64 {
    u64::from(partition.0) + 1
}

/// Decrypts the bytes at an entry's [`location::Location`].
pub(crate) fn decrypt_entry(
    partition: PartitionId,
    entry: LogEntry,
    cipher: &Cipher,
) -> io::Result<Bytes> {
    Ok(Record::from(entry)
        .decrypt(region(partition), Some(cipher))?
        .bytes)
}

impl LogStore {
    /// Opens and recovers the log in `dir`, whose parent must exist.
    pub fn open(dir: &Path, options: LogOptions) -> Result<Self, LogOpenError> {
        let work = options.work;
        let shared = Arc::new(open::open(dir, options)?);
        let threads = Threads::start(&shared, work).map_err(LogOpenError::Thread)?;
        Ok(Self { shared, threads })
    }

    /// Appends entries with consecutive indexes. Entries at or below the last index replace the end of the log. `done`
    /// gets `Ok` once all are on disk, or `InvalidInput` if they would leave a gap or replace purged entries. Blocks
    /// only while more than 64 MiB are queued for the writer.
    pub fn append(&self, partition: PartitionId, entries: Vec<LogEntry>, done: Done) {
        let bytes = entries.iter().map(|e| e.bytes.len()).sum();
        self.submit(partition, bytes, Some(done), |memory, seq| {
            let overwrites = memory
                .append(partition, &entries, seq)
                .map_err(|e| io::Error::new(io::ErrorKind::InvalidInput, e))?;
            let tracked = entries
                .iter()
                .map(|entry| Some(memory.cached_entry(partition, entry.index)?.tracked))
                .collect();
            let records = entries.into_iter().map(Record::from).collect();
            Ok(OperationKind::Append {
                records,
                tracked,
                overwrites,
            })
        });
    }

    /// Returns an entry, if it is in memory and large enough for blocks to link to.
    pub fn cached_entry(&self, partition: PartitionId, index: u64) -> Option<CachedEntry> {
        self.shared.front().memory.cached_entry(partition, index)
    }

    /// Drops the entries after `index`.
    pub fn truncate_after(&self, partition: PartitionId, index: u64, done: Done) {
        self.submit(partition, 0, Some(done), |memory, _| {
            let truncates = memory.truncate_after(partition, index);
            Ok(if truncates {
                OperationKind::Truncate { last: index }
            } else {
                OperationKind::Nothing
            })
        });
    }

    /// Drops the entries up to and including `index`, which may be beyond the last one. This is not immediately
    /// durable: some of them may reappear after a crash.
    pub fn purge_through(&self, partition: PartitionId, index: u64) {
        self.submit(partition, 0, None, |memory, _| {
            // A purge that arrives late must not lower the first valid index that an earlier purge has set.
            let purged = memory.purge_through(partition, index);
            Ok(purged.map_or(OperationKind::Nothing, OperationKind::Purge))
        });
    }

    /// The number of files in the append queue, including spares.
    pub fn file_count(&self) -> u64 {
        let files = &self.shared.files;
        files.count.load(Ordering::Relaxed) + files.spares.count()
    }

    /// Deletes the unused log files that are retained for reuse. Blocks the thread.
    pub fn delete_spares(&self) {
        self.shared.files.spares.clear();
    }

    /// Deletes the log files that earlier purges have emptied, in the background and regardless of the purge threshold.
    /// If a partition has only a few entries left in a file, they are copied out first. The newest file is never
    /// deleted.
    pub fn shrink(&self) {
        self.submit(NODE_STATE, 0, None, |_, _| Ok(OperationKind::Shrink));
    }

    /// Evicts the entries up to and including `index` from memory, except those that are not on disk yet. They remain
    /// readable.
    pub fn evict_through(&self, partition: PartitionId, index: u64) {
        let memory = &mut self.shared.front().memory;
        memory.evict(partition, index);
        let cache_bytes = &self.shared.stats.cache_bytes;
        cache_bytes.store(memory.cache_bytes() as u64, Ordering::Relaxed);
    }

    /// Writes a small durable value.
    pub fn put_state(&self, partition: PartitionId, key: StateKey, value: Bytes, done: Done) {
        self.shared.front().deferred.remove(&(partition, key));
        self.submit(partition, value.len(), Some(done), |memory, _| {
            memory.put_state(partition, key.0, value.clone());
            Ok(OperationKind::Put { key: key.0, value })
        });
    }

    /// Like [`Self::put_state`], but causes no sync: the value is written with the next batch, if there is one. Never
    /// blocks.
    pub fn defer_state(&self, partition: PartitionId, key: StateKey, value: Bytes) {
        let mut front = self.shared.front();
        front.memory.put_state(partition, key.0, value.clone());
        front.deferred.insert((partition, key), value);
    }

    /// Starts counting synced write batches, and returns the counter. Each batch stores the count, and the counter is
    /// updated before the batch's callbacks run. The count decreases only if the disk loses a synced write.
    pub fn enable_write_counter(&self) -> Arc<AtomicU64> {
        let stored = || {
            let value = self.state(NODE_STATE, StateKey::WRITES);
            let count = value.and_then(|value| open::decode_u64(&value));
            Arc::new(AtomicU64::new(count.unwrap_or(0)))
        };
        self.shared.writes.get_or_init(stored).clone()
    }

    /// Drops all entries and state of a partition.
    pub fn remove_partition(&self, partition: PartitionId, done: Done) {
        let is_other = |(of, _): &(PartitionId, StateKey), _: &mut Bytes| *of != partition;
        self.shared.front().deferred.retain(is_other);
        self.submit(partition, 0, Some(done), |memory, _| {
            memory.remove(partition);
            Ok(OperationKind::Remove)
        });
    }

    /// The first and last index of a partition, or `None` if its log is empty. No I/O.
    pub fn bounds(&self, partition: PartitionId) -> Option<(u64, u64)> {
        self.shared.front().memory.get(partition)?.bounds()
    }

    /// The lowest index that a partition's log can hold; everything below was purged. A node whose checkpoint ends
    /// before `floor - 1` has lost data, and cannot rebuild the partition by itself.
    pub fn floor(&self, partition: PartitionId) -> u64 {
        self.shared
            .front()
            .memory
            .get(partition)
            .map_or(1, PartitionLog::floor)
    }

    /// The latest value of a state key, even if it is not yet durable. No I/O.
    pub fn state(&self, partition: PartitionId, key: StateKey) -> Option<Bytes> {
        self.shared
            .front()
            .memory
            .get(partition)?
            .state
            .get(&key.0)
            .cloned()
    }

    /// The partitions that have entries or state in the log.
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.shared.front().memory.partitions()
    }

    /// Reads the existing entries of `range` in order, up to `max_bytes` but at least one. It may return fewer than
    /// would fit, so call it again from where it ended. Blocks the thread while uncached entries are read from disk.
    pub fn read(
        &self,
        partition: PartitionId,
        range: Range<u64>,
        max_bytes: usize,
    ) -> io::Result<Vec<LogEntry>> {
        if self.shared.dead.load(Ordering::Acquire) {
            return Err(Shared::dead_error());
        }
        let plan = self
            .shared
            .front()
            .memory
            .plan_read(partition, range, max_bytes);
        if plan.disk.is_empty() {
            return Ok(plan.cached);
        }
        let expected = (plan.disk.end - plan.disk.start) as usize;
        let mut entries = self.threads.read(region(partition), plan.disk, max_bytes)?;
        self.shared
            .stats
            .disk_reads
            .fetch_add(entries.len() as u64, Ordering::Relaxed);
        if entries.len() == expected {
            let mut bytes: usize = entries.iter().map(|e| e.bytes.len()).sum();
            entries.extend(plan.cached.into_iter().take_while(|e| {
                bytes += e.bytes.len();
                bytes <= max_bytes
            }));
        }
        Ok(entries)
    }

    /// With [`WorkMode::Manual`]: writes the queued operations as one batch with one sync, runs the callbacks, and
    /// purges files if needed. Returns false if there was nothing to write, or the writer has stopped.
    pub fn work(&self) -> bool {
        self.threads.work(&self.shared)
    }

    /// The log's counters and gauges.
    pub fn stats(&self) -> &LogStats {
        &self.shared.stats
    }

    /// A flag that shows whether the disk is slow. Always false with [`WorkMode::Manual`], because a simulation must
    /// not depend on the real clock.
    pub fn slow_disk(&self) -> SlowDiskFlag {
        self.shared.slow_disk.clone()
    }

    /// Returns the partitions found since the last call whose old entries prevent log files from being recycled. A
    /// checkpoint and a purge of each would free space.
    pub fn take_purge_requests(&self) -> Vec<PartitionId> {
        self.threads.take_purge_requests()
    }

    /// Applies an operation to memory and puts it into the queue, both under one lock.
    fn submit(
        &self,
        partition: PartitionId,
        bytes: usize,
        done: Option<Done>,
        prepare: impl FnOnce(&mut Memory, u64) -> io::Result<OperationKind>,
    ) {
        let shared = &*self.shared;
        let mut front = shared.front();
        while front.queue_bytes > QUEUE_BYTES_MAX && !shared.dead.load(Ordering::Acquire) {
            front = shared
                .queue_space
                .wait(front)
                .unwrap_or_else(PoisonError::into_inner);
        }
        let error = if shared.dead.load(Ordering::Acquire) {
            Shared::dead_error()
        } else {
            let seq = front.next_seq;
            match prepare(&mut front.memory, seq) {
                Ok(kind) => {
                    front.next_seq += 1;
                    front.queue_bytes += bytes;
                    front.queue.push_back(Operation {
                        partition,
                        seq,
                        queued_at: Instant::now(),
                        bytes,
                        kind,
                        done,
                    });
                    shared
                        .stats
                        .queue_bytes
                        .store(front.queue_bytes as u64, Ordering::Relaxed);
                    drop(front);
                    shared.work.notify_one();
                    return;
                }
                Err(e) => e,
            }
        };
        drop(front);
        if let Some(done) = done {
            done(Err(error));
        }
    }
}

impl LogStore {
    /// Writes the queued operations, then stops the threads.
    fn stop(&mut self) {
        self.shared.front().closed = true;
        self.shared.work.notify_all();
        self.threads.join();
    }
}

impl Drop for LogStore {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod tests;
