//! Delayed messages, stored as ranges of consecutive positions with the same due time.

use levada_types::Timestamp;

use super::tenants::TenantId;
use crate::size::{Measure, StateSize};
use crate::snapshot::TrackedMap;

/// Consecutive positions `[first, end)` of one tenant with the same due time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DelayedRange {
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) tenant: TenantId,
}

/// All delayed messages of a queue.
#[derive(Default)]
pub(super) struct DelayedMessages {
    /// The ranges of delayed positions, keyed by due time and first position.
    pub(super) ranges: TrackedMap<(Timestamp, u64), DelayedRange>,
    len: u64,
}

impl DelayedMessages {
    /// Adds a delayed message, which must be the newest in the log.
    pub(super) fn push(&mut self, due: Timestamp, position: u64, tenant: TenantId) {
        let new = DelayedRange {
            first: position,
            end: position + 1,
            tenant,
        };
        self.insert(due, new);
    }

    /// Adds a range of delayed positions, merging it into the preceding one if they are adjacent and have the same due
    /// time and tenant.
    pub(super) fn insert(&mut self, due: Timestamp, range: DelayedRange) {
        self.len = self.len.saturating_add(range.end - range.first);
        let before = self.ranges.range((due, 0)..(due, range.first)).next_back();
        let adjacent = before.filter(|(_, b)| b.end == range.first && b.tenant == range.tenant);
        let first = adjacent.map_or(range.first, |(_, b)| b.first);
        self.ranges
            .insert((due, first), DelayedRange { first, ..range });
    }

    /// Removes and returns the range of messages whose delay ends first, if it has ended by `at`.
    pub(super) fn pop_due(&mut self, at: Timestamp) -> Option<DelayedRange> {
        self.next_due().filter(|due| *due <= at)?;
        let (_, range) = self.ranges.pop_first()?;
        self.len -= range.end - range.first;
        Some(range)
    }

    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.ranges.keys().next().map(|(due, _)| *due)
    }

    /// Removes every message up to position `through`. Scans all ranges, but is needed only when the retention period
    /// is shorter than a delay.
    pub(super) fn remove_through(&mut self, through: u64) -> Vec<DelayedRange> {
        let touched: Vec<_> = self
            .ranges
            .keys()
            .filter(|(_, f)| *f <= through)
            .copied()
            .collect();
        let mut removed = Vec::with_capacity(touched.len());
        for key in touched {
            let Some(range) = self.ranges.remove(&key) else {
                continue;
            };
            let cut = range.end.min(through.saturating_add(1));
            self.len -= cut - range.first;
            removed.push(DelayedRange { end: cut, ..range });
            if cut < range.end {
                self.ranges.insert(
                    (key.0, cut),
                    DelayedRange {
                        first: cut,
                        ..range
                    },
                );
            }
        }
        removed
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Timestamp, DelayedRange)> + '_ {
        self.ranges.iter().map(|((due, _), range)| (*due, *range))
    }
}

impl Measure for DelayedMessages {
    fn size(&self) -> StateSize {
        let Self { len: _, ranges } = self;
        ranges.size()
    }
}
