//! An acknowledged record is stored intact at the sequence number that was returned to its producer. This holds for
//! every read, and on every machine after all faults have ended. Every record that is read was put.

use std::collections::BTreeMap;

use super::{ShardPosition, Sweeps};
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::stream_event::{Sent, StreamEvent};

#[derive(Default)]
pub(super) struct AcknowledgedRecords {
    put: BTreeMap<u64, Sent>,
    acknowledged: BTreeMap<ShardPosition, u64>,
    read: BTreeMap<ShardPosition, u64>,
    sweeps: Sweeps,
}

impl AcknowledgedRecords {
    fn is_at(&self, location: ShardPosition) -> Verdict {
        match (self.acknowledged.get(&location), self.read.get(&location)) {
            (Some(expected), Some(found)) if expected != found => Err(format!(
                "record {expected} was acknowledged at (shard, position) {location:?}, where record {found} is"
            )),
            _ => Ok(()),
        }
    }

    fn acknowledged(&mut self, number: u64, location: ShardPosition) -> Verdict {
        if let Some(before) = self.acknowledged.insert(location, number)
            && before != number
        {
            return Err(format!(
                "records {before} and {number} were both acknowledged at (shard, position) {location:?}"
            ));
        }
        self.is_at(location)
    }

    fn read(&mut self, sent: Sent, location: ShardPosition) -> Verdict {
        let put = self.put.get(&sent.number);
        if put != Some(&sent) {
            return Err(format!(
                "{sent:?} was read at (shard, position) {location:?}, and {put:?} was put"
            ));
        }
        self.read.insert(location, sent.number);
        self.is_at(location)
    }
}

impl Invariant for AcknowledgedRecords {
    fn description(&self) -> &'static str {
        "an acknowledged record is read at its sequence number"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Stream(event) = event else {
            return Ok(());
        };
        self.sweeps.observe(event);
        match event {
            StreamEvent::PutStarted { records } => {
                self.put
                    .extend(records.iter().map(|sent| (sent.number, *sent)));
                Ok(())
            }
            StreamEvent::PutAcknowledged {
                number, sequence, ..
            } => self.acknowledged(*number, (sequence.shard, sequence.position)),
            StreamEvent::Read { shard, records, .. } => records
                .iter()
                .try_for_each(|record| self.read(record.sent, (*shard, record.position))),
            _ => Ok(()),
        }
    }

    fn check_final_state(&mut self) -> Verdict {
        self.sweeps.must_have(self.acknowledged.keys())
    }
}
