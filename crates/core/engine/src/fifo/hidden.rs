//! Lists the in-flight and delayed messages of a FIFO queue, by position.

use super::FifoQueue;
use crate::view::Waiting;

impl FifoQueue {
    pub(crate) fn in_flight(&self, from: u64) -> impl Iterator<Item = Waiting> {
        self.flights
            .range(from..)
            .map(|(position, flight)| Waiting {
                position: *position,
                receive_count: flight.receive_count,
                first_received_at: flight.first_received_at,
                visible_at: Some(flight.visible_at),
                blocked_messages: self.groups.blocked_by(flight.group, *position),
            })
    }

    pub(crate) fn delayed(&self, from: u64, max: usize, delay_ms: u64) -> Vec<Waiting> {
        if self.delay.delayed() == 0 {
            return Vec::new();
        }
        let positions = self
            .groups
            .waiting_in(from.max(self.delay.visible_below())..u64::MAX, max);
        positions
            .into_iter()
            .map(|position| Waiting {
                position,
                visible_at: self
                    .delay
                    .sent_at(position)
                    .map(|at| at.plus_millis(delay_ms)),
                ..Waiting::default()
            })
            .collect()
    }

    pub(crate) fn first_in_flight(&self, group: &str) -> Option<u64> {
        self.groups.first_in_flight(group)
    }
}
