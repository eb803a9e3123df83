//! Order within a FIFO message group: a producer's later sends get higher positions, and a message is delivered only if
//! every earlier one is deleted or precedes it in the same response.

use std::collections::{BTreeMap, BTreeSet};

use super::{Invariant, Verdict};
use crate::event::{Delivery, Event};

/// The acknowledged messages of a group for which no delete has started. Maps a position to the message number and the
/// time of the acknowledgement.
type Waiting = BTreeMap<u64, (u64, u64)>;

#[derive(Default)]
pub(super) struct GroupOrder {
    /// By queue and group. A group is stored in a single partition.
    waiting: BTreeMap<(&'static str, u64), Waiting>,
    /// Positions by message number. Numbers increase in send order, and each group has one producer.
    sent: BTreeMap<(&'static str, u64), BTreeMap<u64, u64>>,
    deleting: BTreeSet<u64>,
}

impl GroupOrder {
    fn acknowledged(
        &mut self,
        (queue, group): (&'static str, u64),
        number: u64,
        position: u64,
        at_ms: u64,
    ) -> Verdict {
        let sent = self.sent.entry((queue, group)).or_default();
        sent.insert(number, position);
        let before = sent.range(..number).next_back();
        let after = sent.range(number + 1..).next();
        if before.is_some_and(|(_, p)| *p >= position) || after.is_some_and(|(_, p)| *p <= position)
        {
            return Err(format!(
                "group {group} of {queue}: message {number} is at {position}, and its neighbours by time of \
                 sending are at {before:?} and {after:?}"
            ));
        }
        if !self.deleting.contains(&number) {
            let waiting = self.waiting.entry((queue, group)).or_default();
            waiting.entry(position).or_insert((number, at_ms));
        }
        Ok(())
    }

    fn received(&self, queue: &'static str, started_ms: u64, deliveries: &[Delivery]) -> Verdict {
        let mut delivered = BTreeSet::new();
        for delivery in deliveries {
            let Some(group) = delivery.group else {
                continue;
            };
            let position = delivery.sequence;
            let earlier = self.waiting.get(&(queue, group)).and_then(|waiting| {
                waiting
                    .range(..position)
                    .find(|(_, (number, at))| *at < started_ms && !delivered.contains(number))
            });
            if let Some(earlier) = earlier {
                return Err(format!(
                    "{delivery:?} of {queue} came before (position, (number, acknowledged at)) {earlier:?}"
                ));
            }
            delivered.insert(delivery.number);
        }
        Ok(())
    }
}

impl Invariant for GroupOrder {
    fn description(&self) -> &'static str {
        "a group of a FIFO queue keeps its order"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::SendAcknowledged {
                queue,
                number,
                group: Some(group),
                position,
                at_ms,
                ..
            } => self.acknowledged((queue, *group), *number, *position, *at_ms),
            Event::DeleteStarted { queue, delivery } => {
                if let Some(group) = delivery.group {
                    self.deleting.insert(delivery.number);
                    if let Some(waiting) = self.waiting.get_mut(&(*queue, group)) {
                        waiting.remove(&delivery.sequence);
                    }
                }
                Ok(())
            }
            Event::Received {
                queue,
                started_ms,
                deliveries,
                ..
            } => self.received(queue, *started_ms, deliveries),
            _ => Ok(()),
        }
    }
}
