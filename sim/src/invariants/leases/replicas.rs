//! After all faults have ended, every replica of the table has the same items. Its index, which is in neither snapshots
//! nor the log, matches them.

use super::super::{Invariant, Verdict};
use crate::event::Event;
use crate::lease_event::{Lease, LeaseEvent};
use crate::net::MachineId;
use crate::world::FIRST_MEMBERS;

#[derive(Default)]
pub(super) struct Replicas {
    seen: Vec<(MachineId, Vec<Lease>)>,
}

impl Invariant for Replicas {
    fn description(&self) -> &'static str {
        "replicas hold the same leases, and index them"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Lease(LeaseEvent::Replica {
            machine,
            items,
            indexed,
        }) = event
        else {
            return Ok(());
        };
        if indexed != items {
            return Err(format!(
                "machine {machine} holds {items:?}, and its index {indexed:?}"
            ));
        }
        if let Some((first, known)) = self.seen.first()
            && known != items
        {
            return Err(format!(
                "machine {first} holds {known:?}, and machine {machine} holds {items:?}"
            ));
        }
        self.seen.push((*machine, items.clone()));
        Ok(())
    }

    fn check_final_state(&mut self) -> Verdict {
        let machines: Vec<_> = self.seen.iter().map(|(machine, _)| machine).collect();
        (machines.len() >= FIRST_MEMBERS)
            .then_some(())
            .ok_or_else(|| format!("only machines {machines:?} hold the leases"))
    }
}
