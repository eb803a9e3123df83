//! A published message is stored at one position of a queue's log, however often it was retried, transferred and
//! received.

use std::collections::BTreeMap;

use levada_types::PartitionId;

use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::topic_event::TopicEvent;

#[derive(Default)]
pub(super) struct Once {
    /// The partition and position, by queue and message number.
    locations: BTreeMap<(&'static str, u64), (PartitionId, u64)>,
}

impl Invariant for Once {
    fn description(&self) -> &'static str {
        "what was published is in a queue once"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Topic(TopicEvent::Arrived { queue, arrivals }) = event else {
            return Ok(());
        };
        for arrival in arrivals {
            let first = self
                .locations
                .entry((queue, arrival.number))
                .or_insert(arrival.location);
            if *first != arrival.location {
                return Err(format!(
                    "{queue} has {arrival:?}, and another one at {first:?}"
                ));
            }
        }
        Ok(())
    }
}
