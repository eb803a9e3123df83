//! The log of one queue partition: the newest records in memory, and an index of the blocks that hold the rest.
//!
//! Positions start at 1. The newest encoded records form the *tail*. When the tail exceeds its limit, its live records
//! are sealed into a block and emitted through `Effects::sealed`. The log retains only a block's extent and live count,
//! drops the block when that count reaches 0, and never reads its payloads again.
//!
//! A position is *live* from `append` until `mark_dead`, `expire_through` or `purge`, which the queue's index calls. An
//! outbox item can `pin` a position, which then survives retention and purge until every pin is released.
//!
//! Retention uses a sparse time index: messages appended in the same second expire together (see [`expiry`]).

mod append;
mod footprint;
mod recovery;
mod rows;
mod size;
mod tiering;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use bytes::Bytes;
use levada_types::{ResourceId, Timestamp};
use prost::Message;

pub use self::footprint::Footprint;
pub(crate) use self::rows::{SECTION_BLOCKS, SECTION_HEADER, SECTION_TAIL, SECTION_TIMES};
use crate::effects::{BlockRef, Effects, SealedBlock};
use crate::proto::Record;
use crate::size::release_unused;
use crate::snapshot::{TrackedMap, UnchangedRange};
use crate::view::{Location, LogSlice};

/// Maximum bytes of in-memory records before they are moved to a block. It is large enough for a block to be a
/// sequential write. A node has smaller tails sealed when they are old, or when memory is short (`SealTails`).
const TAIL_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of positions in the in-memory tail, so that one old message cannot retain the slots of millions of
/// deleted ones.
const TAIL_SPAN_MAX: usize = 16 * 1024;
/// Messages appended within this time expire together.
const EXPIRY_INTERVAL_MS: u64 = 1_000;

/// An upper bound on positions that no real log reaches. A snapshot row with a higher position is corrupt.
const POSITION_MAX: u64 = 1 << 56;

/// The second (since the epoch) that contains `at`.
pub(crate) fn epoch_second(at: Timestamp) -> u64 {
    at.as_millis() / EXPIRY_INTERVAL_MS
}

/// When the messages appended in epoch second `interval` expire: `retention_ms` after that second ends.
pub(crate) fn expiry(interval: u64, retention_ms: u64) -> Timestamp {
    interval_end(interval, EXPIRY_INTERVAL_MS).plus_millis(retention_ms)
}

fn interval_end(interval: u64, interval_ms: u64) -> Timestamp {
    Timestamp::from_millis(interval.saturating_add(1).saturating_mul(interval_ms))
}

/// The metadata of a sealed block, which is keyed by its first position.
#[derive(Clone, Copy, Debug)]
struct BlockMeta {
    last: u64,
    live: u32,
}

/// The log of a queue partition, topic partition or shard.
pub(crate) struct Log {
    queue: ResourceId,
    /// Records appended within this interval expire together.
    interval_ms: u64,
    /// The position that the next record gets.
    next: u64,
    /// The number of positions that `skip_to` has skipped. They do not count as appended records.
    skipped: u64,
    /// The log position of the oldest in-memory record, which is never a deleted one; `next` if the tail is empty.
    tail_first: u64,
    /// The encoded in-memory records at positions `tail_first..next`; `None` for a deleted record.
    tail: VecDeque<Option<Bytes>>,
    unchanged_tail: UnchangedRange,
    /// Bytes of the live records in the tail.
    tail_bytes: usize,
    /// The bytes that compression has saved since the tail was last sealed. They count towards [`TAIL_BYTES_MAX`], so
    /// that a block spans as many records as it would uncompressed.
    tail_saved_bytes: u64,
    /// Sealed blocks with at least one live record, by first position.
    blocks: TrackedMap<u64, BlockMeta>,
    /// The time index: (first position, interval number) for each `interval_ms` with an append, both increasing.
    /// Leading entries are trimmed once all their positions are dead.
    time_index: VecDeque<(u64, u64)>,
    unchanged_times: UnchangedRange,
    /// Reference counts of the live positions that outboxes refer to.
    pin_counts: BTreeMap<u64, u32>,
}

impl Log {
    pub(crate) fn new(queue: ResourceId) -> Self {
        Self::with_expiry_interval(queue, EXPIRY_INTERVAL_MS)
    }

    /// Creates a log whose records expire in batches of `interval_ms`. A longer interval shrinks the time index.
    pub(crate) fn with_expiry_interval(queue: ResourceId, interval_ms: u64) -> Self {
        Self {
            queue,
            interval_ms,
            next: 1,
            skipped: 0,
            tail_first: 1,
            tail: VecDeque::new(),
            unchanged_tail: UnchangedRange::default(),
            tail_bytes: 0,
            tail_saved_bytes: 0,
            blocks: TrackedMap::default(),
            time_index: VecDeque::new(),
            unchanged_times: UnchangedRange::default(),
            pin_counts: BTreeMap::new(),
        }
    }

    /// The queue, shard or topic that the log belongs to.
    pub(crate) fn queue(&self) -> ResourceId {
        self.queue
    }

    /// Whether a position is live. Sealed blocks do not track single positions, so their whole extent counts as live.
    pub(crate) fn is_live(&self, position: u64) -> bool {
        match position.checked_sub(self.tail_first) {
            Some(slot) => {
                let slot = usize::try_from(slot)
                    .ok()
                    .and_then(|slot| self.tail.get(slot));
                slot.is_some_and(Option::is_some)
            }
            None => self.block_start_of(position).is_some(),
        }
    }

    /// The position that the next `append` will return.
    pub(crate) fn next_position(&self) -> u64 {
        self.next
    }

    /// Moves the in-memory records into a new block, which the replica writes to disk.
    pub(crate) fn seal(&mut self, effects: &mut Effects) {
        let first = self.tail_first;
        let records: Vec<_> = (first..)
            .zip(self.tail.drain(..))
            .filter_map(|(position, record)| Some((position, record?)))
            .collect();
        self.tail_first = self.next;
        self.tail_bytes = 0;
        self.tail_saved_bytes = 0;
        let Some((last, _)) = records.last() else {
            return;
        };
        // A block has at most `TAIL_SPAN_MAX` records and one batch, so the cast cannot truncate.
        let meta = BlockMeta {
            last: *last,
            live: records.len() as u32,
        };
        self.blocks.insert(first, meta);
        effects.sealed.push(SealedBlock {
            block: self.block(first),
            records,
        });
    }

    /// The record at `position`, if it is in memory.
    pub(crate) fn record(&self, position: u64) -> Option<Record> {
        let slot = usize::try_from(position.checked_sub(self.tail_first)?).ok()?;
        let encoded = self.tail.get(slot)?.clone()?;
        Record::decode(encoded).ok()
    }

    /// The location of the payload at `position`; `None` if it is known to be deleted.
    pub(crate) fn locate(&self, position: u64) -> Option<Location> {
        if position >= self.tail_first {
            return self.record(position).map(Location::Tail);
        }
        let first = self.block_start_of(position)?;
        Some(Location::Block(self.block(first)))
    }

    /// The first position of the block that spans `position`.
    fn block_start_of(&self, position: u64) -> Option<u64> {
        let (first, meta) = self.blocks.range(..=position).next_back()?;
        (meta.last >= position).then_some(*first)
    }

    /// Deletes the record at `position`, which must be live. Drops its block if no other record remains in it.
    pub(crate) fn mark_dead(&mut self, position: u64, effects: &mut Effects) {
        if position >= self.tail_first {
            self.remove_from_tail(position);
            self.pop_dead_slots();
        } else if let Some(first) = self.block_start_of(position)
            && let Some(meta) = self.blocks.get_mut(&first)
        {
            meta.live = meta.live.saturating_sub(1);
            if meta.live == 0 {
                self.drop_block(first, effects);
            }
        }
        self.trim_time_index();
    }

    fn remove_from_tail(&mut self, position: u64) {
        let slot = (position - self.tail_first) as usize;
        if let Some(record) = self.tail.get_mut(slot).and_then(Option::take) {
            self.tail_bytes -= record.len();
            self.unchanged_tail.mark_changed(position);
        }
    }

    fn pop_dead_slots(&mut self) {
        while let Some(None) = self.tail.front() {
            self.tail.pop_front();
            self.tail_first += 1;
        }
    }

    fn drop_block(&mut self, first: u64, effects: &mut Effects) {
        self.blocks.remove(&first);
        effects.dropped.push(self.block(first));
    }

    /// Drops the time index entries that lie entirely before the first live position.
    fn trim_time_index(&mut self) {
        let live_from = self.live_lower_bound();
        if live_from == self.next {
            self.time_index.clear();
        }
        while self
            .time_index
            .get(1)
            .is_some_and(|(first, _)| *first <= live_from)
        {
            self.time_index.pop_front();
        }
        release_unused(&mut self.time_index);
    }

    /// A position below which all records have been removed.
    pub(crate) fn live_lower_bound(&self) -> u64 {
        self.blocks
            .keys()
            .next()
            .copied()
            .unwrap_or(self.tail_first)
    }

    /// Adds an outbox reference to `position`, which protects it from retention and purge.
    pub(crate) fn pin(&mut self, position: u64) {
        let count = self.pin_counts.entry(position).or_default();
        *count = count.saturating_add(1);
    }

    /// Removes one outbox reference to `position`, and deletes the record if that was the last reference.
    pub(crate) fn release_pin(&mut self, position: u64, effects: &mut Effects) {
        if self.unpin(position) {
            self.mark_dead(position, effects);
        }
    }

    /// Removes one outbox reference to `position` without deleting the record. Returns whether it was the last one.
    pub(crate) fn unpin(&mut self, position: u64) -> bool {
        match self.pin_counts.get_mut(&position) {
            Some(count) if *count > 1 => {
                *count -= 1;
                false
            }
            Some(_) => {
                self.pin_counts.remove(&position);
                true
            }
            None => false,
        }
    }

    /// The last position whose retention has ended at `at`; `None` if nothing has expired since the last
    /// `expire_through`.
    pub(crate) fn expired_through(&self, at: Timestamp, retention_ms: u64) -> Option<u64> {
        let expired = self
            .time_index
            .partition_point(|(_, q)| self.expiry(*q, retention_ms) <= at);
        if expired == 0 {
            return None;
        }
        Some(
            self.time_index
                .get(expired)
                .map_or(self.next, |(first, _)| *first)
                - 1,
        )
    }

    /// The earliest time at which `expired_through` returns a position.
    pub(crate) fn next_expiry(&self, retention_ms: u64) -> Option<Timestamp> {
        let (_, interval) = self.time_index.front()?;
        Some(self.expiry(*interval, retention_ms))
    }

    fn expiry(&self, interval: u64, retention_ms: u64) -> Timestamp {
        interval_end(interval, self.interval_ms).plus_millis(retention_ms)
    }

    /// Inclusive lower and upper bounds for the position of the first record that was appended at or after `at`.
    pub(crate) fn position_bounds_at(&self, at: Timestamp) -> (u64, u64) {
        let interval = at.as_millis() / self.interval_ms;
        let index = self.time_index.partition_point(|(_, q)| *q < interval);
        let first = |index: usize| {
            self.time_index
                .get(index)
                .map_or(self.next, |(first, _)| *first)
        };
        match self.time_index.get(index) {
            Some((_, q)) if *q == interval => (first(index), first(index + 1)),
            _ => (first(index), first(index)),
        }
    }

    /// Up to `max` encoded in-memory records from `position` on. Their total size is at most `bytes_max`, unless the
    /// first alone is larger.
    pub(crate) fn tail_from(&self, position: u64, max: usize, bytes_max: usize) -> Vec<Bytes> {
        let from = position.saturating_sub(self.tail_first) as usize;
        let mut bytes = 0;
        let mut found = Vec::new();
        for record in self.tail.iter().skip(from).flatten() {
            bytes += record.len();
            if found.len() == max || (bytes > bytes_max && !found.is_empty()) {
                break;
            }
            found.push(record.clone());
        }
        found
    }

    /// Reads from `position` on, skipping gaps. Returns in-memory records, or the block that has the next record.
    pub(crate) fn slice(&self, position: u64, max: usize, bytes_max: usize) -> LogSlice {
        let begins_in = self.block_start_of(position).map(|first| self.block(first));
        match begins_in.or_else(|| self.block_after(position)) {
            Some(block) => LogSlice::Block(block),
            None => LogSlice::Tail(self.tail_from(position, max, bytes_max)),
        }
    }

    /// The first block that starts after `position`.
    pub(crate) fn block_after(&self, position: u64) -> Option<BlockRef> {
        let behind = (Bound::Excluded(position), Bound::Unbounded);
        let (first, _) = self.blocks.range(behind).next()?;
        Some(self.block(*first))
    }

    fn block(&self, first: u64) -> BlockRef {
        BlockRef {
            queue: self.queue,
            first,
        }
    }

    /// Marks the unpinned positions up to `position` dead, in the tail and in whole blocks. If a block extends beyond
    /// `position`, returns its first position; the caller must `mark_dead` its live records up to `position`.
    #[must_use]
    pub(crate) fn expire_through(&mut self, position: u64, effects: &mut Effects) -> Option<u64> {
        let straddling = self.expire_prefix(position, effects);
        self.trim_time_index();
        straddling
    }

    /// Like `expire_through`, but retains the time index after `position`, because tiered records still need it.
    pub(crate) fn expire_prefix(&mut self, position: u64, effects: &mut Effects) -> Option<u64> {
        let mut straddling = None;
        let firsts: Vec<u64> = self
            .blocks
            .range(..=position)
            .map(|(first, _)| *first)
            .collect();
        for first in firsts {
            let Some(meta) = self.blocks.get_mut(&first) else {
                continue;
            };
            if meta.last > position {
                straddling = Some(first);
                continue;
            }
            meta.live = self.pin_counts.range(first..=meta.last).count() as u32;
            if meta.live == 0 {
                self.drop_block(first, effects);
            }
        }
        for expired in self.tail_first..self.next.min(position.saturating_add(1)) {
            if !self.pin_counts.contains_key(&expired) {
                self.remove_from_tail(expired);
            }
        }
        self.pop_dead_slots();
        while self.time_index.front().is_some() {
            let end = self
                .time_index
                .get(1)
                .map_or(self.next, |(first, _)| *first);
            if end - 1 > position {
                break;
            }
            self.time_index.pop_front();
        }
        release_unused(&mut self.time_index);
        straddling
    }

    /// Deletes all records except those that an outbox refers to.
    pub(crate) fn purge(&mut self, effects: &mut Effects) {
        let straddling = self.expire_through(self.next - 1, effects);
        debug_assert!(
            straddling.is_none(),
            "no block extends beyond the last position"
        );
    }

    /// Drops all blocks, even those with pinned positions. Called when the queue is dropped.
    pub(crate) fn drop_all(self, effects: &mut Effects) {
        effects.dropped.extend(self.blocks());
    }

    /// When the record at `position` was appended, rounded down to `interval_ms`; `None` if not in the time index.
    pub(crate) fn append_time_of(&self, position: u64) -> Option<Timestamp> {
        let after = self
            .time_index
            .partition_point(|(first, _)| *first <= position);
        let (_, interval) = self.time_index.get(after.checked_sub(1)?)?;
        Some(Timestamp::from_millis(
            interval.saturating_mul(self.interval_ms),
        ))
    }

    /// The number of records that have not been deleted, in memory and in blocks.
    #[cfg(test)]
    pub(crate) fn live_count(&self) -> u64 {
        let sealed: u64 = self.blocks.values().map(|meta| u64::from(meta.live)).sum();
        sealed + self.tail.iter().flatten().count() as u64
    }

    /// The number of pinned positions.
    #[cfg(test)]
    pub(crate) fn pinned_count(&self) -> u64 {
        self.pin_counts.len() as u64
    }

    /// Every sealed block with a live record.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = BlockRef> + '_ {
        self.blocks.keys().map(|first| self.block(*first))
    }
}

#[cfg(test)]
mod tests;
