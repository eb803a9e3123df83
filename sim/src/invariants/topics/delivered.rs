//! Every acknowledged message eventually reaches each queue that it was addressed to.

use std::collections::BTreeSet;

use super::Addressed;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::topic_event::{Address, TopicEvent};

#[derive(Default)]
pub(super) struct Delivered {
    addressed: Addressed,
    arrived: BTreeSet<(u64, Address)>,
}

impl Invariant for Delivered {
    fn description(&self) -> &'static str {
        "what was published arrives where it was addressed to"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Topic(event) = event else {
            return Ok(());
        };
        self.addressed.observe(event);
        if let TopicEvent::Arrived { queue, arrivals } = event {
            let arrivals = arrivals.iter().map(|arrival| {
                let address = Address {
                    queue,
                    subscription: arrival.subscription,
                    form: arrival.form,
                };
                (arrival.number, address)
            });
            self.arrived.extend(arrivals);
        }
        Ok(())
    }

    fn check_final_state(&mut self) -> Verdict {
        let mut lost = Vec::new();
        for (number, to) in self.addressed.acknowledged_addresses() {
            let to = to.ok_or_else(|| {
                format!("message {number} was acknowledged under an id that it never had")
            })?;
            let not_there = to.iter().map(|address| (number, *address));
            lost.extend(not_there.filter(|arrival| !self.arrived.contains(arrival)));
        }
        match lost.as_slice() {
            [] => Ok(()),
            lost => Err(format!(
                "{} copies never came, by message and address: {:?}",
                lost.len(),
                &lost[..lost.len().min(20)]
            )),
        }
    }
}
