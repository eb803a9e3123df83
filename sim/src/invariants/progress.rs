//! A replica's applied index never decreases while its process is running. At the end, every replica has applied all
//! entries that any replica ever applied.

use std::collections::BTreeMap;

use levada_types::PartitionId;

use super::{Invariant, Verdict};
use crate::event::Event;
use crate::net::MachineId;

#[derive(Default)]
pub(super) struct Progress {
    /// The last observed boot count, replica number and applied index, by machine and partition.
    seen: BTreeMap<(MachineId, PartitionId), ((u64, u64), u64)>,
    highest: BTreeMap<PartitionId, u64>,
}

impl Invariant for Progress {
    fn description(&self) -> &'static str {
        "what was applied stays applied"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        if let Event::Left { machine } = event {
            self.seen.retain(|(seen, _), _| seen != machine);
        }
        if let Event::ReplicaRemoved { machine, partition } = event {
            self.seen.remove(&(*machine, *partition));
        }
        let Event::Replica {
            machine,
            boot,
            partition,
            replica_number,
            applied_index,
            ..
        } = event
        else {
            return Ok(());
        };
        let highest = self.highest.entry(*partition).or_default();
        *highest = (*applied_index).max(*highest);
        let incarnation = (*boot, *replica_number);
        let before = self
            .seen
            .insert((*machine, *partition), (incarnation, *applied_index));
        match before {
            Some((before, index)) if before == incarnation && index > *applied_index => {
                Err(format!(
                    "the replica of {partition} on machine {machine} went back from entry {index} to {applied_index}"
                ))
            }
            _ => Ok(()),
        }
    }

    fn check_final_state(&mut self) -> Verdict {
        for ((machine, partition), (_, applied)) in &self.seen {
            let highest = self.highest.get(partition).copied().unwrap_or(0);
            if *applied < highest {
                return Err(format!(
                    "{partition} had applied entry {highest}, and in the end machine {machine} has {applied}"
                ));
            }
        }
        Ok(())
    }
}
