//! The block store. A block is an immutable sequence of records from one record log (the records of a queue or shard).
//! It is held in memory at first, and in a segment file later.
//!
//! `put` does no I/O. A writer thread writes blocks to disk when too many bytes are only in memory, or when a
//! checkpoint calls `sync_partition`. A block that is dropped before then is never written. Written blocks stay in an
//! LRU cache. A block whose record log has a backlog is likely to live long, so it is written immediately, and cached
//! only if there are readers. Holding it in memory would cause write bursts, and cache the messages that are read last.
//! Followers have no readers, so a new leader reads a backlog from disk.
//!
//! A queue's payloads are written both to the Raft log and to blocks, because storing them only in the log would gain
//! about 5 % for batches. A stream's payloads are written once (ADR 75).
//!
//! There is no index on disk: startup reads the headers of all blocks and skips their payloads. The store does not
//! record which blocks are still needed. The checkpoint lists them, and `retain` drops the rest after recovery. Reading
//! a corrupt block returns [`BlockError::Corrupt`], so that the caller can fetch it from a peer and `put` it again.
//!
//! One mutex guards the index, and is never held during I/O. Methods that block are documented as such, and async
//! callers must run them on a blocking thread.

mod block;
mod format;
mod index;
mod linked;
mod open_files;
mod readers;
mod scan;
mod scrub;
mod segment;
mod stats;
mod verify;
mod writer;

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use levada_descriptors::Budget;
use levada_types::PartitionId;

pub use block::{BlockId, BlockRecords};
pub use scan::exist;
pub use scrub::ScrubReader;
pub use stats::BlockStats;
pub use verify::{VerifiedBlocks, verify};

use crate::WorkMode;
use crate::cipher::Cipher;
use crate::disk::{Disk, RealDisk};
use crate::fatal::{FatalHook, abort_process};
use crate::log::Origin;
use crate::log::location::has_hard_link;
use crate::space::Headroom;
use index::{Index, Lookup};
use linked::EntryCache;
use open_files::OpenFiles;
use writer::Writer;

/// Describes a block on disk. Values sort by segment, so rewriting blocks in sorted order empties one segment after
/// another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StoredBlock {
    segment: u64,
    /// The number of records in the block.
    pub records: u32,
}

/// Why a block can't be read.
#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    /// There is no such block.
    #[error("data block {0:?} does not exist")]
    Missing(BlockId),
    /// The block has no record at this position.
    #[error("block {id:?} has no record at position {position}")]
    NoRecord {
        /// The ID of the block that was searched.
        id: BlockId,
        /// The requested record position.
        position: u64,
    },
    /// The data read from disk differs from what was written.
    #[error("block {id:?} in {path} is damaged: {reason}")]
    Corrupt {
        /// The block.
        id: BlockId,
        /// The segment file.
        path: PathBuf,
        /// A description of the corruption.
        reason: String,
    },
    /// The operating system failed to read the block.
    #[error("block {id:?} in {path}: {source}")]
    Io {
        /// The block.
        id: BlockId,
        /// The segment file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

impl BlockError {
    /// Whether the file could not be opened for lack of file descriptors. The block itself may be intact.
    pub fn is_out_of_descriptors(&self) -> bool {
        matches!(self, Self::Io { source, .. } if levada_descriptors::is_exhausted(source))
    }
}

/// The memory that the index needs for each block on disk.
pub const INDEX_BYTES_PER_BLOCK: u64 = index::BYTES_PER_BLOCK;

/// Options of a [`BlockStore`].
#[derive(Clone)]
pub struct BlockOptions {
    /// Maximum bytes of blocks that are only in memory. Above this, the oldest are written.
    pub unwritten_bytes: usize,
    /// A record log with more than this many blocks has a backlog, and its new blocks are written immediately.
    pub backlog_threshold_blocks: usize,
    /// Capacity of the cache of written blocks, in bytes.
    pub cache_bytes: usize,
    /// Target size of a segment file, in bytes. The last write may exceed it.
    pub segment_bytes: u64,
    /// How long a segment must be sparse before it is compacted. The delay avoids wasted work, because every segment of
    /// a backlog that is being consumed or expiring is briefly sparse before it becomes empty.
    pub compaction_delay: Duration,
    /// Maximum number of segment files that stay open for reading.
    pub open_files_max: usize,
    /// Called when a write or a sync fails.
    pub fatal: FatalHook,
    /// The disk that holds the files.
    pub disk: Arc<dyn Disk>,
    /// Which thread writes. With [`WorkMode::Manual`], a call that waits for a sync does the work itself.
    pub work: WorkMode,
    /// The cipher for payloads, if encryption is enabled.
    pub cipher: Option<Arc<Cipher>>,
}

impl BlockOptions {
    /// The default options with the given cipher.
    pub fn with_cipher(cipher: Option<Arc<Cipher>>) -> Self {
        Self {
            cipher,
            ..Self::default()
        }
    }
}

impl Default for BlockOptions {
    fn default() -> Self {
        Self {
            unwritten_bytes: 64 << 20,
            // 32 blocks hold about 8 MiB. A queue or shard whose consumers keep up stores less than that.
            backlog_threshold_blocks: 32,
            cache_bytes: 128 << 20,
            segment_bytes: 64 << 20,
            compaction_delay: Duration::from_secs(30),
            open_files_max: Budget::current().cached_files,
            fatal: abort_process(),
            disk: Arc::new(RealDisk),
            work: WorkMode::OnThreads,
            cipher: None,
        }
    }
}

/// The blocks of all partitions of a node. Shared by `Arc`.
pub struct BlockStore {
    shared: Arc<Shared>,
    writer: Option<JoinHandle<()>>,
    /// With [`WorkMode::Manual`]: the writer, which callers run instead of a background thread.
    manual_writer: Option<Mutex<Writer>>,
}

struct Shared {
    dir: PathBuf,
    options: BlockOptions,
    index: Mutex<Index>,
    /// Signalled when the writer has work.
    work: Condvar,
    stats: BlockStats,
    decrypted: EntryCache,
    open_files: Arc<OpenFiles>,
}

impl Shared {
    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Publishes the gauges and wakes the writer if the index has work for it.
    fn publish_and_unlock(&self, mut index: MutexGuard<'_, Index>) {
        index.publish_stats(&self.stats);
        let wake = index.has_work(&self.options);
        drop(index);
        if wake {
            self.work.notify_one();
        }
    }
}

impl BlockStore {
    /// Opens the store in `dir`, which must exist, and scans its segments.
    pub fn open(dir: &Path, options: BlockOptions) -> io::Result<Self> {
        let open_files = OpenFiles::new(options.disk.clone(), options.open_files_max);
        let (index, damaged) =
            scan::scan(dir, &open_files, options.cipher.as_deref(), options.work)?;
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            options,
            index: Mutex::new(index),
            work: Condvar::new(),
            stats: BlockStats::default(),
            decrypted: EntryCache::default(),
            open_files,
        });
        shared
            .stats
            .damaged_regions
            .store(damaged, std::sync::atomic::Ordering::Relaxed);
        shared.publish_and_unlock(shared.index());
        let writer = Writer::new(shared.clone());
        match shared.options.work {
            WorkMode::OnThreads => {
                let thread = std::thread::Builder::new()
                    .name("block-write".to_owned())
                    .spawn(move || writer.run())?;
                Ok(Self {
                    shared,
                    writer: Some(thread),
                    manual_writer: None,
                })
            }
            WorkMode::Manual => Ok(Self {
                shared,
                writer: None,
                manual_writer: Some(Mutex::new(writer)),
            }),
        }
    }

    /// With [`WorkMode::Manual`]: runs one job of the writer. Returns false if there is none.
    pub fn work(&self) -> bool {
        let Some(writer) = &self.manual_writer else {
            return false;
        };
        let mut writer = writer.lock().unwrap_or_else(PoisonError::into_inner);
        writer.do_next_job()
    }

    /// Adds or replaces a block. It is readable immediately and durable after the next sync; until then, a crash
    /// restores the previous version. Records must be sorted by position. No I/O.
    pub fn put(&self, id: BlockId, records: Vec<(u64, Bytes)>) {
        self.put_with_origins(id, records, Vec::new());
    }

    /// Like [`Self::put`], for records whose payloads are in the Raft log. The stored block may link to the payloads
    /// instead of copying them. `origins` must be sorted by position.
    pub fn put_with_origins(&self, id: BlockId, records: Vec<(u64, Bytes)>, origins: Vec<Origin>) {
        debug_assert!(
            records.is_sorted_by(|a, b| a.0 < b.0),
            "positions of {id:?} must be increasing"
        );
        let mut index = self.shared.index();
        index.put(
            id,
            records.into(),
            origins.into(),
            self.shared.options.backlog_threshold_blocks,
        );
        self.shared.publish_and_unlock(index);
    }

    /// Returns a block's segment and record count, if it is on disk and not pinned, as [`Self::shrink`] requires.
    /// No I/O.
    pub fn stored(&self, id: BlockId) -> Option<StoredBlock> {
        self.shared.index().stored(id)
    }

    /// Replaces a block with a subset of its records. Does nothing if the block was dropped, or if it is pinned,
    /// because the holder of the pin may need the other records. The next sync releases the old version.
    pub fn shrink(&self, id: BlockId, records: Vec<(u64, Bytes)>) {
        // Copy the records, because slices would keep the old block's whole buffer allocated.
        let records = records
            .iter()
            .map(|(at, record)| (*at, Bytes::copy_from_slice(record)))
            .collect();
        let mut index = self.shared.index();
        if index.stored(id).is_some() {
            index.put(
                id,
                records,
                Arc::default(),
                self.shared.options.backlog_threshold_blocks,
            );
        }
        self.shared.publish_and_unlock(index);
    }

    /// Drops a block. No I/O. Its segment may be deleted immediately, so a block that the last checkpoint refers to
    /// should be dropped only once the next checkpoint is durable, unless losing it in a crash is acceptable.
    pub fn drop_block(&self, id: BlockId) {
        let mut index = self.shared.index();
        if index.drop_block(id) {
            self.shared.stats.count_drop();
        }
        self.shared.publish_and_unlock(index);
    }

    /// Whether there is such a block, in memory or on disk.
    pub fn contains(&self, id: BlockId) -> bool {
        self.shared.index().contains(id)
    }

    /// The approximate size of a block's records, if the block exists. No I/O.
    pub fn record_bytes(&self, id: BlockId) -> Option<u64> {
        self.shared.index().record_bytes(id)
    }

    /// The blocks of a partition, in order.
    pub fn ids(&self, partition: PartitionId) -> Vec<BlockId> {
        self.shared.index().ids(partition)
    }

    /// The total size of the blocks of a range of record logs. Uses running totals, so it does not iterate over blocks.
    pub fn log_bytes(&self, partition: PartitionId, logs: RangeInclusive<u64>) -> u64 {
        self.shared.index().log_bytes(partition, logs)
    }

    /// The total size of the blocks in a range of IDs.
    pub fn bytes_in(&self, ids: RangeInclusive<BlockId>) -> u64 {
        self.shared.index().bytes_in(ids)
    }

    /// The partitions that have blocks.
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.shared.index().partitions()
    }

    /// Drops the blocks of a partition that are not in `live`. After recovery, this removes those that no checkpoint
    /// refers to.
    pub fn retain(&self, partition: PartitionId, live: &BTreeSet<BlockId>) {
        let mut index = self.shared.index();
        for id in index.ids(partition) {
            if !live.contains(&id) {
                index.drop_block(id);
            }
        }
        self.shared.publish_and_unlock(index);
    }

    /// Returns one record, if its block is in memory. Never does I/O.
    pub fn resident_record(&self, id: BlockId, position: u64) -> Option<Bytes> {
        find(&self.resident_block(id)?, position)
    }

    /// Returns all records of a block, if it is in memory. Never does I/O.
    pub fn resident_block(&self, id: BlockId) -> Option<BlockRecords> {
        let records = self.shared.index().resident_records(id)?;
        self.shared.stats.count_hit();
        Some(records)
    }

    /// Reads one record. If its block is not in memory, blocks the thread during the disk read.
    pub fn read(&self, id: BlockId, position: u64) -> Result<Bytes, BlockError> {
        let records = self.read_block(id)?;
        find(&records, position).ok_or(BlockError::NoRecord { id, position })
    }

    /// Reads all records of a block. Blocks the thread during a disk read. Concurrent callers share one read.
    pub fn read_block(&self, id: BlockId) -> Result<BlockRecords, BlockError> {
        loop {
            if let Some(records) = self.try_read_block(id)? {
                return Ok(records);
            }
        }
    }

    /// Makes one attempt to read a block. Returns `None` if the read failed after the block was moved or dropped: that
    /// is not corruption, and the caller should retry.
    fn try_read_block(&self, id: BlockId) -> Result<Option<BlockRecords>, BlockError> {
        let found = self.shared.index().find(id);
        let (put, location, read_lock) = match found {
            Lookup::Missing => return Err(BlockError::Missing(id)),
            Lookup::Resident(records) => {
                self.shared.stats.count_hit();
                return Ok(Some(records));
            }
            Lookup::OnDisk {
                put,
                location,
                read_lock,
            } => (put, location, read_lock),
        };
        let _read_guard = read_lock.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(records) = self.resident_block(id) {
            return Ok(Some(records));
        }
        let (cipher, decrypted) = (
            self.shared.options.cipher.as_deref(),
            &self.shared.decrypted,
        );
        let records = match scan::read_block(id, &location, cipher, decrypted) {
            Ok(records) => records,
            Err(_) if !self.shared.index().is_current_location(&location) => return Ok(None),
            Err(error) => {
                if matches!(error, BlockError::Corrupt { .. }) {
                    self.shared.stats.count_corrupt();
                }
                return Err(error);
            }
        };
        self.shared.stats.count_miss();
        let mut index = self.shared.index();
        index.cache(id, put, records.clone(), self.shared.options.cache_bytes);
        self.shared.publish_and_unlock(index);
        Ok(Some(records))
    }

    /// Pins blocks, so that they stay readable until the guard is dropped, even if they are dropped meanwhile. Missing
    /// blocks are ignored.
    pub fn pin(&self, ids: &[BlockId]) -> PinGuard {
        let pinned = self.shared.index().pin(ids);
        PinGuard {
            shared: self.shared.clone(),
            pinned,
        }
    }

    /// Makes every current block of the partition durable. Blocks the thread.
    pub fn sync_partition(&self, partition: PartitionId) -> io::Result<()> {
        self.sync(Some(partition))
    }

    /// Makes every current block durable. Blocks the thread.
    pub fn sync_all(&self) -> io::Result<()> {
        self.sync(None)
    }

    fn sync(&self, partition: Option<PartitionId>) -> io::Result<()> {
        let (done, result) = sync_channel(1);
        self.shared.index().request_sync(partition, done);
        self.shared.work.notify_one();
        while self.work() {}
        result
            .recv()
            .map_err(|_| io::Error::other("the block writer has stopped"))?
    }

    /// Bytes that are only in memory. A caller that outpaces the disk should slow down when this is well above
    /// [`BlockOptions::unwritten_bytes`].
    pub fn unwritten_bytes(&self) -> usize {
        self.shared.index().unwritten_bytes()
    }

    /// The free disk space that was last reported with [`Self::set_headroom`].
    pub fn headroom(&self) -> Headroom {
        self.shared.index().headroom
    }

    /// Adapts compaction to the free space. It takes effect within a second. No I/O.
    pub fn set_headroom(&self, headroom: Headroom) {
        self.shared.index().headroom = headroom;
    }

    /// Finds the hard-linked files that the Raft log has deleted, and marks them as no longer shared. Compacting a file
    /// that is still shared would free no space yet. Blocks the thread.
    pub fn detect_files_deleted_by_log(&self) {
        let shared = self.shared.index().files_shared_with_log();
        for (number, path) in shared {
            if matches!(has_hard_link(&path), Ok(false))
                && let Some(segment) = self.shared.index().segments.get_mut(&number)
            {
                segment.is_shared_with_log = false;
            }
        }
    }

    /// The store's counters and gauges.
    pub fn stats(&self) -> &BlockStats {
        &self.shared.stats
    }
}

impl Drop for BlockStore {
    /// Stops the writer. Unwritten blocks are discarded, but the Raft log still has their records.
    fn drop(&mut self) {
        self.shared.index().close();
        self.shared.work.notify_all();
        if self
            .writer
            .take()
            .is_some_and(|writer| writer.join().is_err())
        {
            tracing::error!("the block writer has panicked");
        }
    }
}

fn find(records: &[(u64, Bytes)], position: u64) -> Option<Bytes> {
    let at = records
        .binary_search_by_key(&position, |(position, _)| *position)
        .ok()?;
    Some(records[at].1.clone())
}

/// Keeps blocks readable; see [`BlockStore::pin`].
pub struct PinGuard {
    shared: Arc<Shared>,
    pinned: Vec<BlockId>,
}

impl PinGuard {
    /// The IDs of the pinned blocks.
    pub fn ids(&self) -> &[BlockId] {
        &self.pinned
    }
}

impl Drop for PinGuard {
    fn drop(&mut self) {
        let mut index = self.shared.index();
        index.unpin(&self.pinned);
        self.shared.publish_and_unlock(index);
    }
}

#[cfg(test)]
mod cache_tests;
#[cfg(test)]
mod compaction_tests;
#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod tests;
