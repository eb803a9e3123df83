//! Every delivered message was published with the same bytes, has the format that its queue expects, and was addressed
//! to that queue and subscription by some attempt. For an acknowledged message, that must be the acknowledged attempt.

use std::collections::BTreeSet;

use super::Addressed;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::topic_event::{Address, Arrival, TopicEvent};
use crate::workload::form_of;

#[derive(Default)]
pub(super) struct Phantoms {
    addressed: Addressed,
    arrived: BTreeSet<(u64, Address)>,
}

impl Phantoms {
    fn arrived(&mut self, queue: &'static str, arrival: Arrival) -> Verdict {
        let address = Address {
            queue,
            subscription: arrival.subscription,
            form: arrival.form,
        };
        let tries = self.addressed.to.get(&arrival.number);
        let was_addressed =
            tries.is_some_and(|tries| tries.values().any(|to| to.contains(&address)));
        if !was_addressed || form_of(queue) != arrival.form {
            return Err(format!(
                "{queue} gave {arrival:?}, and addressed was {tries:?}"
            ));
        }
        self.arrived.insert((arrival.number, address));
        Ok(())
    }
}

impl Invariant for Phantoms {
    fn description(&self) -> &'static str {
        "what arrives was published, and addressed to the queue"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Topic(event) = event else {
            return Ok(());
        };
        self.addressed.observe(event);
        match event {
            TopicEvent::Arrived { queue, arrivals } => arrivals
                .iter()
                .try_for_each(|arrival| self.arrived(queue, *arrival)),
            _ => Ok(()),
        }
    }

    fn check_final_state(&mut self) -> Verdict {
        for (number, to) in self.addressed.acknowledged_addresses() {
            let mut arrived = self.arrived.iter().filter(|(of, _)| *of == number);
            let unexpected = arrived.find(|(_, address)| to.is_none_or(|to| !to.contains(address)));
            if let Some((_, address)) = unexpected {
                return Err(format!(
                    "message {number} came to {address:?}, and was acknowledged as addressed to {to:?}"
                ));
            }
        }
        Ok(())
    }
}
