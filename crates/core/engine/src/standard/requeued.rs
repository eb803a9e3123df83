//! The messages of one tenant whose claims ended without a delete, indexed by position and by delivery order.

use std::collections::BTreeSet;

use super::ready::ReceiveHistory;
use crate::rank::DeliveryRank;
use crate::size::{Measure, StateSize};
use crate::snapshot::TrackedMap;

/// A tenant's messages that became visible again because their claims ended without a delete.
#[derive(Default)]
pub(super) struct RequeuedMessages {
    pub(super) by_position: TrackedMap<u64, (ReceiveHistory, DeliveryRank)>,
    /// The delivery order: (rank, position) of each message.
    order: BTreeSet<(DeliveryRank, u64)>,
}

impl RequeuedMessages {
    pub(super) fn len(&self) -> u64 {
        self.by_position.len() as u64
    }

    pub(super) fn insert(&mut self, position: u64, history: ReceiveHistory, rank: DeliveryRank) {
        if let Some((_, before)) = self.by_position.insert(position, (history, rank)) {
            self.order.remove(&(before, position));
        }
        self.order.insert((rank, position));
    }

    pub(super) fn remove(&mut self, position: u64) -> Option<ReceiveHistory> {
        let (history, rank) = self.by_position.remove(&position)?;
        self.order.remove(&(rank, position));
        if self.order.is_empty() {
            // Frees the root node.
            self.order.clear();
        }
        Some(history)
    }

    /// The rank and position of the next message to deliver.
    pub(super) fn first(&self) -> Option<(DeliveryRank, u64)> {
        self.order.first().copied()
    }

    pub(super) fn history(&self, position: u64) -> Option<ReceiveHistory> {
        self.by_position.get(&position).map(|(history, _)| *history)
    }

    pub(super) fn contains(&self, position: u64) -> bool {
        self.by_position.contains_key(&position)
    }

    pub(super) fn lowest(&self) -> Option<u64> {
        self.by_position.keys().next().copied()
    }

    /// Removes all positions up to `through`, and appends them to `removed`.
    pub(super) fn remove_through(&mut self, through: u64, removed: &mut Vec<(u64, u64)>) {
        while let Some(position) = self.lowest().filter(|lowest| *lowest <= through) {
            self.remove(position);
            removed.push((position, position + 1));
        }
    }

    /// The messages from position `from` on, in position order.
    pub(super) fn from(&self, from: u64) -> impl Iterator<Item = (u64, ReceiveHistory)> + '_ {
        let found = self.by_position.range(from..);
        found.map(|(position, (history, _))| (*position, *history))
    }

    /// All messages, in position order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, ReceiveHistory, DeliveryRank)> + '_ {
        let all = self.by_position.iter();
        all.map(|(position, (history, rank))| (*position, *history, *rank))
    }
}

impl Measure for RequeuedMessages {
    fn size(&self) -> StateSize {
        let Self { by_position, order } = self;
        by_position.size() + order.size()
    }
}
