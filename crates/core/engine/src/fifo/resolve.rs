//! Confirms the claims of a FIFO queue that reached a consumer, and releases those that did not (ADR 84).
//!
//! A retried receive attempt returns the same claims to another request. Such a claim is released only when every one
//! of those requests has released it.

use levada_types::Timestamp;

use super::FifoQueue;
use crate::command_context::CommandContext;
use crate::proto::{ClaimResolution, Hold, Resolution};

/// Counts the retries of a receive request that share its claim on a message and have not released the claim yet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClaimRetries {
    pub(super) generation: u32,
    pub(super) count: u32,
}

impl ClaimRetries {
    pub(super) fn add(&mut self, generation: u32) {
        let before = if self.generation == generation {
            self.count
        } else {
            0
        };
        *self = Self {
            generation,
            count: before.saturating_add(1),
        };
    }

    /// Records that one receive request released the claim. Returns `false` if no other request shares the claim.
    fn remove(&mut self, generation: u32) -> bool {
        let is_shared = self.generation == generation && self.count > 0;
        self.count -= u32::from(is_shared);
        is_shared
    }
}

impl FifoQueue {
    /// Confirms or releases a claim, unless the message was received again. The caller must `advance_time` afterwards,
    /// because the claim's visibility timeout may now have expired.
    pub(crate) fn resolve(&mut self, context: &mut CommandContext<'_>, change: &ClaimResolution) {
        let Some(receipt) = change.receipt.filter(|receipt| receipt.generation != 0) else {
            return;
        };
        let (position, generation) = (receipt.position, receipt.generation);
        let is_undelivered = change.resolution() != Resolution::Confirm;
        // Leave the claim and its extension unchanged while another request shares it and may also fail to deliver.
        if is_undelivered
            && self
                .retries_mut(position)
                .is_some_and(|r| r.remove(generation))
        {
            return;
        }
        let Some(claim) = self.claims.get_mut(&position) else {
            if let Some(requeued) = self.requeued.get_mut(&position)
                && is_undelivered
                && requeued.receive_count == generation
            {
                undo_receive(&mut requeued.receive_count, &mut requeued.first_received_at);
            }
            return;
        };
        if claim.receive_count != generation {
            return;
        }
        if is_undelivered {
            undo_receive(&mut claim.receive_count, &mut claim.first_received_at);
            if let Some(key) = claim.attempt.take() {
                self.attempts.invalidate(&key, position);
            }
            if change.resolution() == Resolution::Release {
                return self.requeue_after(context, position, 0);
            }
        }
        self.timers.remove(&(claim.visible_at, position));
        claim.visible_at = Hold::end_without_hold(
            change.hold.filter(|_| !claim.has_explicit_timeout),
            claim.visible_at,
        );
        self.timers.insert((claim.visible_at, position));
    }

    pub(super) fn retries_mut(&mut self, position: u64) -> Option<&mut ClaimRetries> {
        match self.claims.get_mut(&position) {
            Some(claim) => Some(&mut claim.retries),
            None => Some(&mut self.requeued.get_mut(&position)?.retries),
        }
    }
}

fn undo_receive(receive_count: &mut u32, first_received_at: &mut Timestamp) {
    *receive_count = receive_count.saturating_sub(1);
    if *receive_count == 0 {
        *first_received_at = Timestamp::ZERO;
    }
}
