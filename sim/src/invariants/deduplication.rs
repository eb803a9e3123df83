//! Within the deduplication window, a deduplication ID identifies one message. A run is shorter than the window, so all
//! acknowledgements and deliveries of a FIFO message must report the same position.

use std::collections::BTreeMap;

use super::{Invariant, Verdict};
use crate::event::Event;

#[derive(Default)]
pub(super) struct Deduplication {
    positions: BTreeMap<u64, u64>,
}

impl Deduplication {
    fn is_at(&mut self, number: u64, position: u64) -> Verdict {
        let known = *self.positions.entry(number).or_insert(position);
        if known == position {
            return Ok(());
        }
        Err(format!(
            "message {number} is at position {known} and at {position}"
        ))
    }
}

impl Invariant for Deduplication {
    fn description(&self) -> &'static str {
        "a deduplication id is one message"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::SendAcknowledged {
                number,
                group: Some(_),
                position,
                ..
            } => self.is_at(*number, *position),
            Event::Received { deliveries, .. } => deliveries
                .iter()
                .filter(|delivery| delivery.group.is_some())
                .try_for_each(|delivery| self.is_at(delivery.number, delivery.sequence)),
            _ => Ok(()),
        }
    }
}
