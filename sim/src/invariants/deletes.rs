//! A deleted message stays deleted: no receive that starts after the delete was acknowledged returns it.

use std::collections::BTreeMap;

use levada_types::{PartitionId, Receipt, ResourceId};

use super::{Invariant, Verdict};
use crate::event::Event;

type MessageLocation = (PartitionId, ResourceId, u64);

#[derive(Default)]
pub(super) struct Deletes {
    /// When each message's delete was first acknowledged.
    deleted: BTreeMap<MessageLocation, u64>,
}

fn location(receipt: &Receipt) -> MessageLocation {
    (receipt.partition, receipt.queue, receipt.position)
}

impl Invariant for Deletes {
    fn description(&self) -> &'static str {
        "a deleted message stays deleted"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::DeleteAcknowledged {
                delivery, at_ms, ..
            } => {
                self.deleted
                    .entry(location(&delivery.receipt))
                    .or_insert(*at_ms);
                Ok(())
            }
            Event::Received {
                deliveries,
                started_ms,
                ..
            } => {
                for delivery in deliveries {
                    let deleted = self.deleted.get(&location(&delivery.receipt));
                    if let Some(at) = deleted.filter(|at| *at < started_ms) {
                        return Err(format!(
                            "{delivery:?} was deleted at {at} ms, and a receive of {started_ms} ms gave it"
                        ));
                    }
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
