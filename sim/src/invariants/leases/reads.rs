//! A call that starts after a response sees that response's state or a later one, on any machine. This covers reads,
//! scans, index queries, and the items that successful and rejected writes return.

use std::collections::BTreeMap;

use super::{KnownLeases, observed_states};
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::LeaseEvent;

#[derive(Default)]
pub(super) struct Reads {
    known: KnownLeases,
    /// For each call in flight, the state that was known when it started.
    known_at_start: BTreeMap<u64, KnownLeases>,
}

impl Invariant for Reads {
    fn description(&self) -> &'static str {
        "what is known of a lease is shown from then on"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Lease(LeaseEvent::Started { call, .. }) => {
                self.known_at_start.insert(*call, self.known.clone());
            }
            Event::Lease(LeaseEvent::NoResponse { call }) => {
                self.known_at_start.remove(call);
            }
            Event::Lease(LeaseEvent::Completed {
                call,
                request,
                response,
            }) => {
                let then = self.known_at_start.remove(call).unwrap_or_default();
                for (number, lease) in observed_states(event) {
                    then.allows(number, lease.as_ref())
                        .map_err(|what| format!("{request:?} was answered {response:?}: {what}"))?;
                }
            }
            _ => {}
        }
        self.known.learn(event);
        Ok(())
    }
}
