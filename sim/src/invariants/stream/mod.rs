//! The invariants of a stream, one per file.

mod acknowledged_records;
mod closed_shards;
mod lineage;
mod reads;
mod retention;
mod same_records;
mod search;
mod sequence_numbers;

use std::collections::{BTreeMap, BTreeSet};

use super::Invariant;
use crate::net::MachineId;
use crate::stream_event::{Reader, Seen, StreamEvent};
use crate::world::FIRST_MEMBERS;

/// All stream invariants.
pub(super) fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(acknowledged_records::AcknowledgedRecords::default()),
        Box::new(closed_shards::ClosedShards::default()),
        Box::new(lineage::Lineage::default()),
        Box::new(reads::Reads),
        Box::new(retention::Retention::default()),
        Box::new(same_records::SameRecords::default()),
        Box::new(search::Search::default()),
        Box::new(sequence_numbers::SequenceNumbers::default()),
    ]
}

/// A shard's number and a position in it.
type ShardPosition = (u32, u64);

/// The positions that the sweeper has read on each machine.
#[derive(Default)]
struct Sweeps {
    reading: BTreeMap<MachineId, BTreeSet<ShardPosition>>,
    completed: BTreeMap<MachineId, BTreeSet<ShardPosition>>,
}

impl Sweeps {
    fn observe(&mut self, event: &StreamEvent) {
        match event {
            StreamEvent::Read {
                reader: Reader::Sweeper,
                machine,
                shard,
                records,
                ..
            } => {
                let locations = records.iter().map(|record| (*shard, record.position));
                self.reading.entry(*machine).or_default().extend(locations);
            }
            StreamEvent::Swept { machine } => {
                let read = self.reading.remove(machine).unwrap_or_default();
                self.completed.insert(*machine, read);
            }
            _ => {}
        }
    }

    /// Checks that each of these positions was read on every machine of the cluster.
    fn must_have<'a>(
        &self,
        locations: impl Iterator<Item = &'a ShardPosition> + Clone,
    ) -> Result<(), String> {
        if self.completed.len() < FIRST_MEMBERS {
            let machines: Vec<_> = self.completed.keys().collect();
            return Err(format!(
                "the stream could be read to its end at machines {machines:?} only"
            ));
        }
        for (machine, read) in &self.completed {
            let lost: Vec<_> = locations.clone().filter(|at| !read.contains(at)).collect();
            if !lost.is_empty() {
                return Err(format!(
                    "{} are not there at machine {machine}; by shard and position: {:?}",
                    lost.len(),
                    &lost[..lost.len().min(20)]
                ));
            }
        }
        Ok(())
    }
}

/// The position of the last record, or 0 if there is none.
fn last_of(records: &[Seen]) -> u64 {
    records.last().map_or(0, |record| record.position)
}
