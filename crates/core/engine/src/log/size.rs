//! The memory of a log, and the release of its tail.

use levada_types::Timestamp;

use super::Log;
use crate::effects::Effects;
use crate::size::{Measure, SHARED_BYTES, StateSize};

impl Log {
    /// When the oldest record in the tail was appended, rounded down; zero if that is unknown.
    pub(crate) fn tail_since(&self) -> Timestamp {
        self.append_time_of(self.tail_first).unwrap_or_default()
    }

    /// Seals the tail, and frees its slots, because the log may stay idle.
    pub(crate) fn release_tail(&mut self, effects: &mut Effects) {
        self.seal(effects);
        self.tail.shrink_to_fit();
    }
}

impl Measure for Log {
    fn size(&self) -> StateSize {
        let Self {
            queue: _,
            interval_ms: _,
            skipped: _,
            tail_saved_bytes: _,
            unchanged_times: _,
            next,
            tail_first,
            tail,
            unchanged_tail,
            tail_bytes,
            blocks,
            time_index,
            pin_counts,
        } = self;
        // The allocator rounds a record up by an eighth on average.
        let records = (tail_bytes + tail_bytes / 8) as u64 + tail.len() as u64 * SHARED_BYTES;
        let changed = unchanged_tail.changed_count(*tail_first..*next, tail.len());
        let mut size = tail.size().with_contents(records, tail.len(), changed);
        (size.tails, size.blocks) = (size.memory, blocks.len() as u64);
        size + blocks.size() + time_index.size() + pin_counts.size()
    }
}
