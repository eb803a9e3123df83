//! A message has one position and one ID in its topic, however often it is published with the same deduplication ID.
//! Every acknowledgement and every delivery must report them. A run is shorter than the deduplication window.

use std::collections::BTreeMap;

use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::topic_event::TopicEvent;

#[derive(Default)]
pub(super) struct Deduplication {
    /// The position in the topic, by message number.
    positions: BTreeMap<u64, u64>,
    ids: BTreeMap<u64, u64>,
}

/// Records a message's value. Fails if a different value was recorded before.
fn check_consistent(all: &mut BTreeMap<u64, u64>, number: u64, value: u64) -> Verdict {
    let known = *all.entry(number).or_insert(value);
    if known == value {
        return Ok(());
    }
    Err(format!("message {number} has {known} and {value}"))
}

impl Invariant for Deduplication {
    fn description(&self) -> &'static str {
        "a message has one place in its topic"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Topic(TopicEvent::PublishAcknowledged {
                number,
                id,
                position,
                ..
            }) => {
                check_consistent(&mut self.ids, *number, *id)?;
                check_consistent(&mut self.positions, *number, *position)
            }
            Event::Topic(TopicEvent::Arrived { arrivals, .. }) => {
                arrivals.iter().try_for_each(|arrival| {
                    check_consistent(&mut self.positions, arrival.number, arrival.published_at)
                })
            }
            _ => Ok(()),
        }
    }
}
