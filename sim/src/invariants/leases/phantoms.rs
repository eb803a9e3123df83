//! Every observed owner, counter and checkpoint of a lease was requested by some write.

use std::collections::BTreeSet;

use super::observed_states;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::{Call, Lease, LeaseEvent, Write};

#[derive(Default)]
pub(super) struct Phantoms {
    /// The requested (lease, owner, counter) triples.
    tenures: BTreeSet<(u64, u64, u64)>,
    /// The requested (lease, checkpoint) pairs.
    checkpoints: BTreeSet<(u64, u64)>,
}

impl Phantoms {
    fn check_requested(&self, lease: Lease) -> Verdict {
        let Lease {
            number,
            owner,
            counter,
            checkpoint,
        } = lease;
        let is_requested = self.tenures.contains(&(number, owner, counter))
            && (checkpoint == 0 || self.checkpoints.contains(&(number, checkpoint)));
        is_requested
            .then_some(())
            .ok_or_else(|| format!("{lease:?} is shown and nobody asked for it"))
    }
}

impl Invariant for Phantoms {
    fn description(&self) -> &'static str {
        "a lease shows nothing that nobody asked for"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        if let Event::Lease(LeaseEvent::Started {
            request: Call::Write(number, write),
            ..
        }) = event
        {
            if let Some((owner, counter)) = write.tenure() {
                self.tenures.insert((*number, owner, counter));
            }
            if let Write::Checkpoint { position, .. } = write {
                self.checkpoints.insert((*number, *position));
            }
        }
        let mut observed = observed_states(event)
            .into_iter()
            .filter_map(|(_, lease)| lease);
        observed.try_for_each(|lease| self.check_requested(lease))
    }
}
