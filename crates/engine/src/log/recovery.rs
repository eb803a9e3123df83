//! Offline changes to a log, for `partition::recovery`.

use std::ops::Range;

use super::{Log, POSITION_MAX};

impl Log {
    /// Sets the first position of a new log.
    pub(crate) fn start_at(&mut self, position: u64) {
        self.next = position.clamp(1, POSITION_MAX / 2);
        self.tail_first = self.next;
    }

    /// Removes a block. Returns the positions that it spanned, and the number of its live records.
    pub(crate) fn discard_block(&mut self, first: u64) -> Option<(Range<u64>, u64)> {
        let meta = self.blocks.remove(&first)?;
        let positions = first..meta.last + 1;
        self.held
            .retain(|position, _| !positions.contains(position));
        Some((positions, meta.live.into()))
    }
}
