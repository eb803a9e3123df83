//! The in-memory index of the block store: where each block is, which are cached, and which are waiting to be written.
//!
//! Invariants: every block is in memory, on disk, or both. `unwritten` holds exactly the blocks without a location on
//! disk, and `backlog` is a subset of them. A segment's `live` holds exactly the blocks located in it. A block that is
//! dropped while pinned stays until its last pin is released. This module does no I/O.

mod location;
mod sparse;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::ops::{RangeBounds, RangeInclusive};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex, Weak};

use levada_types::PartitionId;

use super::format::TABLE_ROW_LEN;
use super::segment::{BlockLocation, Segment};
use super::{BlockId, BlockOptions, BlockRecords, BlockStats};
use crate::log::Origin;
use crate::space::Headroom;

/// Memory overhead per record, in addition to its bytes.
const RECORD_OVERHEAD_BYTES: usize = 48;
/// A block's entries in the index, in its segment and in its log's total. B-tree nodes are at least half full.
pub(super) const BYTES_PER_BLOCK: u64 = 2 * (size_of::<Block>() + 3 * size_of::<BlockId>()) as u64;

#[derive(Default)]
struct Block {
    /// The put number: a counter value that is unique to each `put`. It distinguishes a write in flight from a later
    /// block with the same ID.
    put: u64,
    memory_bytes: usize,
    /// The bytes that this block adds to its record log's total in `Index::log_bytes`; 0 once the block is dropped.
    payload_bytes: u64,
    records: Option<BlockRecords>,
    /// The locations of the block's payloads in the Raft log. Cleared once the block is written.
    origins: Arc<[Origin]>,
    location: Option<BlockLocation>,
    /// The locations of earlier versions of the block, retained until this one is durable.
    old_versions: Vec<BlockLocation>,
    /// The value of `Index::lru_clock` when the block was last used. Only meaningful while the block is cached.
    last_use: u64,
    /// Serializes disk reads of the block. It exists only while there are readers.
    read_lock: Weak<Mutex<()>>,
    pins: u32,
    dropped: bool,
}

/// The result of looking up a block.
pub(super) enum Lookup {
    Missing,
    Resident(BlockRecords),
    OnDisk {
        put: u64,
        location: BlockLocation,
        /// Held while the block is read, so that concurrent readers then find it in the cache.
        read_lock: Arc<Mutex<()>>,
    },
}

/// A block that is waiting to be written.
pub(super) struct PendingWrite {
    pub(super) id: BlockId,
    pub(super) put: u64,
    pub(super) records: BlockRecords,
    pub(super) origins: Arc<[Origin]>,
}

/// A request to make blocks durable.
pub(super) struct SyncRequest {
    pub(super) partition: Option<PartitionId>,
    /// The value of `Index::next_put` when the sync was requested. Blocks with lower numbers must be written.
    next_put_at_request: u64,
    pub(super) done: SyncSender<io::Result<()>>,
}

/// The index of all blocks and segments.
#[derive(Default)]
pub(super) struct Index {
    blocks: BTreeMap<BlockId, Block>,
    /// The total size of the blocks of each record log.
    log_bytes: BTreeMap<(PartitionId, u64), u64>,
    pub(super) segments: BTreeMap<u64, Segment>,
    /// Blocks that are not on disk yet, in insertion order (keyed by `Block::put`).
    unwritten: BTreeMap<u64, BlockId>,
    unwritten_bytes: usize,
    /// The keys in `unwritten` of the blocks whose queue or shard has a backlog. They are written immediately.
    backlog: BTreeSet<u64>,
    /// Written blocks in memory by their last use, the least recently used first.
    cached: BTreeMap<u64, BlockId>,
    cached_bytes: usize,
    /// Blocks that have older versions on disk.
    with_old_versions: BTreeSet<BlockId>,
    disk_bytes: u64,
    live_bytes: u64,
    /// Whether a segment may have become empty or sparse since the last check.
    needs_compaction_check: bool,
    next_put: u64,
    /// One more than the `Block::put` number of the last block that replaced an existing one.
    replacement_put_limit: u64,
    /// Counts cache accesses, as the clock for LRU eviction.
    lru_clock: u64,
    /// The sequence number for the header of the next block to be written.
    pub(super) next_sequence: u64,
    pub(super) syncs: Vec<SyncRequest>,
    /// Set when the writer has failed: nothing more will be written.
    pub(super) failed: bool,
    pub(super) closed: bool,
    pub(super) headroom: Headroom,
}

fn memory_bytes(records: &BlockRecords) -> usize {
    records
        .iter()
        .map(|(_, record)| record.len() + RECORD_OVERHEAD_BYTES)
        .sum()
}

impl Index {
    pub(super) fn put(
        &mut self,
        id: BlockId,
        records: BlockRecords,
        origins: Arc<[Origin]>,
        backlog_threshold_blocks: usize,
    ) {
        self.subtract_log_bytes(id);
        let (mut old_versions, mut pins) = (Vec::new(), 0);
        if let Some(mut old) = self.blocks.remove(&id) {
            self.release_memory(&old);
            old_versions = std::mem::take(&mut old.old_versions);
            old_versions.extend(old.location);
            pins = old.pins;
            self.replacement_put_limit = self.next_put + 1;
        }
        if !old_versions.is_empty() {
            self.with_old_versions.insert(id);
        }
        let memory_bytes = memory_bytes(&records);
        let payload_bytes =
            (memory_bytes - records.len() * (RECORD_OVERHEAD_BYTES - TABLE_ROW_LEN)) as u64;
        let put = self.insert(
            id,
            Block {
                records: Some(records),
                origins,
                memory_bytes,
                payload_bytes,
                old_versions,
                pins,
                ..Block::default()
            },
        );
        self.unwritten.insert(put, id);
        self.unwritten_bytes += memory_bytes;
        let mut same_log = self.blocks.range(BlockId { first: 0, ..id }..=id);
        if same_log.nth(backlog_threshold_blocks).is_some() {
            self.backlog.insert(put);
        }
    }

    /// Adds a block that the startup scan found on disk.
    pub(super) fn add_scanned_block(&mut self, location: BlockLocation) {
        let id = location.header.id;
        let block = Block {
            payload_bytes: location.header.total_payload_bytes(),
            ..Block::default()
        };
        self.insert(id, block);
        self.set_location(id, location);
    }

    fn insert(&mut self, id: BlockId, mut block: Block) -> u64 {
        block.put = self.next_put;
        self.next_put += 1;
        let put = block.put;
        *self.log_bytes.entry((id.partition, id.log)).or_default() += block.payload_bytes;
        self.blocks.insert(id, block);
        put
    }

    /// Subtracts a block's size from the total of its record log.
    fn subtract_log_bytes(&mut self, id: BlockId) {
        let log = (id.partition, id.log);
        if let Some((block, bytes)) = self.blocks.get_mut(&id).zip(self.log_bytes.get_mut(&log)) {
            *bytes -= std::mem::take(&mut block.payload_bytes);
            if *bytes == 0 {
                self.log_bytes.remove(&log);
            }
        }
    }

    pub(super) fn log_bytes(&self, partition: PartitionId, logs: RangeInclusive<u64>) -> u64 {
        let range = (partition, *logs.start())..=(partition, *logs.end());
        self.log_bytes.range(range).map(|(_, bytes)| bytes).sum()
    }

    /// Drops a block. Returns true if it was never written.
    pub(super) fn drop_block(&mut self, id: BlockId) -> bool {
        self.subtract_log_bytes(id);
        let Some(block) = self.blocks.get_mut(&id) else {
            return false;
        };
        let unwritten = block.location.is_none() && !block.dropped;
        if block.pins > 0 {
            block.dropped = true;
        } else {
            self.remove(id);
        }
        unwritten
    }

    fn remove(&mut self, id: BlockId) {
        if let Some(block) = self.blocks.remove(&id) {
            self.release_memory(&block);
            for location in block.old_versions.iter().chain(&block.location) {
                self.release_location(location);
            }
        }
    }

    /// Subtracts a removed block from the memory accounting.
    fn release_memory(&mut self, block: &Block) {
        self.backlog.remove(&block.put);
        let counted = match block.location {
            Some(_) => self
                .cached
                .remove(&block.last_use)
                .map(|_| &mut self.cached_bytes),
            None => self
                .unwritten
                .remove(&block.put)
                .map(|_| &mut self.unwritten_bytes),
        };
        if let Some(bytes) = counted {
            *bytes -= block.memory_bytes;
        }
    }

    /// Marks the bytes at a location as garbage.
    fn release_location(&mut self, location: &BlockLocation) {
        for (segment, key, bytes) in location.extents() {
            if let Some(segment) = self.segments.get_mut(&segment)
                && segment.live.remove(&key).is_some()
            {
                segment.live_bytes -= bytes;
                self.live_bytes -= bytes;
                self.needs_compaction_check = true;
            }
        }
    }

    fn set_location(&mut self, id: BlockId, location: BlockLocation) {
        for (segment, key, bytes) in location.extents() {
            if let Some(segment) = self.segments.get_mut(&segment) {
                segment.live.insert(key, id);
                segment.live_bytes += bytes;
                self.live_bytes += bytes;
            }
        }
        if let Some(block) = self.blocks.get_mut(&id) {
            block.location = Some(location);
            block.origins = Arc::default();
        }
    }

    /// Releases the old versions of blocks whose new version is on disk. Must be called after a sync.
    pub(super) fn release_old_versions(&mut self) {
        let mut old = Vec::new();
        let blocks = &mut self.blocks;
        self.with_old_versions
            .retain(|id| match blocks.get_mut(id) {
                Some(block) if block.location.is_none() => true,
                Some(block) => {
                    old.append(&mut block.old_versions);
                    false
                }
                None => false,
            });
        for location in &old {
            self.release_location(location);
        }
    }

    pub(super) fn contains(&self, id: BlockId) -> bool {
        self.blocks.get(&id).is_some_and(|block| !block.dropped)
    }

    pub(super) fn record_bytes(&self, id: BlockId) -> Option<u64> {
        let block = self.blocks.get(&id)?;
        match &block.records {
            Some(records) => Some(records.iter().map(|(_, record)| record.len() as u64).sum()),
            None => Some(block.location.as_ref()?.header.record_bytes()),
        }
    }

    pub(super) fn ids(&self, partition: PartitionId) -> Vec<BlockId> {
        let from = BlockId {
            partition,
            log: 0,
            first: 0,
        };
        let to = BlockId {
            partition,
            log: u64::MAX,
            first: u64::MAX,
        };
        self.blocks
            .range(from..=to)
            .filter(|(_, b)| !b.dropped)
            .map(|(id, _)| *id)
            .collect()
    }

    pub(super) fn bytes_in(&self, ids: impl RangeBounds<BlockId>) -> u64 {
        self.blocks.range(ids).map(|(_, b)| b.payload_bytes).sum()
    }

    pub(super) fn partitions(&self) -> Vec<PartitionId> {
        let all: BTreeSet<_> = self.blocks.keys().map(|id| id.partition).collect();
        all.into_iter().collect()
    }

    pub(super) fn resident_records(&mut self, id: BlockId) -> Option<BlockRecords> {
        let records = self.blocks.get(&id)?.records.clone()?;
        self.touch(id);
        Some(records)
    }

    /// Makes a cached block the most recently used one.
    fn touch(&mut self, id: BlockId) {
        if let Some(block) = self.blocks.get_mut(&id)
            && self.cached.remove(&block.last_use).is_some()
        {
            self.lru_clock += 1;
            block.last_use = self.lru_clock;
            self.cached.insert(block.last_use, id);
        }
    }

    pub(super) fn find(&mut self, id: BlockId) -> Lookup {
        if let Some(records) = self.resident_records(id) {
            return Lookup::Resident(records);
        }
        let Some(Block {
            put,
            location: Some(location),
            read_lock: shared,
            ..
        }) = self.blocks.get_mut(&id)
        else {
            return Lookup::Missing;
        };
        let read_lock = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&read_lock);
        Lookup::OnDisk {
            put: *put,
            location: location.clone(),
            read_lock,
        }
    }

    /// Whether `location` is still the current location of its block.
    pub(super) fn is_current_location(&self, location: &BlockLocation) -> bool {
        let block = self.blocks.get(&location.header.id);
        let current = block.and_then(|block| block.location.as_ref());
        current.is_some_and(|current| current.header.sequence == location.header.sequence)
    }

    /// Caches a block that was read from disk.
    pub(super) fn cache(&mut self, id: BlockId, put: u64, records: BlockRecords, budget: usize) {
        if let Some(block) = self.blocks.get_mut(&id)
            && block.put == put
            && block.records.is_none()
        {
            block.memory_bytes = memory_bytes(&records);
            block.records = Some(records);
            self.insert_into_cache(id, budget);
        }
    }

    fn insert_into_cache(&mut self, id: BlockId, budget: usize) {
        if let Some(block) = self.blocks.get_mut(&id) {
            self.lru_clock += 1;
            block.last_use = self.lru_clock;
            self.cached.insert(block.last_use, id);
            self.cached_bytes += block.memory_bytes;
        }
        while self.cached_bytes > budget
            && let Some((_, id)) = self.cached.pop_first()
        {
            if let Some(block) = self.blocks.get_mut(&id) {
                block.records = None;
                self.cached_bytes -= block.memory_bytes;
            }
        }
    }

    pub(super) fn pin(&mut self, ids: &[BlockId]) -> Vec<BlockId> {
        let mut pinned = Vec::with_capacity(ids.len());
        for id in ids {
            if let Some(block) = self.blocks.get_mut(id).filter(|block| !block.dropped) {
                block.pins += 1;
                pinned.push(*id);
            }
        }
        pinned
    }

    pub(super) fn unpin(&mut self, ids: &[BlockId]) {
        for id in ids {
            if let Some(block) = self.blocks.get_mut(id) {
                block.pins = block.pins.saturating_sub(1);
                if block.dropped && block.pins == 0 {
                    self.remove(*id);
                }
            }
        }
    }

    pub(super) fn request_sync(
        &mut self,
        partition: Option<PartitionId>,
        done: SyncSender<io::Result<()>>,
    ) {
        if self.failed {
            // The caller still has the receiver, and will wait on it.
            let _waiting = done.send(Err(io::Error::other("the block writer has failed")));
        } else {
            self.syncs.push(SyncRequest {
                partition,
                next_put_at_request: self.next_put,
                done,
            });
        }
    }

    pub(super) fn unwritten_bytes(&self) -> usize {
        self.unwritten_bytes
    }

    pub(super) fn close(&mut self) {
        self.closed = true;
    }

    /// A sync request waits only for blocks whose `Block::put` number is below this limit, so that it finishes under
    /// continuous load. The limit includes later blocks that replaced existing ones, because the request may have
    /// covered the replaced versions.
    pub(super) fn sync_put_limit(&self, request: &SyncRequest) -> u64 {
        request.next_put_at_request.max(self.replacement_put_limit)
    }

    /// Returns the unwritten blocks whose `Block::put` number is in `puts`, oldest first, optionally of one partition
    /// only. Stops at `max_bytes`, but returns at least one block.
    pub(super) fn unwritten_blocks(
        &self,
        puts: impl RangeBounds<u64>,
        partition: Option<PartitionId>,
        max_bytes: usize,
    ) -> Vec<PendingWrite> {
        let mut bytes = 0;
        self.unwritten
            .range(puts)
            .filter(|(_, id)| partition.is_none_or(|p| p == id.partition))
            .map_while(|(put, id)| {
                let block = self.blocks.get(id)?;
                let fits = bytes == 0 || bytes + block.memory_bytes <= max_bytes;
                bytes += block.memory_bytes.max(1);
                let records = block.records.clone()?;
                fits.then_some(PendingWrite {
                    id: *id,
                    put: *put,
                    records,
                    origins: block.origins.clone(),
                })
            })
            .collect()
    }

    /// The oldest unwritten block whose record log has a backlog.
    pub(super) fn next_backlog_block(&self) -> Option<PendingWrite> {
        let put = *self.backlog.first()?;
        self.unwritten_blocks(put..=put, None, 0).pop()
    }

    /// Records where a block was written. If it was dropped or replaced meanwhile, the bytes are garbage. A backlog
    /// block is cached only if `is_read`, that is, if the store has had recent reads.
    pub(super) fn mark_written(
        &mut self,
        written: &PendingWrite,
        location: BlockLocation,
        cache_bytes: usize,
        is_read: bool,
    ) {
        let PendingWrite { id, put, .. } = *written;
        let Some(block) = self.blocks.get_mut(&id).filter(|block| block.put == put) else {
            return;
        };
        let memory_bytes = block.memory_bytes;
        match block.location.clone() {
            Some(old) => {
                self.release_location(&old);
                self.set_location(id, location);
            }
            None => {
                self.unwritten.remove(&put);
                self.unwritten_bytes -= memory_bytes;
                if self.backlog.remove(&put) && !is_read {
                    block.records = None;
                } else {
                    self.insert_into_cache(id, cache_bytes);
                }
                self.set_location(id, location);
            }
        }
    }

    pub(super) fn add_segment(&mut self, number: u64, segment: Segment) {
        self.disk_bytes += segment.bytes;
        self.needs_compaction_check |= segment.sealed;
        self.segments.insert(number, segment);
    }

    /// Records a segment's new length.
    pub(super) fn extend_segment(&mut self, number: u64, bytes: u64, sealed: bool) {
        if let Some(segment) = self.segments.get_mut(&number) {
            let bytes = bytes.max(segment.bytes);
            self.disk_bytes += bytes - segment.bytes;
            segment.bytes = bytes;
            segment.sealed = sealed;
            self.needs_compaction_check |= sealed;
        }
    }

    /// Removes and returns the sealed segments that have no live blocks.
    pub(super) fn take_empty_segments(&mut self) -> Vec<Segment> {
        let empty: Vec<_> = self
            .segments
            .extract_if(.., |_, s| s.sealed && s.live.is_empty())
            .map(|(_, s)| s)
            .collect();
        self.disk_bytes -= empty.iter().map(|s| s.bytes).sum::<u64>();
        empty
    }

    fn has_empty_segment(&self) -> bool {
        self.segments
            .values()
            .any(|s| s.sealed && s.live.is_empty())
    }

    pub(super) fn is_over_unwritten_limit(&self, options: &BlockOptions) -> bool {
        self.unwritten_bytes > options.unwritten_bytes
    }

    /// Whether the writer has anything to do.
    pub(super) fn has_work(&mut self, options: &BlockOptions) -> bool {
        if self.failed {
            return false;
        }
        self.needs_compaction_check = self.needs_compaction_check
            && (self.has_empty_segment() || self.next_segment_to_compact(options).is_some());
        self.needs_compaction_check
            || self.is_over_unwritten_limit(options)
            || !self.backlog.is_empty()
            || !self.syncs.is_empty()
    }

    pub(super) fn publish_stats(&self, stats: &BlockStats) {
        stats.blocks.store(self.blocks.len() as u64, Relaxed);
        stats
            .unwritten_bytes
            .store(self.unwritten_bytes as u64, Relaxed);
        stats.cached_bytes.store(self.cached_bytes as u64, Relaxed);
        stats.segments.store(self.segments.len() as u64, Relaxed);
        stats.disk_bytes.store(self.disk_bytes, Relaxed);
        stats.live_bytes.store(self.live_bytes, Relaxed);
    }
}
