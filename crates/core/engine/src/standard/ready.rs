//! The ready messages of one tenant: ranges of positions that were never received, and messages that were requeued
//! after their claims ended.
//!
//! They are delivered in rank order (`rank.rs`). Within a range, the lowest position is first.

use std::collections::BTreeMap;

use levada_types::Timestamp;

use super::RequeuedMessages;
use super::tenants::TenantId;
use crate::rank::DeliveryRank;
use crate::size::{Measure, StateSize};
use crate::snapshot::{Rows, TrackedMap};

/// The receive count and first receive time of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ReceiveHistory {
    pub(super) receive_count: u32,
    pub(super) first_received_at: Timestamp,
}

impl ReceiveHistory {
    /// The history after one more receive.
    pub(super) fn after_receive(self, at: Timestamp) -> Self {
        let first = if self.receive_count == 0 {
            at
        } else {
            self.first_received_at
        };
        Self {
            receive_count: self.receive_count.saturating_add(1),
            first_received_at: first,
        }
    }

    /// The receive history as it was before the latest receive.
    pub(super) fn without_last_receive(self) -> Self {
        match self.receive_count {
            0 | 1 => Self::default(),
            count => Self {
                receive_count: count - 1,
                ..self
            },
        }
    }
}

/// A message selected by `TenantQueues::pick`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PickedMessage {
    pub(super) position: u64,
    pub(super) tenant: TenantId,
    pub(super) history: ReceiveHistory,
}

/// Positions as disjoint, non-adjacent ranges `[first, end)`.
#[derive(Default)]
pub(crate) struct PositionRanges {
    ranges: TrackedMap<u64, u64>,
    len: u64,
}

impl PositionRanges {
    /// Adds `[first, end)`, which must not overlap an existing range.
    pub(crate) fn add(&mut self, mut first: u64, mut end: u64) {
        self.len = self.len.saturating_add(end - first);
        if let Some((before, before_end)) = self.ranges.range(..first).next_back()
            && *before_end == first
        {
            first = *before;
        }
        if let Some(after_end) = self.ranges.remove(&end) {
            end = after_end;
        }
        self.ranges.insert(first, end);
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn first(&self) -> Option<u64> {
        self.ranges.keys().next().copied()
    }

    pub(crate) fn pop_first(&mut self) -> Option<u64> {
        let (first, end) = self.ranges.pop_first()?;
        if first + 1 < end {
            self.ranges.insert(first + 1, end);
        }
        self.len -= 1;
        Some(first)
    }

    fn range_containing(&self, position: u64) -> Option<(u64, u64)> {
        let (first, end) = self.ranges.range(..=position).next_back()?;
        (position < *end).then_some((*first, *end))
    }

    pub(crate) fn contains(&self, position: u64) -> bool {
        self.range_containing(position).is_some()
    }

    pub(crate) fn remove(&mut self, position: u64) -> bool {
        let Some((first, end)) = self.range_containing(position) else {
            return false;
        };
        self.ranges.remove(&first);
        if first < position {
            self.ranges.insert(first, position);
        }
        if position + 1 < end {
            self.ranges.insert(position + 1, end);
        }
        self.len -= 1;
        true
    }

    /// Removes all positions up to `through`, and appends them to `removed`.
    pub(crate) fn remove_through(&mut self, through: u64, removed: &mut Vec<(u64, u64)>) {
        while let Some((first, end)) = self.ranges.first_key_value().map(|(f, e)| (*f, *e))
            && first <= through
        {
            self.ranges.pop_first();
            let cut = end.min(through.saturating_add(1));
            if cut < end {
                self.ranges.insert(cut, end);
            }
            self.len -= cut - first;
            removed.push((first, cut));
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        self.ranges.iter().map(|(first, end)| (*first, *end))
    }

    /// Writes one row for each changed range: the ID of the tenant or stream queue, the first position and the end.
    pub(crate) fn encode(&self, rows: &mut Rows, owner: u64) {
        rows.put_map((), &self.ranges, |rows, first, end| {
            rows.write((), |w| {
                [owner, *first, *end].into_iter().for_each(|n| w.u64(n))
            });
        });
    }

    /// Iterates over the log positions that are at least `from`, in ascending order.
    pub(crate) fn positions_from(&self, from: u64) -> impl Iterator<Item = u64> + '_ {
        let spanning = self.range_containing(from).map(|(_, end)| (from, end));
        let behind = self.ranges.range(from.saturating_add(1)..);
        let ranges = spanning
            .into_iter()
            .chain(behind.map(|(first, end)| (*first, *end)));
        ranges.flat_map(|(first, end)| first..end)
    }
}

impl Measure for PositionRanges {
    fn size(&self) -> StateSize {
        let Self { ranges, len: _ } = self;
        ranges.size()
    }
}

/// The ready messages of one tenant.
#[derive(Default)]
pub(super) struct ReadyMessages {
    pub(super) unreceived: PositionRanges,
    pub(super) requeued: RequeuedMessages,
}

impl Measure for ReadyMessages {
    fn size(&self) -> StateSize {
        let Self {
            unreceived,
            requeued,
        } = self;
        unreceived.size() + requeued.size()
    }
}

impl ReadyMessages {
    pub(super) fn len(&self) -> u64 {
        self.unreceived.len.saturating_add(self.requeued.len())
    }

    /// The rank and position of the next requeued message, if it is delivered before all unreceived messages.
    fn first_requeued(&self) -> Option<(DeliveryRank, u64)> {
        let first = self.requeued.first()?;
        let unreceived = self.unreceived.first().map(DeliveryRank::at);
        unreceived
            .is_none_or(|unreceived| first.0 < unreceived)
            .then_some(first)
    }

    /// The rank of the message that `pop` would return.
    pub(super) fn first_rank(&self) -> Option<DeliveryRank> {
        match self.first_requeued() {
            Some((rank, position)) => Some(rank.or_position(position)),
            None => self.unreceived.first().map(DeliveryRank::at),
        }
    }

    pub(super) fn pop(&mut self) -> Option<(u64, ReceiveHistory)> {
        match self.first_requeued() {
            Some((_, position)) => Some((position, self.requeued.remove(position)?)),
            None => Some((self.unreceived.pop_first()?, ReceiveHistory::default())),
        }
    }

    pub(super) fn pop_requeued(&mut self) -> Option<(u64, ReceiveHistory)> {
        let (_, position) = self.requeued.first()?;
        Some((position, self.requeued.remove(position)?))
    }

    pub(super) fn lowest(&self) -> Option<u64> {
        [self.requeued.lowest(), self.unreceived.first()]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn contains(&self, position: u64) -> bool {
        self.requeued.contains(position) || self.unreceived.contains(position)
    }

    pub(super) fn remove(&mut self, position: u64) -> bool {
        self.requeued.remove(position).is_some() || self.unreceived.remove(position)
    }

    /// The position of every ready message, starting with the requeued ones.
    pub(super) fn positions(&self) -> impl Iterator<Item = u64> + '_ {
        let unreceived = self.unreceived.iter().flat_map(|(first, end)| first..end);
        let requeued = self.requeued.iter().map(|(position, ..)| position);
        requeued.chain(unreceived)
    }

    /// Adds the messages at or after position `from` to `found`, which retains only the `max` lowest positions.
    pub(super) fn collect_lowest_from(
        &self,
        from: u64,
        max: usize,
        found: &mut BTreeMap<u64, ReceiveHistory>,
    ) {
        let unreceived = self.unreceived.positions_from(from);
        let unreceived = unreceived.map(|position| (position, ReceiveHistory::default()));
        merge_lowest(self.requeued.from(from), max, found);
        merge_lowest(unreceived, max, found);
    }
}

/// Adds `messages`, which must be in position order, to `found`, retaining the `max` lowest positions.
pub(super) fn merge_lowest(
    messages: impl Iterator<Item = (u64, ReceiveHistory)>,
    max: usize,
    found: &mut BTreeMap<u64, ReceiveHistory>,
) {
    for (position, history) in messages.take(max) {
        if found.len() >= max {
            if found
                .last_key_value()
                .is_none_or(|(last, _)| *last < position)
            {
                return;
            }
            found.pop_last();
        }
        found.insert(position, history);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_ranges_merge_and_removal_splits_them() {
        let mut r = PositionRanges::default();
        r.add(1, 4);
        r.add(6, 8);
        r.add(4, 6);
        assert_eq!(r.iter().collect::<Vec<_>>(), [(1, 8)]);
        assert!(r.remove(3));
        assert!(!r.remove(3));
        assert_eq!(r.iter().collect::<Vec<_>>(), [(1, 3), (4, 8)]);
        let mut removed = Vec::new();
        r.remove_through(5, &mut removed);
        assert_eq!(removed, [(1, 3), (4, 6)]);
        assert_eq!(r.iter().collect::<Vec<_>>(), [(6, 8)]);
        assert_eq!(r.len, 2);
        assert_eq!(
            (r.pop_first(), r.pop_first(), r.pop_first()),
            (Some(6), Some(7), None)
        );
        assert_eq!(r.len, 0);
    }

    #[test]
    fn positions_are_read_from_the_middle_of_a_range() {
        let mut r = PositionRanges::default();
        r.add(1, 4);
        r.add(6, 8);
        let from = |position| r.positions_from(position).collect::<Vec<_>>();
        assert_eq!(from(0), [1, 2, 3, 6, 7]);
        assert_eq!(from(1), [1, 2, 3, 6, 7]);
        assert_eq!(from(3), [3, 6, 7]);
        assert_eq!(from(4), [6, 7]);
        assert_eq!(from(7), [7]);
        assert!(from(8).is_empty() && from(u64::MAX).is_empty());
    }

    #[test]
    fn collect_lowest_from_retains_only_the_lowest_positions() {
        let history = ReceiveHistory {
            receive_count: 2,
            first_received_at: Timestamp::from_millis(5),
        };
        let mut ready = ReadyMessages::default();
        ready.unreceived.add(10, 20);
        ready
            .requeued
            .insert(12_000, history, DeliveryRank::default());
        ready.requeued.insert(3, history, DeliveryRank::default());
        let mut found = BTreeMap::from([(11_000, history)]);
        ready.collect_lowest_from(1, 3, &mut found);
        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [3, 10, 11]);
        assert_eq!(
            (found[&3], found[&10]),
            (history, ReceiveHistory::default())
        );
        found.clear();
        ready.collect_lowest_from(19, 3, &mut found);
        assert_eq!(found.keys().copied().collect::<Vec<_>>(), [19, 12_000]);
        ready.collect_lowest_from(1, 0, &mut BTreeMap::new());
    }
}
