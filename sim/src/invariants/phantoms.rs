//! Every received message was sent, either to the queue that returns it or to a source of that dead-letter queue.

use std::collections::BTreeMap;

use super::{Invariant, Verdict};
use crate::event::Event;
use crate::workload::PLANS;

#[derive(Default)]
pub(super) struct Phantoms {
    sent: BTreeMap<u64, &'static str>,
}

fn may_hold(queue: &str, sent_to: &str) -> bool {
    queue == sent_to
        || PLANS
            .iter()
            .any(|plan| plan.name == sent_to && plan.dead_letter_queue == Some(queue))
}

impl Invariant for Phantoms {
    fn description(&self) -> &'static str {
        "what is received was sent"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::SendStarted { queue, number } => {
                self.sent.insert(*number, queue);
            }
            Event::Received {
                queue, deliveries, ..
            } => {
                for delivery in deliveries {
                    match self.sent.get(&delivery.number) {
                        Some(sent_to) if may_hold(queue, sent_to) => {}
                        sent_to => {
                            return Err(format!("{queue} gave {delivery:?}, sent to {sent_to:?}"));
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
