//! One log for all partitions of a node, on raft-engine, with one writer that groups what is queued.
//!
//! - `append` and the like put an operation into a bounded queue and return. The writer thread takes
//!   everything that is queued, writes it as one batch with one sync, and then calls every callback. The
//!   order of calls is the order on the disk.
//! - Reads see what was appended at once, synced or not. Entries leave memory only when they are on the
//!   disk, so a read that misses memory finds them there.
//! - A write or a sync that fails calls the fatal hook, and no callback ever gets `Ok` for it.
//! - At opening, a torn tail (one write that power loss cut off) is dropped. Any other damage is an error;
//!   see [`tail`] and [`rewrite`].
//!
//! raft-engine's region is the partition's number plus one. Two state keys are the log's own: where a
//! truncation ended the log, and where a purge begins it, because raft-engine has no record for the first
//! and may forget the second when it moves entries.

mod appender;
mod engine_disk;
mod entry;
mod error;
mod files;
pub(crate) mod location;
mod memory;
mod open;
mod pace;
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

pub use error::LogOpenError;
pub use location::{CachedEntry, Origin};
pub use pace::Slowness;
pub use stats::{LogStats, SYNC_BUCKETS_US};
#[cfg(feature = "fault")]
pub use tail::newest_file;

use crate::Work;
use crate::disk::{Disk, RealDisk};
use crate::fatal::{FatalHook, abort_process};
use crate::seal::Seal;
use engine_disk::EngineDisk;
use entry::Record;
use location::{LogFiles, TrackedEntry};
use memory::{Memory, PartitionLog, Purged};
use threads::Threads;

/// Bytes that may wait for the writer before callers are blocked: what a slow disk writes in a second or so.
const QUEUE_BYTES_MAX: usize = 64 << 20;
/// State keys from this one on are used by the log itself.
const STATE_KEY_OWN: u8 = 0xF0;
/// Where a truncation ended the log: the last valid index.
const KEY_END: u8 = 0xF0;
/// Where a purge begins the log: the first valid index.
const KEY_FLOOR: u8 = 0xF1;
/// The value of [`KEY_END`] if no truncation ends the log. The key itself is never deleted, because raft-engine may
/// forget a deletion when it moves old values.
const NO_END: u64 = u64::MAX;

/// Holds the state of the node itself. Older versions take it for the mark of a removed replica, and preserve it.
pub const NODE_STATE: PartitionId = PartitionId(u32::MAX);

/// One numbered entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Its place in the partition's log, from 1.
    pub index: u64,
    /// Its content.
    pub bytes: Bytes,
}

/// Names a small durable value of a partition. Values up to `0xEF` are the caller's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateKey(u8);

impl StateKey {
    /// The vote of the partition's group.
    pub const VOTE: Self = Self(1);
    /// What is known to be committed.
    pub const COMMITTED: Self = Self(2);
    /// What has been purged.
    pub const PURGED: Self = Self(3);
    /// The membership or anything else that belongs to the group.
    pub const MEMBERSHIP: Self = Self(4);
    /// Written only to test whether the disk responds.
    pub const PROBE: Self = Self(5);
    /// A recent entry that is known to be committed. The log may not contain it yet.
    pub const KNOWN_COMMIT: Self = Self(6);
    /// In [`NODE_STATE`]: the histories of this node's data directory and of its peers'.
    pub const TIMELINES: Self = Self(7);
    /// In [`NODE_STATE`]: see [`LogStore::count_writes`].
    const WRITES: Self = Self(8);

    /// A key of the caller's choice, below `0xF0`.
    pub const fn new(key: u8) -> Option<Self> {
        if key < STATE_KEY_OWN {
            Some(Self(key))
        } else {
            None
        }
    }
}

/// Called once, by the writer thread, when an operation is durable or has failed. It must not block.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// How a log is kept.
#[derive(Clone)]
pub struct LogOptions {
    /// Size of one log file, in bytes. Files are recycled, so small ones cost little.
    pub file_bytes: u64,
    /// Bytes of log from which files are recycled as soon as nothing in them is needed.
    pub purge_threshold_bytes: u64,
    /// Bytes of spare files to fill with zeros at startup, so that syncs do not wait for the file system to allocate
    /// space. Ignored if disk space is low.
    pub prefill_bytes: u64,
    /// Bytes of the newest entries that stay in memory, all partitions together.
    pub cache_bytes: usize,
    /// What to do when a write or a sync has failed.
    pub fatal: FatalHook,
    /// The disk that holds the files.
    pub disk: Arc<dyn Disk>,
    /// Who writes. The writer also decides when old files are purged.
    pub work: Work,
    /// What entries are encrypted with, if they are. State is not: it holds numbers and members' addresses.
    pub seal: Option<Arc<Seal>>,
}

impl LogOptions {
    /// The defaults, encrypted with `seal` if there is one.
    pub fn sealed_with(seal: Option<Arc<Seal>>) -> Self {
        Self {
            seal,
            ..Self::default()
        }
    }
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            file_bytes: 32 << 20,
            // More than checkpoints leave in the log at full load, which is twice what one of them covers. With a lower
            // threshold raft-engine would rewrite entries that are about to be purged.
            purge_threshold_bytes: 384 << 20,
            prefill_bytes: 96 << 20,
            cache_bytes: 64 << 20,
            fatal: abort_process(),
            disk: Arc::new(RealDisk),
            work: Work::OnThreads,
            seal: None,
        }
    }
}

/// The log of all partitions of a node.
pub struct LogStore {
    shared: Arc<Shared>,
    threads: Threads,
}

/// What the callers and the threads share.
struct Shared {
    engine: Engine<EngineDisk>,
    files: Arc<LogFiles>,
    front: Mutex<Front>,
    purge_threshold_bytes: u64,
    /// Makes the next purge ignore the threshold.
    must_shrink: AtomicBool,
    /// Held while old entries are rewritten and their files purged; by the reader; and by the writer for a batch
    /// that overwrites or removes entries, as raft-engine asserts that this doesn't happen during a rewrite.
    rewriting: Mutex<()>,
    /// There is work for the writer.
    work: Condvar,
    /// There is room in the queue.
    room: Condvar,
    stats: LogStats,
    slowness: Slowness,
    fatal: FatalHook,
    seal: Option<Arc<Seal>>,
    /// Set by [`LogStore::count_writes`].
    writes: OnceLock<Arc<AtomicU64>>,
    /// Set after the fatal hook was called: every later request fails.
    dead: AtomicBool,
}

/// The state that callers read and change. One lock keeps memory and the queue consistent with each other.
struct Front {
    memory: Memory,
    queue: VecDeque<Operation>,
    /// Values that are written with the next batch.
    deferred: Deferred,
    queue_bytes: usize,
    next_seq: u64,
    closed: bool,
}

type Deferred = BTreeMap<(PartitionId, StateKey), Bytes>;

/// One operation in the queue.
struct Operation {
    partition: PartitionId,
    seq: u64,
    queued_at: Instant,
    bytes: usize,
    what: What,
    done: Option<Done>,
}

enum What {
    Append {
        records: Vec<Record>,
        /// One for each record.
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
    /// See [`LogStore::shrink`].
    Shrink,
    /// Nothing to write. The callback is called when everything before it is written.
    Nothing,
}

impl Shared {
    fn front(&self) -> MutexGuard<'_, Front> {
        // A panic in between can only come from an allocation that failed.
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
    seal: &Seal,
) -> io::Result<Bytes> {
    Ok(Record::from(entry)
        .open(region(partition), Some(seal))?
        .bytes)
}

impl LogStore {
    /// Opens the log in `dir`, whose parent must exist, and reads back what it holds.
    pub fn open(dir: &Path, options: LogOptions) -> Result<Self, LogOpenError> {
        let work = options.work;
        let shared = Arc::new(open::open(dir, options)?);
        let threads = Threads::start(&shared, work).map_err(LogOpenError::Thread)?;
        Ok(Self { shared, threads })
    }

    /// Appends entries, whose indexes must follow each other. Entries at or below the last index replace
    /// the end of the log. `done` gets `Ok` when all of it is on the disk, and `InvalidInput` if the
    /// entries would leave a gap or replace what is purged. Blocks only while 64 MiB wait for the writer.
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
            Ok(What::Append {
                records,
                tracked,
                overwrites,
            })
        });
    }

    /// An entry, if it is in memory and large enough for blocks to refer to.
    pub fn cached_entry(&self, partition: PartitionId, index: u64) -> Option<CachedEntry> {
        self.shared.front().memory.cached_entry(partition, index)
    }

    /// Drops the entries after `index`.
    pub fn truncate_after(&self, partition: PartitionId, index: u64, done: Done) {
        self.submit(partition, 0, Some(done), |memory, _| {
            let cuts = memory.truncate_after(partition, index);
            Ok(if cuts {
                What::Truncate { last: index }
            } else {
                What::Nothing
            })
        });
    }

    /// Drops the entries up to and including `index`, which may be beyond the last one. It need not be
    /// durable at once: after a crash some of them may be there again.
    pub fn purge_through(&self, partition: PartitionId, index: u64) {
        self.submit(partition, 0, None, |memory, _| {
            // A purge that comes late must not lower the floor that an earlier one has written.
            let purged = memory.purge_through(partition, index);
            Ok(purged.map_or(What::Nothing, What::Purge))
        });
    }

    /// The number of files in the append queue, including spares.
    pub fn file_count(&self) -> u64 {
        let files = &self.shared.files;
        files.count.load(Ordering::Relaxed) + files.spares.count()
    }

    /// Deletes the spare files. Blocks the thread.
    pub fn delete_spares(&self) {
        self.shared.files.spares.clear();
    }

    /// Deletes in the background the files that earlier purges have emptied, however small the log is. A few remaining
    /// entries of a partition are copied out of them first. The newest file stays.
    pub fn shrink(&self) {
        self.submit(NODE_STATE, 0, None, |_, _| Ok(What::Shrink));
    }

    /// Frees the memory of the entries up to and including `index`, as far as they are on the disk. They can still be read.
    pub fn release_through(&self, partition: PartitionId, index: u64) {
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
            Ok(What::Put { key: key.0, value })
        });
    }

    /// Like [`Self::put_state`], but causes no sync: the value is written with the next batch, if there is one. Never blocks.
    pub fn defer_state(&self, partition: PartitionId, key: StateKey, value: Bytes) {
        let mut front = self.shared.front();
        front.memory.put_state(partition, key.0, value.clone());
        front.deferred.insert((partition, key), value);
    }

    /// Numbers the batches from now on, and returns the number of the last synced one. The number is stored in its batch,
    /// and is updated before the batch's callbacks run. It decreases only if the disk loses a synced write.
    pub fn count_writes(&self) -> Arc<AtomicU64> {
        let stored = || {
            let value = self.state(NODE_STATE, StateKey::WRITES);
            let count = value.and_then(|value| open::number(&value));
            Arc::new(AtomicU64::new(count.unwrap_or(0)))
        };
        self.shared.writes.get_or_init(stored).clone()
    }

    /// Drops everything of a partition.
    pub fn remove_partition(&self, partition: PartitionId, done: Done) {
        let is_other = |(of, _): &(PartitionId, StateKey), _: &mut Bytes| *of != partition;
        self.shared.front().deferred.retain(is_other);
        self.submit(partition, 0, Some(done), |memory, _| {
            memory.remove(partition);
            Ok(What::Remove)
        });
    }

    /// The first and the last index of a partition, or nothing if its log is empty. Never touches the
    /// disk.
    pub fn bounds(&self, partition: PartitionId) -> Option<(u64, u64)> {
        self.shared.front().memory.get(partition)?.bounds()
    }

    /// The least index that a partition's log can hold: everything below was purged. A node whose
    /// checkpoint ends before `floor - 1` has lost it and can't rebuild the partition by itself.
    pub fn floor(&self, partition: PartitionId) -> u64 {
        self.shared
            .front()
            .memory
            .get(partition)
            .map_or(1, PartitionLog::floor)
    }

    /// A value that was put, whether it is on the disk already or not. Never touches the disk.
    pub fn state(&self, partition: PartitionId, key: StateKey) -> Option<Bytes> {
        self.shared
            .front()
            .memory
            .get(partition)?
            .state
            .get(&key.0)
            .cloned()
    }

    /// The partitions that the log knows.
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.shared.front().memory.partitions()
    }

    /// The entries of `range` that exist, in order, as many as fit into `max_bytes` but at least one. It
    /// may return fewer than would fit; ask again from where it ended. Entries that have left memory are
    /// read from the disk while the caller waits.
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
        let wanted = (plan.disk.end - plan.disk.start) as usize;
        let mut entries = self.threads.read(region(partition), plan.disk, max_bytes)?;
        self.shared
            .stats
            .disk_reads
            .fetch_add(entries.len() as u64, Ordering::Relaxed);
        if entries.len() == wanted {
            let mut bytes: usize = entries.iter().map(|e| e.bytes.len()).sum();
            entries.extend(plan.cached.into_iter().take_while(|e| {
                bytes += e.bytes.len();
                bytes <= max_bytes
            }));
        }
        Ok(entries)
    }

    /// With [`Work::OnCall`]: writes what is queued, as one batch with one sync, calls the callbacks, and purges
    /// if there is something to purge. False if there was nothing to write, or the writer has ended.
    pub fn work(&self) -> bool {
        self.threads.work(&self.shared)
    }

    /// What the log counts.
    pub fn stats(&self) -> &LogStats {
        &self.shared.stats
    }

    /// Whether the disk is slow. With [`Work::OnCall`] it never is: a simulation must not depend on the real clock.
    pub fn slowness(&self) -> Slowness {
        self.shared.slowness.clone()
    }

    /// The partitions whose old entries keep log files from being recycled: a checkpoint and a purge of
    /// each would free space. Every call returns those that were found since the last.
    pub fn take_purge_wishes(&self) -> Vec<PartitionId> {
        self.threads.take_wishes()
    }

    /// Applies an operation to memory and puts it into the queue, both under one lock.
    fn submit(
        &self,
        partition: PartitionId,
        bytes: usize,
        done: Option<Done>,
        prepare: impl FnOnce(&mut Memory, u64) -> io::Result<What>,
    ) {
        let shared = &*self.shared;
        let mut front = shared.front();
        while front.queue_bytes > QUEUE_BYTES_MAX && !shared.dead.load(Ordering::Acquire) {
            front = shared
                .room
                .wait(front)
                .unwrap_or_else(PoisonError::into_inner);
        }
        let refused = if shared.dead.load(Ordering::Acquire) {
            Shared::dead_error()
        } else {
            let seq = front.next_seq;
            match prepare(&mut front.memory, seq) {
                Ok(what) => {
                    front.next_seq += 1;
                    front.queue_bytes += bytes;
                    front.queue.push_back(Operation {
                        partition,
                        seq,
                        queued_at: Instant::now(),
                        bytes,
                        what,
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
            done(Err(refused));
        }
    }
}

impl LogStore {
    /// Writes what is queued, then ends the threads.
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
