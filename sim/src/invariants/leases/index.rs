//! A query by owner returns every lease that the owner is known to hold, unless another worker has tried to take it.

use std::collections::{BTreeMap, BTreeSet};

use super::KnownLeases;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::{Call, Lease, LeaseEvent, Response, Write};

#[derive(Default)]
pub(super) struct Index {
    known: KnownLeases,
    /// For each query in flight, the leases that its owner was known to hold when it started.
    must_find: BTreeMap<u64, Vec<Lease>>,
    /// All attempts to take a lease, as (lease, counter, previous owner).
    takes: BTreeSet<(u64, u64, u64)>,
}

impl Index {
    /// Whether a worker has tried to take the lease from its owner, at this counter or a later one.
    fn may_be_taken(&self, lease: &Lease) -> bool {
        let from = (lease.number, lease.counter, 0);
        let to = (lease.number, u64::MAX, u64::MAX);
        let mut takes = self.takes.range(from..=to);
        takes.any(|(_, _, from)| *from == lease.owner)
    }
}

impl Invariant for Index {
    fn description(&self) -> &'static str {
        "a query by owner finds all that the owner has"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        self.known.learn(event);
        match event {
            Event::Lease(LeaseEvent::Started { call, request }) => match request {
                Call::QueryByOwner(owner) => {
                    let all = self.known.0.values();
                    let of_owner = all.filter(|lease| lease.owner == *owner).copied();
                    self.must_find.insert(*call, of_owner.collect());
                }
                Call::Write(number, Write::Take { from, counter, .. }) => {
                    self.takes.insert((*number, *counter, *from));
                }
                _ => {}
            },
            Event::Lease(LeaseEvent::NoResponse { call }) => {
                self.must_find.remove(call);
            }
            Event::Lease(LeaseEvent::Completed {
                call,
                request: Call::QueryByOwner(_),
                response: Response::Found(found),
            }) => {
                for lease in self.must_find.remove(call).unwrap_or_default() {
                    let is_found = found.iter().any(|one| one.number == lease.number);
                    if !is_found && !self.may_be_taken(&lease) {
                        return Err(format!("{lease:?} was known and is not among {found:?}"));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
