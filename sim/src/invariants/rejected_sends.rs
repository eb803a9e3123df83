//! A message whose every send was rejected is never received.

use std::collections::BTreeMap;

use super::{Invariant, Verdict};
use crate::event::Event;

#[derive(Default)]
pub(super) struct RejectedSends {
    messages: BTreeMap<u64, Message>,
}

#[derive(Default)]
struct Message {
    /// The sends that were started and not rejected.
    possible_sends: u32,
    is_received: bool,
}

impl RejectedSends {
    fn update(&mut self, number: u64, change: impl FnOnce(&mut Message)) -> Verdict {
        let message = self.messages.entry(number).or_default();
        change(message);
        if message.is_received && message.possible_sends == 0 {
            return Err(format!("message {number} was received"));
        }
        Ok(())
    }
}

impl Invariant for RejectedSends {
    fn description(&self) -> &'static str {
        "a rejected send never appears"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::SendStarted { number, .. } => self.update(*number, |m| m.possible_sends += 1),
            Event::SendRejected { number } => self.update(*number, |m| m.possible_sends -= 1),
            Event::Received { deliveries, .. } => deliveries
                .iter()
                .try_for_each(|delivery| self.update(delivery.number, |m| m.is_received = true)),
            _ => Ok(()),
        }
    }
}
