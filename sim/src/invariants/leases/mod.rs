//! The invariants of leases, one per file. Together they prove that each lease is linearizable: one total order of its
//! calls explains every response, and a call that completed before another started comes first in it.
//!
//! Porcupine searches for such an order (`tests/chaos/linearizable`). No search is needed here, because the workload
//! determines the order. Each successful write increases either the counter or the checkpoint. No two requested writes
//! produce the same state, because each tenure has a unique owner and each checkpoint a unique position. So sort the
//! observed states by counter and then by checkpoint:
//!
//! - The order is total: a higher counter never has a lower checkpoint (`checkpoints`), and each counter has one owner
//!   and one writer (`writers`).
//! - Each state follows the write that produced it: an observed state was requested earlier (`phantoms`), and the
//!   write's condition holds for the previous state (`conditions`). If the response omits that state, this follows
//!   because a worker requests a counter only after it has seen the previous one.
//! - Each response follows the state that it reports. So does a rejected write, whose condition fails for that state
//!   (`conditions`).
//! - The order respects real time: a call that starts after a response sees that response's state or a later one
//!   (`reads`), and no state is seen before it was requested (`phantoms`).
//!
//! A write without a response takes effect where its state is first observed, or never. `acknowledged` checks that no
//! acknowledged write is lost; `index` and `replicas` check the secondary index and the replicas' contents.

mod acknowledged;
mod checkpoints;
mod conditions;
mod index;
mod phantoms;
mod reads;
mod replicas;
mod writers;

use std::collections::BTreeMap;

use super::Invariant;
use crate::event::Event;
use crate::lease_event::{Lease, LeaseEvent};

/// All lease invariants.
pub(super) fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(acknowledged::Acknowledged::default()),
        Box::new(checkpoints::Checkpoints::default()),
        Box::new(conditions::Conditions),
        Box::new(index::Index::default()),
        Box::new(phantoms::Phantoms::default()),
        Box::new(reads::Reads::default()),
        Box::new(replicas::Replicas::default()),
        Box::new(writers::Writers::default()),
    ]
}

/// The lease states that a response reveals. Empty for other events.
fn observed_states(event: &Event) -> Vec<(u64, Option<Lease>)> {
    match event {
        Event::Lease(LeaseEvent::Completed {
            request, response, ..
        }) => request.observed_states(response),
        _ => Vec::new(),
    }
}

/// The latest known state of each lease.
#[derive(Clone, Default)]
struct KnownLeases(BTreeMap<u64, Lease>);

impl KnownLeases {
    fn learn(&mut self, event: &Event) {
        for lease in observed_states(event)
            .into_iter()
            .filter_map(|(_, lease)| lease)
        {
            let known = self.0.entry(lease.number).or_insert(lease);
            if known.counter < lease.counter {
                known.counter = lease.counter;
                known.owner = lease.owner;
            }
            known.checkpoint = known.checkpoint.max(lease.checkpoint);
        }
    }

    /// Checks that an observed lease is at least as recent as the known state. `None` is a missing lease.
    fn allows(&self, number: u64, observed: Option<&Lease>) -> Result<(), String> {
        let Some(known) = self.0.get(&number) else {
            return Ok(());
        };
        let is_up_to_date = observed.is_some_and(|observed| {
            observed.counter >= known.counter && observed.checkpoint >= known.checkpoint
        });
        is_up_to_date
            .then_some(())
            .ok_or_else(|| format!("{known:?} was known, and {observed:?} is shown"))
    }
}
