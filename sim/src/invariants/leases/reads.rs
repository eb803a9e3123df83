//! A call that starts after a response sees that response's state or a later one, on any machine. This covers reads,
//! scans, index queries, and the items that successful and rejected writes return.

use std::collections::BTreeMap;

use super::{Known, shown};
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::LeaseEvent;

#[derive(Default)]
pub(super) struct Reads {
    known: Known,
    /// For each call in flight, the state that was known when it started.
    known_at_start: BTreeMap<u64, Known>,
}

impl Invariant for Reads {
    fn promise(&self) -> &'static str {
        "what is known of a lease is shown from then on"
    }

    fn see(&mut self, event: &Event) -> Verdict {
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
                for (number, lease) in shown(event) {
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
