//! Confirms the claims of a standard queue that reached a consumer, and releases those that did not (ADR 84).

use super::StandardQueue;
use crate::command_context::CommandContext;
use crate::proto::{ClaimResolution, Hold, Resolution};

impl StandardQueue {
    /// Confirms or releases a claim, unless the message was received again. The caller must `advance_time` afterwards,
    /// because the claim's visibility timeout may now have expired.
    pub(crate) fn resolve(&mut self, context: &mut CommandContext<'_>, change: &ClaimResolution) {
        let Some(receipt) = change.receipt.filter(|receipt| receipt.generation != 0) else {
            return;
        };
        let (position, resolution) = (receipt.position, change.resolution());
        let Some(claim) = self.claims.get_mut(&position) else {
            if resolution != Resolution::Confirm {
                self.tenants.undo_last_receive(position, receipt.generation);
            }
            return;
        };
        if claim.history.receive_count != receipt.generation {
            return;
        }
        if resolution != Resolution::Confirm {
            claim.history = claim.history.without_last_receive();
        }
        self.timers.remove(&(claim.visible_at, position));
        if resolution == Resolution::Release {
            self.tenants
                .requeue_message(claim.tenant, position, claim.history, 0);
            self.claims.remove(&position);
            context.wake(1);
        } else {
            claim.visible_at = Hold::end_without_hold(
                change.hold.filter(|_| !claim.has_explicit_timeout),
                claim.visible_at,
            );
            self.timers.insert((claim.visible_at, position));
        }
    }
}
