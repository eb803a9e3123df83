//! The memory of a FIFO queue, and the choice of a group that does not enlarge it.

use super::FifoQueue;
use super::groups::GroupNumber;
use crate::command_context::CONSERVING_CLAIMS_MAX;
use crate::proto::Receive;
use crate::size::{Measure, StateSize};

impl FifoQueue {
    /// The group that a receive claims from next.
    pub(super) fn next_group(&mut self, receive: &Receive) -> Option<GroupNumber> {
        if receive.conserves_memory {
            let requeued = self.requeued.range(..self.delay.delayed_from());
            let mut candidates = requeued.take(CONSERVING_CLAIMS_MAX);
            let group =
                candidates.find_map(|(position, _)| self.groups.unblocked_group_at(*position));
            if group.is_some() || self.claims.len() >= CONSERVING_CLAIMS_MAX {
                return group;
            }
        }
        self.groups.next()
    }
}

impl Measure for FifoQueue {
    fn size(&self) -> StateSize {
        let Self {
            groups,
            delay,
            deduplication,
            fences,
            attempts,
            claims,
            timers,
            requeued,
        } = self;
        groups.size()
            + delay.size()
            + deduplication.size()
            + fences.size()
            + attempts.size()
            + claims.size()
            + timers.size()
            + requeued.size()
    }
}
