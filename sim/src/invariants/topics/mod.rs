//! The invariants of topics, one per file.
//!
//! Delivery from a topic to a queue is exactly once and in order. Each acknowledged message reaches every queue that it
//! was addressed to (`delivered`), once (`once`) and unmodified (`phantoms`), with each group in the topic's order
//! (`group_order`). Its recipients must be consistent with the responses to subscribers (`subscribed` and
//! `unsubscribed`, using `history`). A deduplication ID is published once (`deduplication`).
//!
//! Duplicates are detected by position in the queues' logs, because a consumer may receive one position twice, as in
//! SQS.

mod deduplication;
mod delivered;
mod group_order;
mod history;
mod once;
mod phantoms;
mod subscribed;
mod unsubscribed;

use std::collections::{BTreeMap, BTreeSet};

use super::Invariant;
use crate::topic_event::{Address, TopicEvent};

/// All topic invariants.
pub(super) fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(deduplication::Deduplication::default()),
        Box::new(delivered::Delivered::default()),
        Box::new(group_order::GroupOrder::default()),
        Box::new(once::Once::default()),
        Box::new(phantoms::Phantoms::default()),
        Box::new(subscribed::Subscribed::default()),
        Box::new(unsubscribed::Unsubscribed::default()),
    ]
}

/// The recipients of each message, by message number and by the ID of the attempt.
#[derive(Default)]
struct Addressed {
    to: BTreeMap<u64, BTreeMap<u64, BTreeSet<Address>>>,
    /// The acknowledged ID, by message number.
    acknowledged: BTreeMap<u64, u64>,
}

impl Addressed {
    fn observe(&mut self, event: &TopicEvent) {
        match event {
            TopicEvent::Addressed { number, id, to } => {
                let tries = self.to.entry(*number).or_default();
                tries.insert(*id, to.iter().copied().collect());
            }
            TopicEvent::PublishAcknowledged { number, id, .. } => {
                self.acknowledged.insert(*number, *id);
            }
            _ => {}
        }
    }

    /// The recipients of each acknowledged message.
    fn acknowledged_addresses(&self) -> impl Iterator<Item = (u64, Option<&BTreeSet<Address>>)> {
        let acknowledged = self.acknowledged.iter();
        acknowledged.map(|(number, id)| {
            let tries = self.to.get(number);
            (*number, tries.and_then(|tries| tries.get(id)))
        })
    }
}
