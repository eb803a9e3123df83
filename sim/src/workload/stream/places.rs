//! A reader's position in each shard, held in memory.

use std::collections::BTreeMap;

/// The cursors of one reader, by shard.
#[derive(Default)]
pub(super) struct Places {
    next: BTreeMap<u32, Place>,
}

#[derive(Clone, Copy, Default)]
struct Place {
    next: u64,
    at_end: bool,
}

impl Places {
    /// The next position to read in a shard. 0 means its start.
    pub(super) fn of(&self, shard: u32) -> u64 {
        self.next.get(&shard).map_or(0, |place| place.next)
    }

    /// Whether a shard was read to its end.
    pub(super) fn has_ended(&self, shard: u32) -> bool {
        self.next.get(&shard).is_some_and(|place| place.at_end)
    }

    /// Moves a shard's cursor forward or backward.
    pub(super) fn put(&mut self, shard: u32, next: u64, at_end: bool) {
        self.next.insert(shard, Place { next, at_end });
    }
}
