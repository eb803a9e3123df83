//! A reader sees no gaps and no reordering: a response has consecutive records from the requested position, in order of
//! arrival time, and its next position follows them. Nothing expires during a run.

use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::stream_event::StreamEvent;

pub(super) struct Reads;

impl Invariant for Reads {
    fn description(&self) -> &'static str {
        "a shard is read without a gap and in order"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Stream(StreamEvent::Read {
            machine,
            shard,
            from,
            records,
            next,
            ..
        }) = event
        else {
            return Ok(());
        };
        let first = (*from).max(1);
        let positions = records.iter().map(|record| record.position);
        let follow = positions.eq(first..first + records.len() as u64);
        let is_time_ordered = records
            .windows(2)
            .all(|two| two[0].arrived_ms <= two[1].arrived_ms);
        let is_next_correct = *next == first + records.len() as u64;
        if follow && is_time_ordered && is_next_correct {
            return Ok(());
        }
        Err(format!(
            "shard {shard} from {from} on is at machine {machine}: {records:?}, to go on from {next}"
        ))
    }
}
