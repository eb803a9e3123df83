//! Offline changes to a log, for `partition::recovery`.

use std::ops::Range;

use super::{Log, POSITION_MAX};
use crate::Effects;

impl Log {
    /// Sets the first position of a new log.
    pub(crate) fn start_at(&mut self, position: u64) {
        self.next = position.clamp(1, POSITION_MAX / 2);
        self.tail_first = self.next;
    }

    /// Advances the next position to `position`, unless it is already higher. The tail is sealed first, because its
    /// positions must be contiguous.
    pub(crate) fn skip_to(&mut self, position: u64, effects: &mut Effects) {
        self.seal(effects);
        let next = position.min(POSITION_MAX / 2).max(self.next);
        self.skipped += next - self.next;
        (self.next, self.tail_first) = (next, next);
    }

    /// The number of records that were ever appended.
    pub(crate) fn appended_count(&self) -> u64 {
        (self.next - 1).saturating_sub(self.skipped)
    }

    /// The positions that the block at `first` spans.
    pub(crate) fn block_range(&self, first: u64) -> Option<Range<u64>> {
        Some(first..self.blocks.get(&first)?.last + 1)
    }

    /// Removes a block. Returns the positions that it spanned, and the number of its live records.
    pub(crate) fn discard_block(&mut self, first: u64) -> Option<(Range<u64>, u64)> {
        let meta = self.blocks.remove(&first)?;
        let positions = first..meta.last + 1;
        self.pin_counts
            .retain(|position, _| !positions.contains(position));
        Some((positions, meta.live.into()))
    }

    /// Reconciles a block with the positions that are `present` on disk. If the disk has fewer records than the block
    /// has undeleted messages, marks the missing positions dead and returns them.
    pub(crate) fn retain_in_block(&mut self, first: u64, present: &[u64]) -> Vec<Range<u64>> {
        let Some(meta) = self
            .blocks
            .get_mut(&first)
            .filter(|meta| (1..meta.live as usize).contains(&present.len()))
        else {
            return Vec::new();
        };
        meta.live = present.len() as u32;
        let starts = std::iter::once(first).chain(present.iter().map(|position| position + 1));
        let ends = present.iter().copied().chain([meta.last + 1]);
        let gaps: Vec<_> = starts
            .zip(ends)
            .map(|(start, end)| start..end)
            .filter(|gap| !gap.is_empty())
            .collect();
        for position in gaps.iter().cloned().flatten() {
            self.pin_counts.remove(&position);
        }
        gaps
    }
}
