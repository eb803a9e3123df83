//! The part of the log that is in memory: bounds, state values, and the newest entries.
//!
//! Invariants: a partition's cache is a contiguous range of entries that ends at its last index. An entry is evicted
//! only after it is on disk, so any uncached entry can be read back. One mutex guards all of this, and is never held
//! during I/O.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use levada_types::PartitionId;

use super::LogEntry;
use super::location::{CachedEntry, TrackedEntry};

/// Memory overhead per entry: its slot and the buffer's header.
const ENTRY_OVERHEAD_BYTES: usize = 64;
/// Maximum length of [`Memory::eviction_queue`]. Without a limit, an idle partition's append at the front would block
/// the queue, which would then grow indefinitely.
const EVICTION_QUEUE_LEN_MAX: usize = 65_536;

/// One partition's first and last index, state values such as its vote, and cached newest entries.
#[derive(Debug)]
pub(super) struct PartitionLog {
    /// Index of the first entry. The log is empty if `first > last`.
    first: u64,
    last: u64,
    /// Whether the disk holds a truncation marker, which the next append must remove.
    has_truncation_mark: bool,
    /// The newest entries, ending at `last`.
    cache: VecDeque<CacheSlot>,
    pub(super) state: BTreeMap<u8, Bytes>,
}

#[derive(Debug)]
struct CacheSlot {
    bytes: Bytes,
    tracked: Option<Arc<TrackedEntry>>,
    /// Sequence number of the operation that writes the entry.
    seq: u64,
}

fn memory_cost(bytes: &Bytes) -> usize {
    bytes.len() + ENTRY_OVERHEAD_BYTES
}

impl PartitionLog {
    pub(super) fn new(
        first: u64,
        last: u64,
        has_truncation_mark: bool,
        state: BTreeMap<u8, Bytes>,
    ) -> Self {
        Self {
            first,
            last,
            has_truncation_mark,
            cache: VecDeque::new(),
            state,
        }
    }

    pub(super) fn bounds(&self) -> Option<(u64, u64)> {
        (self.first <= self.last).then_some((self.first, self.last))
    }

    pub(super) fn floor(&self) -> u64 {
        self.first
    }

    fn first_cached_index(&self) -> u64 {
        self.last + 1 - self.cache.len() as u64
    }
}

/// The in-memory state of all partitions.
#[derive(Debug, Default)]
pub(super) struct Memory {
    partitions: HashMap<PartitionId, PartitionLog>,
    cache_bytes: usize,
    cache_bytes_max: usize,
    /// Appends in eviction order, as (partition, last index, operation number).
    eviction_queue: VecDeque<(PartitionId, u64, u64)>,
    /// Sequence number of the last operation that is on disk.
    written_seq: u64,
}

/// A read request, split into entries that must be read from disk and entries found in the cache.
pub(super) struct ReadPlan {
    /// The indexes that must be read from disk.
    pub(super) disk: Range<u64>,
    /// The cached entries that follow the range in `disk`.
    pub(super) cached: Vec<LogEntry>,
}

/// The state of a partition's log after a purge.
pub(super) struct Purged {
    /// The first valid index.
    pub(super) first: u64,
    /// Whether no entry is left.
    pub(super) is_log_empty: bool,
}

/// Why an append is rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum AppendError {
    #[error("Raft log entries are not consecutive at index {0}")]
    Gap(u64),
    #[error("Raft log entry {index} would leave a gap after entry {last}")]
    Hole { index: u64, last: u64 },
    #[error("Raft log entry {index} precedes the first retained entry, {first}")]
    Purged { index: u64, first: u64 },
}

impl Memory {
    pub(super) fn new(cache_bytes_max: usize) -> Self {
        Self {
            cache_bytes_max,
            ..Self::default()
        }
    }

    pub(super) fn insert(&mut self, partition: PartitionId, log: PartitionLog) {
        self.partitions.insert(partition, log);
    }

    pub(super) fn get(&self, partition: PartitionId) -> Option<&PartitionLog> {
        self.partitions.get(&partition)
    }

    pub(super) fn cached_entry(&self, partition: PartitionId, index: u64) -> Option<CachedEntry> {
        let log = self.get(partition)?;
        let cached = log
            .cache
            .get(index.checked_sub(log.first_cached_index())? as usize)?;
        Some(CachedEntry {
            tracked: cached.tracked.clone()?,
            bytes: cached.bytes.clone(),
        })
    }

    pub(super) fn partitions(&self) -> Vec<PartitionId> {
        let mut all: Vec<_> = self.partitions.keys().copied().collect();
        all.sort_unstable();
        all
    }

    pub(super) fn cache_bytes(&self) -> usize {
        self.cache_bytes
    }

    fn entry(&mut self, partition: PartitionId) -> &mut PartitionLog {
        self.partitions
            .entry(partition)
            .or_insert_with(|| PartitionLog::new(1, 0, false, BTreeMap::new()))
    }

    /// Adds entries that operation `seq` will write. Entries at or below the last index replace the
    /// log's end. Returns whether the disk may hold entries that they replace.
    pub(super) fn append(
        &mut self,
        partition: PartitionId,
        entries: &[LogEntry],
        seq: u64,
    ) -> Result<bool, AppendError> {
        let Some(start) = entries.first().map(|e| e.index) else {
            return Ok(false);
        };
        if let Some((n, _)) = entries
            .iter()
            .enumerate()
            .find(|(n, e)| e.index != start + *n as u64)
        {
            return Err(AppendError::Gap(start + n as u64));
        }
        let log = self.entry(partition);
        if start < log.first {
            return Err(AppendError::Purged {
                index: start,
                first: log.first,
            });
        }
        let overlaps = match log.bounds() {
            Some((_, last)) if start > last + 1 => {
                return Err(AppendError::Hole { index: start, last });
            }
            Some((_, last)) if start <= last => {
                self.remove_after(partition, start - 1);
                true
            }
            Some(_) => false,
            // An empty log starts at the index of its first entry.
            None => {
                (log.first, log.last) = (start, start - 1);
                false
            }
        };
        let log = self.entry(partition);
        let overwrites = std::mem::take(&mut log.has_truncation_mark) || overlaps;
        log.last += entries.len() as u64;
        let last = log.last;
        log.cache.extend(entries.iter().map(|e| CacheSlot {
            bytes: e.bytes.clone(),
            tracked: TrackedEntry::for_large_entry(&e.bytes),
            seq,
        }));
        self.cache_bytes += entries.iter().map(|e| memory_cost(&e.bytes)).sum::<usize>();
        self.eviction_queue.push_back((partition, last, seq));
        Ok(overwrites)
    }

    /// Removes the entries after `index`. Returns true if there were any.
    pub(super) fn truncate_after(&mut self, partition: PartitionId, index: u64) -> bool {
        let log = self.entry(partition);
        let truncates = log.bounds().is_some_and(|(_, last)| index < last);
        if truncates {
            self.remove_after(partition, index);
            self.entry(partition).has_truncation_mark = true;
        }
        truncates
    }

    fn remove_after(&mut self, partition: PartitionId, index: u64) {
        let log = self.entry(partition);
        let index = index.max(log.first.saturating_sub(1));
        let mut freed = 0;
        while log.last > index {
            freed += log.cache.pop_back().map_or(0, |c| memory_cost(&c.bytes));
            log.last -= 1;
        }
        self.cache_bytes -= freed;
    }

    /// Removes the entries up to and including `index`. `None` if they were purged already.
    pub(super) fn purge_through(&mut self, partition: PartitionId, index: u64) -> Option<Purged> {
        let log = self.entry(partition);
        let first = index.saturating_add(1);
        if first <= log.first {
            return None;
        }
        let mut freed = 0;
        while !log.cache.is_empty() && log.first_cached_index() <= index {
            freed += log.cache.pop_front().map_or(0, |c| memory_cost(&c.bytes));
        }
        log.first = first;
        log.last = log.last.max(index);
        let is_log_empty = log.first > log.last;
        log.has_truncation_mark |= is_log_empty;
        self.cache_bytes -= freed;
        Some(Purged {
            first,
            is_log_empty,
        })
    }

    pub(super) fn put_state(&mut self, partition: PartitionId, key: u8, value: Bytes) {
        self.entry(partition).state.insert(key, value);
    }

    pub(super) fn remove(&mut self, partition: PartitionId) {
        if let Some(log) = self.partitions.remove(&partition) {
            self.cache_bytes -= log
                .cache
                .iter()
                .map(|c| memory_cost(&c.bytes))
                .sum::<usize>();
        }
    }

    /// Marks operations up to `seq` as on the disk, and evicts entries beyond the cache's budget.
    pub(super) fn mark_written(&mut self, seq: u64) {
        self.written_seq = seq;
        while let Some(&(partition, last, seq)) = self.eviction_queue.front() {
            let over = self.cache_bytes > self.cache_bytes_max
                || self.eviction_queue.len() > EVICTION_QUEUE_LEN_MAX;
            // Also remove queue items whose entries are no longer cached, or the queue would keep growing while the
            // cache is within its budget.
            let stale = self
                .partitions
                .get(&partition)
                .is_none_or(|log| log.cache.is_empty() || log.first_cached_index() > last);
            if seq > self.written_seq || !(over || stale) {
                break;
            }
            self.eviction_queue.pop_front();
            self.evict(partition, last);
        }
    }

    /// Evicts the entries up to `last` from the cache, except those that are not on disk yet.
    pub(super) fn evict(&mut self, partition: PartitionId, last: u64) {
        let written = self.written_seq;
        let Some(log) = self.partitions.get_mut(&partition) else {
            return;
        };
        let mut freed = 0;
        while log.first_cached_index() <= last
            && log.cache.front().is_some_and(|c| c.seq <= written)
        {
            freed += log.cache.pop_front().map_or(0, |c| memory_cost(&c.bytes));
        }
        self.cache_bytes -= freed;
    }

    /// Splits `range` into entries on disk and cached entries. Returns up to `max_bytes` of cached entries, but at
    /// least one.
    pub(super) fn plan_read(
        &self,
        partition: PartitionId,
        range: Range<u64>,
        max_bytes: usize,
    ) -> ReadPlan {
        let none = ReadPlan {
            disk: 0..0,
            cached: Vec::new(),
        };
        let Some((log, (first, last))) = self
            .get(partition)
            .and_then(|log| Some((log, log.bounds()?)))
        else {
            return none;
        };
        let (start, end) = (range.start.max(first), range.end.min(last + 1));
        if start >= end {
            return none;
        }
        let first_cached_index = log.first_cached_index();
        let disk = start..end.min(first_cached_index).max(start);
        let mut cached = Vec::new();
        let mut bytes = 0;
        for index in start.max(first_cached_index)..end {
            let entry = &log.cache[(index - first_cached_index) as usize];
            bytes += entry.bytes.len();
            if bytes > max_bytes && !cached.is_empty() {
                break;
            }
            cached.push(LogEntry {
                index,
                bytes: entry.bytes.clone(),
            });
        }
        ReadPlan { disk, cached }
    }
}
