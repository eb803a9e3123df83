//! All readers agree: a position in a shard always holds the same record, on every machine.

use std::collections::BTreeMap;

use super::ShardPosition;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::net::MachineId;
use crate::stream_event::{Reader, Seen, StreamEvent};

#[derive(Default)]
pub(super) struct SameRecords {
    /// The record at each position, and the reader and machine that first saw it.
    seen: BTreeMap<ShardPosition, (Seen, Reader, MachineId)>,
}

impl Invariant for SameRecords {
    fn description(&self) -> &'static str {
        "all readers see the same records"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Stream(StreamEvent::Read {
            reader,
            machine,
            shard,
            records,
            ..
        }) = event
        else {
            return Ok(());
        };
        for record in records {
            let now = (*record, *reader, *machine);
            let first = *self.seen.entry((*shard, record.position)).or_insert(now);
            if first.0 != *record {
                return Err(format!("shard {shard}: {first:?} and {now:?}"));
            }
        }
        Ok(())
    }
}
