//! A transfer between queues is applied once: a message exists either in its queue or in the dead-letter queue.
//!
//! A claimed message cannot move. So while a claim is certain to hold, the message is not delivered again, and after a
//! delete within that time it never is. A claim is certain to hold unless its holder releases it, or an earlier
//! holder's visibility change is still in flight: on a standard queue an old receipt remains valid, as on AWS.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::Receipt;

use super::{Invariant, Verdict};
use crate::event::{Delivery, Event};

#[derive(Default)]
pub(super) struct Transfers {
    /// The last claim on each message.
    claims: BTreeMap<u64, Claim>,
    /// Unacknowledged visibility changes, by message. They may end any later claim on it.
    pending_releases: BTreeMap<u64, BTreeSet<Receipt>>,
    /// When each message was deleted while its claim was certain to hold.
    deleted_at: BTreeMap<u64, u64>,
}

struct Claim {
    delivery: Delivery,
    received_ms: u64,
    until_ms: u64,
    /// The holder has started to delete the message.
    deleted: bool,
    /// A consumer may have released the message, so it could have moved before a delete arrived.
    is_released: bool,
}

impl Invariant for Transfers {
    fn description(&self) -> &'static str {
        "a message has one copy, however often it is transferred"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Received {
                started_ms,
                at_ms,
                visibility_ms,
                deliveries,
                ..
            } => {
                for delivery in deliveries {
                    self.received(*delivery, *started_ms, *at_ms, *visibility_ms)?;
                }
            }
            Event::ReleaseStarted { delivery } => {
                let of_message = self.pending_releases.entry(delivery.number).or_default();
                of_message.insert(delivery.receipt);
                if let Some(claim) = self.claims.get_mut(&delivery.number) {
                    claim.is_released = true;
                }
            }
            Event::ReleaseAcknowledged { delivery } => {
                if let Some(of_message) = self.pending_releases.get_mut(&delivery.number) {
                    of_message.remove(&delivery.receipt);
                }
            }
            Event::DeleteStarted { delivery, .. } => {
                if let Some(claim) = self.claims.get_mut(&delivery.number) {
                    claim.deleted = true;
                }
            }
            Event::DeleteAcknowledged {
                delivery,
                claimed_until_ms,
                at_ms,
                ..
            } if at_ms < claimed_until_ms && self.held_until_deleted(delivery) => {
                self.deleted_at.entry(delivery.number).or_insert(*at_ms);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Transfers {
    /// Whether the delete used the latest claim, and no consumer can have released the message.
    fn held_until_deleted(&self, delivery: &Delivery) -> bool {
        let claim = self.claims.get(&delivery.number);
        claim.is_some_and(|claim| claim.delivery == *delivery && !claim.is_released)
    }

    fn received(
        &mut self,
        delivery: Delivery,
        started_ms: u64,
        at_ms: u64,
        visibility_ms: u64,
    ) -> Verdict {
        if let Some(deleted_at) = self
            .deleted_at
            .get(&delivery.number)
            .filter(|deleted_at| **deleted_at < started_ms)
        {
            return Err(format!(
                "message {} was deleted for good at {deleted_at} ms, and a receive of {started_ms} ms gave {delivery:?}",
                delivery.number
            ));
        }
        let is_released = self
            .pending_releases
            .get(&delivery.number)
            .is_some_and(|of_message| !of_message.is_empty());
        let claim = Claim {
            delivery,
            received_ms: at_ms,
            until_ms: started_ms + visibility_ms,
            deleted: false,
            is_released,
        };
        let Some(before) = self.claims.insert(delivery.number, claim) else {
            return Ok(());
        };
        let is_over = before.deleted || before.is_released;
        if !is_over && before.received_ms < started_ms && at_ms < before.until_ms {
            return Err(format!(
                "{:?} is claimed from {} until {} ms, and at {at_ms} ms {delivery:?} was given out",
                before.delivery, before.received_ms, before.until_ms
            ));
        }
        Ok(())
    }
}
