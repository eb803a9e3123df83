//! Decides which shard of a route runs next. An idle shard needs only a few bytes here, and has no task or timer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use levada_broker::{ShardEnd, Stream};
use levada_engine::proto::ShardRow;
use tokio::time::Instant;

/// When a shard needs its next task: as soon as one of the conditions holds.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    /// The shard has a record at this position, or is closed.
    pub(super) position: u64,
    /// The shard's records have reached this size.
    pub(super) bytes: u64,
    pub(super) until: Option<Instant>,
}

impl Wait {
    pub(super) fn record(position: u64) -> Self {
        Self {
            position: position.max(1),
            bytes: u64::MAX,
            until: None,
        }
    }

    pub(super) fn delay(delay: Duration) -> Self {
        Self {
            until: Some(Instant::now() + delay),
            ..Self::record(u64::MAX)
        }
    }

    fn is_over(self, shard: &ShardRow, end: ShardEnd, now: Instant) -> bool {
        let next = if shard.end == 0 { end.next } else { u64::MAX };
        next > self.position || end.bytes >= self.bytes || self.until.is_some_and(|at| at <= now)
    }
}

struct Slot<A> {
    number: u32,
    /// `None` if the shard is running, finished or ignored.
    wait: Option<Wait>,
    /// Whether it is pending, or a parent is unfinished.
    is_blocked: bool,
    active: Option<A>,
}

/// The shards of a stream, in the order of its row. `A` is the state that an active shard retains.
pub(super) struct Schedule<A> {
    slots: Vec<Slot<A>>,
    /// Where the next search starts, so that shards run in round-robin order.
    cursor: usize,
    pub(super) running: BTreeSet<u32>,
    pub(super) finished: BTreeSet<u32>,
}

impl<A> Schedule<A> {
    pub(super) const fn new() -> Self {
        Self {
            slots: Vec::new(),
            cursor: 0,
            running: BTreeSet::new(),
            finished: BTreeSet::new(),
        }
    }

    /// Applies a new row, or the end of a shard. `start` is the wait of a shard without one.
    pub(super) fn update(&mut self, stream: &Stream, start: impl Fn(&ShardRow) -> Option<Wait>) {
        let old = self.slots.drain(..).map(|slot| (slot.number, slot));
        let mut old: BTreeMap<_, _> = old.collect();
        let numbers: BTreeSet<_> = stream.row.shards.iter().map(|row| row.number).collect();
        self.finished.retain(|number| numbers.contains(number));
        // An expired parent has nothing left to read.
        let is_unfinished = |number| numbers.contains(number) && !self.finished.contains(number);
        let slots = stream.row.shards.iter().map(|shard| {
            let (wait, active) = old
                .remove(&shard.number)
                .map_or((None, None), |slot| (slot.wait, slot.active));
            let is_waiting =
                !self.running.contains(&shard.number) && !self.finished.contains(&shard.number);
            let mut parents = shard.parent.iter().chain(&shard.adjacent_parent);
            Slot {
                number: shard.number,
                wait: wait.or_else(|| is_waiting.then(|| start(shard))?),
                is_blocked: shard.pending || parents.any(is_unfinished),
                active,
            }
        });
        self.slots = slots.collect();
    }

    /// Ends all waits, because an update may have corrected a failure or rewound the route. [`Self::update`] must follow.
    pub(super) fn reset(&mut self) {
        self.finished.clear();
        self.slots.iter_mut().for_each(|slot| slot.wait = None);
    }

    /// The index of the next shard that is due, or else the earliest time at which one can be.
    pub(super) fn next_due(
        &self,
        stream: &Stream,
        ends: &[ShardEnd],
    ) -> Result<usize, Option<Instant>> {
        let (now, mut earliest) = (Instant::now(), None);
        let cursor = self.cursor.min(self.slots.len());
        for index in (cursor..self.slots.len()).chain(0..cursor) {
            let slot = &self.slots[index];
            let Some(wait) = slot.wait.filter(|_| !slot.is_blocked) else {
                continue;
            };
            if wait.is_over(&stream.row.shards[index], ends[index], now) {
                return Ok(index);
            }
            earliest = wait.until.into_iter().chain(earliest).min();
        }
        Err(earliest)
    }

    /// Marks a shard as running, and returns its retained state.
    pub(super) fn start(&mut self, index: usize) -> Option<A> {
        let slot = &mut self.slots[index];
        (self.cursor, slot.wait) = (index + 1, None);
        self.running.insert(slot.number);
        slot.active.take()
    }

    /// Records the end of a shard's task. Without a wait, the shard is finished, and [`Self::update`] must follow.
    pub(super) fn end(&mut self, number: u32, wait: Option<Wait>, active: Option<A>) {
        self.running.remove(&number);
        if wait.is_none() {
            self.finished.insert(number);
        } else if let Some(slot) = self.slots.iter_mut().find(|slot| slot.number == number) {
            (slot.wait, slot.active) = (wait, active);
        }
    }

    /// Drops the retained state of shards that only wait for new records.
    pub(super) fn deactivate(&mut self, ends: &[ShardEnd]) {
        for (slot, end) in self.slots.iter_mut().zip(ends) {
            if slot
                .wait
                .is_some_and(|wait| wait.until.is_none() && wait.position >= end.next)
            {
                slot.active = None;
            }
        }
    }
}
