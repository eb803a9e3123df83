//! At the end of a run, every acknowledged lease state or a later one is present on each replica and readable through
//! every machine. The table is never reported missing after its creation.

use super::KnownLeases;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::{LEASES, LeaseEvent};
use crate::world::FIRST_MEMBERS;

#[derive(Default)]
pub(super) struct Acknowledged {
    known: KnownLeases,
    swept: Vec<usize>,
}

impl Invariant for Acknowledged {
    fn description(&self) -> &'static str {
        "an acknowledged lease is there in the end"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        self.known.learn(event);
        match event {
            Event::Lease(LeaseEvent::NoTable { machine }) => Err(format!(
                "machine {machine} says that there is no table of leases"
            )),
            Event::Lease(LeaseEvent::Swept { machine }) => {
                self.swept.push(*machine);
                Ok(())
            }
            Event::Lease(LeaseEvent::Replica { machine, items, .. }) => {
                (0..LEASES).try_for_each(|number| {
                    let item = items.iter().find(|item| item.number == number);
                    let allowed = self.known.allows(number, item);
                    allowed.map_err(|what| format!("at the replica of machine {machine}: {what}"))
                })
            }
            _ => Ok(()),
        }
    }

    fn check_final_state(&mut self) -> Verdict {
        if self.swept.len() < FIRST_MEMBERS {
            return Err(format!(
                "the leases could be read at machines {:?} only",
                self.swept
            ));
        }
        // The sweeper has taken every lease, so all of them must exist.
        let created: Vec<u64> = self.known.0.keys().copied().collect();
        (created.len() as u64 == LEASES)
            .then_some(())
            .ok_or_else(|| format!("of {LEASES} leases only {created:?} were ever seen"))
    }
}
