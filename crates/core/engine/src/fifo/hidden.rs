//! Lists the in-flight and delayed messages of a FIFO queue, by position.

use super::FifoQueue;
use crate::view::MessageView;

impl FifoQueue {
    pub(crate) fn in_flight(&self, from: u64) -> impl Iterator<Item = MessageView> {
        self.claims
            .range(from..)
            .map(|(position, claim)| MessageView {
                position: *position,
                receive_count: claim.receive_count,
                first_received_at: claim.first_received_at,
                visible_at: Some(claim.visible_at),
                blocked_messages: self.groups.count_blocked_by(claim.group, *position),
            })
    }

    pub(crate) fn delayed(&self, from: u64, max: usize, delay_ms: u64) -> Vec<MessageView> {
        if self.delay.delayed() == 0 {
            return Vec::new();
        }
        let positions = self
            .groups
            .waiting_in(from.max(self.delay.delayed_from())..u64::MAX, max);
        positions
            .into_iter()
            .map(|position| MessageView {
                position,
                visible_at: self
                    .delay
                    .sent_at(position)
                    .map(|at| at.plus_millis(delay_ms)),
                ..MessageView::default()
            })
            .collect()
    }

    pub(crate) fn first_in_flight(&self, group: &str) -> Option<u64> {
        self.groups.first_in_flight(group)
    }
}
