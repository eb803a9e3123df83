//! The message groups of a FIFO queue: the waiting positions of each, and the order in which groups are served.
//!
//! Invariants of each group:
//! - it has a waiting or in-flight message (otherwise it is removed),
//! - its waiting positions are sorted, and so are its in-flight positions,
//! - its first waiting position, if any, is in `blocked` if an earlier message is in flight, or else in `unblocked`,
//! - it is in `order` if it is unblocked and its first message is not delayed.
//!
//! Groups are served round-robin: a group that becomes unblocked is ranked after all waiting messages (`rank.rs`).
//!
//! Group numbers are reused, so they depend on past commands. They never leave `fifo` or appear in a snapshot.
//!
//! A solo group ([`crate::solo`]) has no number and is in none of the indexes. Methods that return a number promote it.

mod rows;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::waiting::Waiting;
use crate::rank::{DeliveryRank, RankAllocator};
use crate::size::{Measure, StateSize, allocation, reserve_one};
use crate::snapshot::ChangeLog;
use crate::solo::SoloGroups;

/// A group's index in the slab.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GroupNumber(u32);

#[derive(Debug)]
struct Group {
    name: Arc<str>,
    waiting: Waiting,
    /// The in-flight positions, sorted. Usually just the few that one receive has claimed.
    in_flight: Vec<u64>,
    /// The group's sort key in the round-robin delivery order. Unset (the default) while the group waits for an
    /// in-flight message, before its first receive, and always in data format 1.
    rank: DeliveryRank,
    /// The group's part of `Groups::group_bytes`.
    counted_bytes: u64,
}

impl Group {
    /// The memory that the group owns.
    fn bytes(&self) -> u64 {
        let positions = |capacity: usize| allocation(capacity * size_of::<u64>());
        allocation(size_of::<Self>())
            + allocation(2 * size_of::<usize>() + self.name.len())
            + positions(self.waiting.capacity())
            + positions(self.in_flight.capacity())
    }

    /// The first in-flight position. Only messages before it can be claimed.
    fn end(&self) -> u64 {
        self.in_flight.first().copied().unwrap_or(u64::MAX)
    }

    /// Whether the group has a waiting message and no earlier message in flight.
    fn is_unblocked(&self) -> bool {
        let first = self.waiting.front();
        first.is_some_and(|first| *first < self.end())
    }

    fn insert_in_flight(&mut self, position: u64) {
        let index = self.in_flight.partition_point(|p| *p < position);
        self.in_flight.insert(index, position);
    }

    fn remove_in_flight(&mut self, position: u64) {
        self.in_flight.retain(|p| *p != position);
    }
}

/// Every group that has a message.
#[derive(Debug)]
pub(super) struct Groups {
    by_name: BTreeMap<Arc<str>, GroupNumber>,
    solos: SoloGroups<()>,
    /// The changed groups, including solo ones.
    changes: ChangeLog<Arc<str>>,
    /// The memory that the groups in `slab` own.
    group_bytes: u64,
    slab: VecDeque<Option<Box<Group>>>,
    unused_numbers: Vec<GroupNumber>,
    unblocked: BTreeMap<u64, GroupNumber>,
    blocked: BTreeMap<u64, GroupNumber>,
    /// The delivery order of the groups.
    order: BTreeMap<DeliveryRank, GroupNumber>,
    rank_allocator: RankAllocator,
    /// Messages from this position on are delayed.
    delayed_from: u64,
    waiting: u64,
}

impl Default for Groups {
    fn default() -> Self {
        Self {
            by_name: BTreeMap::new(),
            solos: SoloGroups::default(),
            changes: ChangeLog::default(),
            group_bytes: 0,
            slab: VecDeque::new(),
            unused_numbers: Vec::new(),
            unblocked: BTreeMap::new(),
            blocked: BTreeMap::new(),
            order: BTreeMap::new(),
            rank_allocator: RankAllocator::default(),
            delayed_from: u64::MAX,
            waiting: 0,
        }
    }
}

impl Groups {
    /// The number of waiting messages in all groups.
    pub(super) fn waiting(&self) -> u64 {
        self.waiting
    }

    pub(super) fn is_waiting(&self, name: &str, position: u64) -> bool {
        self.by_name
            .get(name)
            .is_some_and(|number| self.get(*number).waiting.binary_search(&position).is_ok())
            || self.solos.find(name) == Some(position)
    }

    pub(super) fn first_in_flight(&self, name: &str) -> Option<u64> {
        self.get(*self.by_name.get(name)?)
            .in_flight
            .first()
            .copied()
    }

    /// The number of waiting messages after `position`, if that is the group's first in-flight message.
    pub(super) fn count_blocked_by(&self, group: GroupNumber, position: u64) -> u64 {
        let group = self.get(group);
        if group.end() != position {
            return 0;
        }
        (group.waiting.len() - group.waiting.partition_point(|waiting| *waiting < position)) as u64
    }

    /// The position of the oldest solo group's message, unless it is delayed.
    fn first_ready_solo(&self) -> Option<u64> {
        Some(self.solos.first()?.key).filter(|position| *position < self.delayed_from)
    }

    /// Whether any group can be served.
    pub(super) fn has_next(&self) -> bool {
        !self.order.is_empty() || self.first_ready_solo().is_some()
    }

    /// The group that is served next.
    pub(super) fn next(&mut self) -> Option<GroupNumber> {
        let next = self.order.first_key_value();
        match self.first_ready_solo() {
            Some(solo) if next.is_none_or(|(rank, _)| DeliveryRank::at(solo) < *rank) => {
                self.promote(solo)
            }
            _ => next.map(|(_, group)| *group),
        }
    }

    /// Sets the first delayed position.
    pub(super) fn set_delayed_from(&mut self, position: u64) {
        let before = std::mem::replace(&mut self.delayed_from, position);
        if before == position {
            return;
        }
        let range = before.min(position)..before.max(position);
        let affected: Vec<_> = self.unblocked.range(range).map(|(f, g)| (*f, *g)).collect();
        for (first, number) in affected {
            let rank = self.get(number).rank.or_position(first);
            if first < position {
                self.order.insert(rank, number);
            } else {
                self.order.remove(&rank);
            }
        }
    }

    /// The log position of the oldest waiting message in any group, even if it waits behind an in-flight message.
    pub(super) fn first_waiting(&self) -> Option<u64> {
        let first = |heads: &BTreeMap<u64, GroupNumber>| heads.first_key_value().map(|(p, _)| *p);
        first(&self.unblocked)
            .into_iter()
            .chain(first(&self.blocked))
            .chain(self.solos.first().map(|solo| solo.key))
            .min()
    }

    /// The unblocked group whose first waiting message is at `position`.
    pub(super) fn unblocked_group_at(&mut self, position: u64) -> Option<GroupNumber> {
        self.unblocked
            .get(&position)
            .copied()
            .or_else(|| self.promote(position))
    }

    fn solos_in(&self, range: std::ops::Range<u64>) -> impl Iterator<Item = u64> + '_ {
        let positions = self.solos.iter_from(range.start).map(|solo| solo.key);
        positions.take_while(move |position| *position < range.end)
    }

    /// The number of claimable messages below the range's end, in the groups whose first waiting message is in the range.
    pub(super) fn claimable_count_in(&self, range: std::ops::Range<u64>) -> u32 {
        let (end, solos) = (range.end, self.solos_in(range.clone()).map(|_| 1));
        let groups = self.unblocked.range(range);
        let counts = groups.map(|(_, group)| self.claimable_count(*group, end));
        counts.chain(solos).fold(0, u32::saturating_add)
    }

    /// Up to `max` claimable positions below `end`, group by group, starting with the oldest group.
    pub(super) fn claimable_below(&self, end: u64, max: usize) -> Vec<u64> {
        let full = self.unblocked.range(..end).take(max);
        let full = full.map(|(head, group)| (*head, Some(self.get(*group))));
        let solos = self.solos_in(0..end).take(max).map(|head| (head, None));
        let mut positions = Vec::new();
        for (head, group) in full.chain(solos).collect::<BTreeMap<_, _>>() {
            let capacity = max - positions.len();
            match group {
                _ if capacity == 0 => break,
                None => positions.push(head),
                Some(group) => {
                    let waiting = group.waiting.iter().take(capacity);
                    positions.extend(waiting.take_while(|p| **p < end.min(group.end())));
                }
            }
        }
        positions
    }

    /// The lowest `max` positions of waiting messages in `range`, across all groups. Once `max` are found, the scan
    /// stops at the first group that starts after all of them.
    pub(super) fn waiting_in(&self, range: std::ops::Range<u64>, max: usize) -> BTreeSet<u64> {
        let mut found: BTreeSet<u64> = self.solos_in(range.clone()).take(max).collect();
        for heads in [&self.unblocked, &self.blocked] {
            for (head, group) in heads.range(..range.end) {
                if found.len() >= max && found.last().is_none_or(|last| last < head) {
                    break;
                }
                let waiting = &self.get(*group).waiting;
                let skipped = waiting.partition_point(|p| *p < range.start);
                let here = waiting.range(skipped..).take(max);
                let last = found.last().copied().filter(|_| found.len() >= max);
                let end = last.unwrap_or(range.end);
                found.extend(here.copied().take_while(|p| *p < end));
                while found.len() > max {
                    found.pop_last();
                }
            }
        }
        found
    }

    /// The group's name.
    pub(super) fn name(&self, group: GroupNumber) -> &Arc<str> {
        &self.get(group).name
    }

    /// The group's first waiting position.
    pub(super) fn first_waiting_of(&self, group: GroupNumber) -> Option<u64> {
        self.get(group).waiting.front().copied()
    }

    /// The last waiting position of the named group.
    pub(super) fn last_waiting(&self, name: &str) -> Option<u64> {
        match self.by_name.get(name) {
            Some(number) => self.get(*number).waiting.back().copied(),
            None => self.solos.find(name),
        }
    }

    /// The group's first in-flight position, or `u64::MAX`. Only messages below it can be claimed.
    pub(super) fn claimable_end(&self, group: GroupNumber) -> u64 {
        self.get(group).end()
    }

    /// How many of the group's messages below `end` a receive could claim now; 0 if it is blocked.
    pub(super) fn claimable_count(&self, group: GroupNumber, end: u64) -> u32 {
        let group = self.get(group);
        let end = end.min(group.end());
        u32::try_from(group.waiting.partition_point(|p| *p < end)).unwrap_or(u32::MAX)
    }

    /// Appends a message to its group. Returns whether the group has no message in flight.
    pub(super) fn push(&mut self, name: &str, position: u64) -> bool {
        self.waiting += 1;
        let number = self.find(name);
        if number.is_none() && self.solos.insert(position, (), name) {
            self.mark_changed(name);
            return true;
        }
        let number = number.unwrap_or_else(|| self.create(name));
        let group = self.get_mut(number);
        assert!(
            group.waiting.back().is_none_or(|last| *last < position),
            "positions must be increasing"
        );
        group.waiting.insert(position);
        let (first, unblocked) = (group.waiting.len() == 1, group.in_flight.is_empty());
        if first {
            self.index(number);
        }
        self.recount(number);
        unblocked
    }

    /// Marks the group's first waiting message as in flight.
    pub(super) fn claim_first(&mut self, number: GroupNumber) {
        self.unindex(number);
        let group = self.get_mut(number);
        if let Some(position) = group.waiting.remove_at(0) {
            group.insert_in_flight(position);
            self.waiting -= 1;
        }
        self.index(number);
    }

    /// Removes the first waiting message. Returns whether the group still exists.
    pub(super) fn remove_first(&mut self, number: GroupNumber) -> bool {
        self.unindex(number);
        let removed = self.get_mut(number).waiting.remove_at(0);
        self.waiting -= u64::from(removed.is_some());
        self.reindex_or_remove_if_empty(number)
    }

    /// Removes a waiting message of the named group. Returns whether the message existed.
    pub(super) fn remove_waiting(&mut self, name: &str, position: u64) -> bool {
        let Some(number) = self.find(name) else {
            return false;
        };
        let Ok(index) = self.get(number).waiting.binary_search(&position) else {
            return false;
        };
        self.unindex(number);
        self.get_mut(number).waiting.remove_at(index);
        self.waiting -= 1;
        self.reindex_or_remove_if_empty(number);
        true
    }

    /// Requeues an in-flight message at its position in its group. If that unblocks the group, the group is served
    /// after log position `after`, or at the position of its first message if `after` is 0.
    pub(super) fn requeue_message(&mut self, number: GroupNumber, position: u64, after: u64) {
        let was_unblocked = self.get(number).is_unblocked();
        self.unindex(number);
        let group = self.get_mut(number);
        group.waiting.insert(position);
        group.remove_in_flight(position);
        self.waiting += 1;
        self.update_rank(number, was_unblocked, after);
        self.index(number);
    }

    /// Removes the in-flight message at `position`. Returns whether the group still exists. If the removal unblocks the
    /// group, `after` sets its delivery order, as in `requeue_message`.
    pub(super) fn end_claim(&mut self, number: GroupNumber, position: u64, after: u64) -> bool {
        let was_unblocked = self.get(number).is_unblocked();
        self.unindex(number);
        self.get_mut(number).remove_in_flight(position);
        self.update_rank(number, was_unblocked, after);
        self.reindex_or_remove_if_empty(number)
    }

    /// Assigns a position in the delivery order to a group that has just become unblocked.
    fn update_rank(&mut self, number: GroupNumber, was_unblocked: bool, after: u64) {
        if !was_unblocked && self.get(number).is_unblocked() {
            self.get_mut(number).rank = self.rank_allocator.next(after);
        }
    }

    /// Removes every waiting message below `end`, oldest group first.
    pub(super) fn remove_below(&mut self, end: u64, mut removed: impl FnMut(u64)) {
        while let Some(first) = self.first_waiting().filter(|p| *p < end) {
            if self.remove_solo(first) {
                removed(first);
                continue;
            }
            let number = self
                .unblocked
                .get(&first)
                .or_else(|| self.blocked.get(&first));
            let Some(number) = number.copied() else {
                return;
            };
            self.unindex(number);
            self.waiting -= self
                .get_mut(number)
                .waiting
                .remove_range(&(0..end), &mut removed);
            self.reindex_or_remove_if_empty(number);
        }
    }

    /// Removes the waiting messages at these positions, and returns them.
    pub(super) fn remove_range(&mut self, positions: &std::ops::Range<u64>) -> Vec<u64> {
        let mut removed = Vec::new();
        let numbers: Vec<_> = self.by_name.values().copied().collect();
        for number in numbers {
            self.unindex(number);
            let waiting = &mut self.get_mut(number).waiting;
            waiting.remove_range(positions, |position| removed.push(position));
            self.reindex_or_remove_if_empty(number);
        }
        self.waiting -= removed.len() as u64;
        for position in Vec::from_iter(self.solos_in(positions.clone())) {
            removed.extend(self.remove_solo(position).then_some(position));
        }
        removed
    }

    fn get(&self, number: GroupNumber) -> &Group {
        self.slab[number.0 as usize]
            .as_ref()
            .expect("a group number always refers to an existing group")
    }

    fn get_mut(&mut self, number: GroupNumber) -> &mut Group {
        let len = self.len();
        let group = self.slab[number.0 as usize]
            .as_mut()
            .expect("a group number always refers to an existing group");
        self.changes.record(len, || group.name.clone());
        group
    }

    fn len(&self) -> usize {
        self.by_name.len() + self.solos.len()
    }

    fn mark_changed(&mut self, name: &str) {
        self.changes.record(self.len(), || name.into());
    }

    fn find(&mut self, name: &str) -> Option<GroupNumber> {
        let number = self.by_name.get(name).copied();
        number.or_else(|| self.promote(self.solos.find(name)?))
    }

    /// Turns the solo group whose message is at `position` into a full one.
    fn promote(&mut self, position: u64) -> Option<GroupNumber> {
        let ((), name) = self.solos.remove(position)?;
        let number = self.create(&name);
        self.get_mut(number).waiting.insert(position);
        self.index(number);
        Some(number)
    }

    fn remove_solo(&mut self, position: u64) -> bool {
        let Some(((), name)) = self.solos.remove(position) else {
            return false;
        };
        self.mark_changed(&name);
        self.waiting -= 1;
        true
    }

    /// Updates `group_bytes` after a group has changed.
    fn recount(&mut self, number: GroupNumber) {
        if let Some(group) = &mut self.slab[number.0 as usize] {
            let bytes = group.bytes();
            self.group_bytes += bytes;
            self.group_bytes -= std::mem::replace(&mut group.counted_bytes, bytes);
        }
    }

    /// Creates a group without messages. The caller adds one.
    fn create(&mut self, name: &str) -> GroupNumber {
        let name: Arc<str> = name.into();
        let group = Group {
            name: name.clone(),
            waiting: Waiting::default(),
            in_flight: Vec::new(),
            rank: DeliveryRank::default(),
            counted_bytes: 0,
        };
        let number = self.unused_numbers.pop().unwrap_or_else(|| {
            reserve_one(&mut self.slab);
            self.slab.push_back(None);
            GroupNumber(
                u32::try_from(self.slab.len() - 1).expect("there are fewer than 2^32 groups"),
            )
        });
        self.slab[number.0 as usize] = Some(Box::new(group));
        self.by_name.insert(name, number);
        number
    }

    /// Removes a group from the indexes `unblocked`, `blocked` and `order`. Call before changing the group.
    fn unindex(&mut self, number: GroupNumber) {
        let group = self.get(number);
        let (is_unblocked, rank) = (group.is_unblocked(), group.rank);
        let Some(first) = group.waiting.front().copied() else {
            return;
        };
        if is_unblocked {
            self.unblocked.remove(&first);
            self.order.remove(&rank.or_position(first));
        } else {
            self.blocked.remove(&first);
        }
    }

    /// Adds a group to the indexes `unblocked` and `order`, or to `blocked`. Call after changing the group.
    fn index(&mut self, number: GroupNumber) {
        self.recount(number);
        let group = self.get_mut(number);
        let is_unblocked = group.is_unblocked();
        if !is_unblocked {
            group.rank = DeliveryRank::default();
        }
        let rank = group.rank;
        let Some(first) = group.waiting.front().copied() else {
            return;
        };
        if !is_unblocked {
            self.blocked.insert(first, number);
            return;
        }
        self.unblocked.insert(first, number);
        if first < self.delayed_from {
            self.order.insert(rank.or_position(first), number);
        }
    }

    fn reindex_or_remove_if_empty(&mut self, number: GroupNumber) -> bool {
        let group = self.get(number);
        if group.waiting.is_empty() && group.in_flight.is_empty() {
            let name = group.name.clone();
            self.group_bytes -= group.counted_bytes;
            self.by_name.remove(&name);
            self.slab[number.0 as usize] = None;
            self.unused_numbers.push(number);
            return false;
        }
        self.index(number);
        true
    }
}

impl Measure for Groups {
    fn size(&self) -> StateSize {
        let Self {
            rank_allocator: _,
            delayed_from: _,
            waiting: _,
            by_name,
            solos,
            changes,
            group_bytes,
            slab,
            unused_numbers,
            unblocked,
            blocked,
            order,
        } = self;
        StateSize::of_changes(changes.count(self.len()))
            + StateSize::of_memory(*group_bytes)
            + by_name.size()
            + solos.size()
            + slab.size()
            + unused_numbers.size()
            + unblocked.size()
            + blocked.size()
            + order.size()
    }
}
