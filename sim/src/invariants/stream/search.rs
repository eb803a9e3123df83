//! The reported end of a shard is after every record that was acknowledged or read before the request. A search by time
//! finds the first record that arrived at or after that time, so a reader that starts there misses nothing and sees no
//! older record.

use std::collections::BTreeMap;

use super::last_of;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::stream_event::StreamEvent;

#[derive(Default)]
pub(super) struct Search {
    /// For each shard, the highest position known to hold a record, keyed by the time when that became known.
    taken: BTreeMap<u32, BTreeMap<u64, u64>>,
    /// Each record's arrival time on the cluster's clock, by shard and position.
    arrived: BTreeMap<u32, BTreeMap<u64, u64>>,
}

impl Search {
    fn record_used_position(&mut self, shard: u32, position: u64, at_ms: u64) {
        let taken = self.taken.entry(shard).or_default();
        if taken
            .last_key_value()
            .is_none_or(|(_, last)| *last < position)
        {
            taken.insert(at_ms, position);
        }
    }
}

impl Invariant for Search {
    fn description(&self) -> &'static str {
        "the end of a shard, and a search by time, miss nothing"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Stream(StreamEvent::PutAcknowledged {
                sequence, at_ms, ..
            }) => self.record_used_position(sequence.shard, sequence.position, *at_ms),
            Event::Stream(StreamEvent::Read {
                shard,
                records,
                at_ms,
                ..
            }) => {
                self.record_used_position(*shard, last_of(records), *at_ms);
                let arrived = records.iter().map(|r| (r.position, r.arrived_ms));
                self.arrived.entry(*shard).or_default().extend(arrived);
            }
            Event::Stream(StreamEvent::Searched {
                shard,
                started_ms,
                since_ms,
                next,
                since,
                ..
            }) => {
                let taken = self.taken.entry(*shard).or_default();
                let before = taken.range(..started_ms).next_back();
                if let Some((at, last)) = before.filter(|(_, last)| *last >= next) {
                    return Err(format!(
                        "the end of shard {shard} was told at {started_ms} ms to be {next}, and {last} was known at {at} ms"
                    ));
                }
                let arrived = self.arrived.entry(*shard).or_default();
                let Some(since_ms) = since_ms else {
                    return Ok(());
                };
                let missed = arrived
                    .range(..since)
                    .find(|(_, arrived_ms)| *arrived_ms >= since_ms);
                // Ignore records from `next` on: they arrived while the response was in flight, and the requested time
                // may be in the future.
                let older = arrived
                    .range(since..next)
                    .find(|(_, arrived_ms)| *arrived_ms < since_ms);
                if let Some((position, arrived_ms)) = missed.or(older) {
                    return Err(format!(
                        "what came to shard {shard} since {since_ms} was told to begin at {since}, and {position} came at {arrived_ms}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
