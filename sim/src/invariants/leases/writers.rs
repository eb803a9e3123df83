//! Each counter value of a lease has one writer: of two competing writes, one is rejected. All responses report the
//! same owner for it.

use std::collections::BTreeMap;

use super::observed_states;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::{Call, LeaseEvent, Response};

#[derive(Default)]
pub(super) struct Writers {
    /// The call whose write succeeded, by lease and counter.
    authors: BTreeMap<(u64, u64), u64>,
    /// The owner, by lease and counter.
    owners: BTreeMap<(u64, u64), u64>,
}

impl Invariant for Writers {
    fn description(&self) -> &'static str {
        "a counter of a lease has one author and one owner"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        if let Event::Lease(LeaseEvent::Completed {
            call,
            request: Call::Write(number, write),
            response: Response::WrittenOver(_) | Response::Written(_),
        }) = event
            && let Some((_, counter)) = write.tenure()
            && let Some(before) = self.authors.insert((*number, counter), *call)
        {
            return Err(format!(
                "calls {before} and {call} were both told that they made counter {counter} of lease {number}"
            ));
        }
        for lease in observed_states(event)
            .into_iter()
            .filter_map(|(_, lease)| lease)
        {
            let key = (lease.number, lease.counter);
            let owner = *self.owners.entry(key).or_insert(lease.owner);
            if owner != lease.owner {
                return Err(format!("{lease:?} is shown, and was of owner {owner}"));
            }
        }
        Ok(())
    }
}
