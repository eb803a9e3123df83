//! A replica's commit index never decreases while its process is running.

use std::collections::BTreeMap;

use levada_types::PartitionId;

use super::{Invariant, Verdict};
use crate::event::Event;
use crate::net::MachineId;

#[derive(Default)]
pub(super) struct Commits {
    /// The last observed boot count, replica number and commit index, by machine and partition.
    seen: BTreeMap<(MachineId, PartitionId), ((u64, u64), u64)>,
}

impl Invariant for Commits {
    fn description(&self) -> &'static str {
        "what was committed stays committed"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Replica {
            machine,
            boot,
            partition,
            replica_number,
            committed_index,
            ..
        } = event
        else {
            return Ok(());
        };
        let incarnation = (*boot, *replica_number);
        let now = (incarnation, *committed_index);
        match self.seen.insert((*machine, *partition), now) {
            Some((before, index)) if before == incarnation && index > *committed_index => {
                Err(format!(
                    "the replica of {partition} on machine {machine} went back from commit index {index} to \
                 {committed_index}"
                ))
            }
            _ => Ok(()),
        }
    }
}
