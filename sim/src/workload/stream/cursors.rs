//! A reader's position in each shard, held in memory.

use std::collections::BTreeMap;

/// The cursors of one reader, by shard.
#[derive(Default)]
pub(super) struct Cursors {
    next: BTreeMap<u32, Cursor>,
}

#[derive(Clone, Copy, Default)]
struct Cursor {
    next: u64,
    at_end: bool,
}

impl Cursors {
    /// The next position to read in a shard. 0 means its start.
    pub(super) fn next_position(&self, shard: u32) -> u64 {
        self.next.get(&shard).map_or(0, |cursor| cursor.next)
    }

    /// Whether a shard was read to its end.
    pub(super) fn has_ended(&self, shard: u32) -> bool {
        self.next.get(&shard).is_some_and(|cursor| cursor.at_end)
    }

    /// Moves a shard's cursor forward or backward.
    pub(super) fn put(&mut self, shard: u32, next: u64, at_end: bool) {
        self.next.insert(shard, Cursor { next, at_end });
    }
}
