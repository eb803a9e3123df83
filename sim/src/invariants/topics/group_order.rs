//! A message group of a FIFO topic stays in order: later publishes get higher positions in the topic, and each queue
//! stores the group in one partition, in the topic's order.

use std::collections::BTreeMap;

use levada_types::PartitionId;

use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::topic_event::{Arrival, TopicEvent};

/// A map whose values must increase with its keys.
type Increasing = BTreeMap<u64, u64>;

#[derive(Default)]
pub(super) struct GroupOrder {
    /// For each group, the topic positions by message number. Numbers increase in publish order, and each group has one
    /// publisher.
    published: BTreeMap<u64, Increasing>,
    /// For each queue and group, its partition and the topic positions by queue position.
    arrived: BTreeMap<(&'static str, u64), (PartitionId, Increasing)>,
}

impl GroupOrder {
    fn arrived(&mut self, queue: &'static str, group: u64, arrival: Arrival) -> Verdict {
        let (partition, position) = arrival.location;
        let (one, arrived) = self
            .arrived
            .entry((queue, group))
            .or_insert((partition, Increasing::new()));
        if *one != partition {
            return Err(format!(
                "group {group} of {queue} is in {one}, and {arrival:?}"
            ));
        }
        check_increasing(arrived, position, arrival.published_at)
            .map_err(|what| format!("group {group} of {queue}, by position in the queue: {what}"))
    }
}

/// Inserts `value` at `key`. Fails unless the values still increase with their keys.
fn check_increasing(all: &mut Increasing, key: u64, value: u64) -> Verdict {
    all.insert(key, value);
    let before = all.range(..key).next_back();
    let after = all.range(key + 1..).next();
    if before.is_some_and(|(_, of)| *of >= value) || after.is_some_and(|(_, of)| *of <= value) {
        return Err(format!(
            "at {key} is position {value} of the topic, and beside it (position, position in the topic) {before:?} \
             and {after:?}"
        ));
    }
    Ok(())
}

impl Invariant for GroupOrder {
    fn description(&self) -> &'static str {
        "a group of a FIFO topic keeps its order"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Topic(TopicEvent::PublishAcknowledged {
                number,
                group: Some(group),
                position,
                ..
            }) => {
                let published = self.published.entry(*group).or_default();
                check_increasing(published, *number, *position)
                    .map_err(|what| format!("group {group}, by number: {what}"))
            }
            Event::Topic(TopicEvent::Arrived { queue, arrivals }) => {
                arrivals.iter().try_for_each(|arrival| {
                    let group = arrival.group;
                    group.map_or(Ok(()), |group| self.arrived(queue, group, *arrival))
                })
            }
            _ => Ok(()),
        }
    }
}
