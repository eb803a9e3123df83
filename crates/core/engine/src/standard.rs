//! One partition of a standard queue: tracks which messages are ready, claimed or delayed.
//!
//! The backlog is stored as ranges of positions, regardless of its length. A message has its own entry only while it is
//! claimed, or after its claim ended without a delete. Every position in `tenants`, `claims` or `delayed` is live in
//! the log, and is in exactly one of them. Any other position is deleted, expired, or pinned by an outbox.
//!
//! A receipt handle deletes its message even if the claim has ended, so a message is never received after its delete
//! was acknowledged. A handle also changes the visibility of the message's current claim, even if a later receive
//! created that claim. This matches the recorded behavior of AWS.

mod delayed;
#[cfg(test)]
mod harness;
mod hidden;
#[cfg(test)]
mod invariants;
mod ready;
mod requeued;
mod resolve;
mod rows;
mod send_times;
mod tenants;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use levada_types::{Timestamp, limits};

use crate::command_context::{
    CLAIM_MS_MAX, CONSERVING_CLAIMS_MAX, Claim, CommandContext, DEAD_LETTERS_PER_RECEIVE_MAX,
    DeadLetter, ReceiveResult, exceeds_claim_limit,
};
use crate::log::{Log, epoch_second};
use crate::proto::{
    DeleteResult, Hold, NewMessage, NewVisibility, QueueConfig, ReceiptRef, Receive, Record, Sent,
    VisibilityResult,
};
use crate::size::{Measure, StateSize};
use crate::snapshot::TrackedMap;
use crate::transfer::hash_u64;
use crate::view::{Counts, MessageView};
use delayed::DelayedMessages;
use requeued::RequeuedMessages;
use send_times::OriginalSendTimes;

pub(crate) use ready::PositionRanges;
use ready::{PickedMessage, ReceiveHistory};
use tenants::{TenantId, TenantQueues};

/// Maximum delivery delay of a message, in milliseconds.
const DELAY_MS_MAX: u64 = limits::DELAY_SECS_MAX as u64 * 1_000;

/// The claim on an in-flight message, which expires at `visible_at`.
#[derive(Clone, Copy, Debug)]
struct ClaimState {
    visible_at: Timestamp,
    received_at: Timestamp,
    history: ReceiveHistory,
    tenant: TenantId,
    /// Whether a client has set the visibility timeout explicitly. Automatic renewals then do not override it.
    has_explicit_timeout: bool,
}

/// The index of a standard queue. Payloads are in the log.
#[derive(Default)]
pub(crate) struct StandardQueue {
    /// The ready messages, by tenant (the message group, for fair queuing).
    tenants: TenantQueues,
    claims: TrackedMap<u64, ClaimState>,
    /// (visibility deadline, position) of each in-flight message, earliest first.
    timers: BTreeSet<(Timestamp, u64)>,
    delayed: DelayedMessages,
    /// The original send times of dead letters, which determine their expiry.
    send_times: OriginalSendTimes,
}

impl StandardQueue {
    /// Adds one message.
    pub(crate) fn send(&mut self, context: &mut CommandContext<'_>, message: NewMessage) -> Sent {
        let delay_ms = message
            .delay_ms
            .unwrap_or(context.config.delay_ms)
            .min(DELAY_MS_MAX);
        let record = Record {
            sent_at: context.at.as_millis(),
            message_id: message.message_id.clone(),
            group: message.group,
            payload: message.payload,
            trace: message.trace,
            ..Record::default()
        };
        let position = context.log.next_position();
        if delay_ms > 0 {
            let tenant = self.tenants.tenant_of(&record.group);
            self.delayed
                .push(context.at.plus_millis(delay_ms), position, tenant);
            self.tenants.add_delayed(tenant, 1);
        } else {
            self.tenants.add_message(&record.group, position);
            context.wake(1);
        }
        context.log.append(record, context.at, context.effects);
        Sent {
            position,
            duplicate: false,
            message_id: message.message_id,
        }
    }

    /// Adds a message from another queue. A dead letter retains its send time, so its retention period continues. A
    /// moved message counts as new.
    pub(crate) fn deliver(&mut self, context: &mut CommandContext<'_>, mut record: Record) {
        let dead_letter = record.dead_letter_source != 0;
        if !dead_letter {
            record.sent_at = context.at.as_millis();
        }
        let sent_at = Timestamp::from_millis(record.sent_at);
        let position = context.log.next_position();
        let tenant = self.tenants.add_message(&record.group, position);
        context.log.append(record, context.at, context.effects);
        if epoch_second(sent_at) < epoch_second(context.at) {
            self.send_times.trim(context.log.live_lower_bound());
            self.send_times
                .push(epoch_second(sent_at), position, tenant);
        }
        context.wake(1);
    }

    /// Claims up to `messages_max` messages (at most 10). Messages at their receive limit become dead letters instead.
    pub(crate) fn receive(
        &mut self,
        context: &mut CommandContext<'_>,
        receive: &Receive,
    ) -> ReceiveResult {
        let mut received = ReceiveResult::default();
        let timeout_ms = receive
            .visibility_timeout_ms
            .unwrap_or(context.config.visibility_timeout_ms);
        let visible_at = context.at.plus_millis(timeout_ms.min(CLAIM_MS_MAX));
        let requested = receive.messages_max.min(limits::RECEIVE_MESSAGES_MAX) as usize;
        let count_max = context.receive_count_max();
        let mut zero_timeout = Vec::new();
        while received.claimed.len() < requested {
            if (self.claims.len() + zero_timeout.len()) as u64 >= context.config.in_flight_max {
                received.over_limit = received.claimed.is_empty();
                break;
            }
            if received.dead.len() >= DEAD_LETTERS_PER_RECEIVE_MAX {
                // The receive stops at its dead-letter limit, so wake another receiver for the remaining messages.
                context.wake(u32::from(self.has_claimable()));
                break;
            }
            let Some(PickedMessage {
                position,
                tenant,
                history,
            }) = self.pick(receive)
            else {
                break;
            };
            if count_max.is_some_and(|max| history.receive_count >= max) {
                let partition_hash = hash_u64(position);
                let receive_count = history.receive_count;
                received.dead.push(DeadLetter {
                    position,
                    receive_count,
                    first_received_at: history.first_received_at,
                    partition_hash,
                });
                self.tenants.remove_in_flight(tenant);
                continue;
            }
            let history = history.after_receive(context.at);
            let hold = context.hold_for_claim(history.receive_count, visible_at);
            let visible_at = Hold::claim_end(hold, visible_at);
            received.claimed.push(Claim {
                hold,
                position,
                receive_count: history.receive_count,
                first_received_at: history.first_received_at,
            });
            let claim = ClaimState {
                visible_at,
                received_at: context.at,
                history,
                tenant,
                has_explicit_timeout: false,
            };
            if visible_at > context.at {
                self.claims.insert(position, claim);
                self.timers.insert((visible_at, position));
            } else {
                // With a timeout of 0, the message becomes visible again, but not to this same receive.
                zero_timeout.push((position, claim));
            }
        }
        for (position, claim) in &zero_timeout {
            let after = context.requeue_position(claim.history.receive_count);
            self.tenants
                .requeue_message(claim.tenant, *position, claim.history, after);
        }
        // A receive claims at most 10 messages, so the cast cannot truncate.
        context.wake(zero_timeout.len() as u32);
        received
    }

    fn pick(&mut self, receive: &Receive) -> Option<PickedMessage> {
        if receive.conserves_memory {
            let requeued = self.tenants.pick_requeued();
            if requeued.is_some() || self.claims.len() >= CONSERVING_CLAIMS_MAX {
                return requeued;
            }
        }
        self.tenants.pick()
    }

    /// Deletes the message if it was ever received. Succeeds without effect if it was not, or is already deleted.
    pub(crate) fn delete(
        &mut self,
        context: &mut CommandContext<'_>,
        receipt: &ReceiptRef,
    ) -> DeleteResult {
        let position = receipt.position;
        if self.end_claim(context, position) || self.tenants.remove_requeued(position) {
            context.mark_dead(position);
        }
        DeleteResult::Deleted
    }

    /// Changes a claim's visibility timeout. A timeout of 0 ends the claim.
    pub(crate) fn change_visibility(
        &mut self,
        context: &mut CommandContext<'_>,
        change: &NewVisibility,
    ) -> VisibilityResult {
        let Some(receipt) = &change.receipt else {
            return VisibilityResult::NotFound;
        };
        let position = receipt.position;
        let Some(claim) = self.claims.get_mut(&position) else {
            // Only ready messages are checked: a delayed message was never received, so it has no receipt.
            let is_ready = self.tenants.contains_ready(position);
            return if is_ready {
                VisibilityResult::NotInFlight
            } else {
                VisibilityResult::NotFound
            };
        };
        if change.is_renewal && claim.history.receive_count != receipt.generation {
            return VisibilityResult::NotInFlight;
        }
        if change.is_renewal && claim.has_explicit_timeout {
            return VisibilityResult::Changed;
        }
        if exceeds_claim_limit(context.at, claim.received_at, change.visibility_timeout_ms) {
            return VisibilityResult::TooLong;
        }
        let visible_at = context.at.plus_millis(change.visibility_timeout_ms);
        self.timers.remove(&(claim.visible_at, position));
        if visible_at > context.at {
            claim.visible_at = visible_at;
            claim.has_explicit_timeout = !change.is_renewal && context.format.has_claim_renewals();
            self.timers.insert((visible_at, position));
        } else {
            let (tenant, history) = (claim.tenant, claim.history);
            self.claims.remove(&position);
            self.tenants.requeue_message(
                tenant,
                position,
                history,
                context.requeue_position(history.receive_count),
            );
            context.wake(1);
        }
        VisibilityResult::Changed
    }

    /// Ends the claims and delays that are due by `context.at`, and expires old messages.
    pub(crate) fn advance_time(&mut self, context: &mut CommandContext<'_>) {
        let mut woken = 0;
        while let Some((visible_at, position)) = self.timers.first().copied()
            && visible_at <= context.at
        {
            self.timers.pop_first();
            if let Some(claim) = self.claims.remove(&position) {
                let after = context.requeue_position(claim.history.receive_count);
                self.tenants
                    .requeue_message(claim.tenant, position, claim.history, after);
                woken += 1;
            }
        }
        while let Some(range) = self.delayed.pop_due(context.at) {
            self.tenants.end_delay(range.tenant, range.first, range.end);
            woken += range.end - range.first;
        }
        self.expire(context);
        context.wake(u32::try_from(woken).unwrap_or(u32::MAX));
    }

    fn expire(&mut self, context: &mut CommandContext<'_>) {
        let retention_ms = context.config.retention_ms;
        let total = |counts: Counts| counts.ready + counts.in_flight + counts.delayed;
        let before = total(self.counts());
        if let Some(through) = context.log.expired_through(context.at, retention_ms) {
            let from = context.log.expire_through(through, context.effects);
            self.remove_through(context, through, from);
        }
        while let Some(range) = self.send_times.pop_expired(context.at, retention_ms) {
            for position in range.first..range.end {
                self.remove_message(context, position, range.tenant);
            }
        }
        self.send_times.trim(context.log.live_lower_bound());
        let expired = before.saturating_sub(total(self.counts()));
        context.effects.add_expired(context.queue, expired);
    }

    /// Removes every message up to position `through` from the index. `from` is the start of a partly expired block, if
    /// any. The log cannot expire part of a block, so this function marks the block's expired records dead.
    fn remove_through(
        &mut self,
        context: &mut CommandContext<'_>,
        through: u64,
        from: Option<u64>,
    ) {
        let mut removed = self.tenants.remove_through(through);
        let claimed: Vec<u64> = self.claims.range(..=through).map(|(p, _)| *p).collect();
        for position in claimed {
            if self.end_claim(context, position) {
                removed.push((position, position + 1));
            }
        }
        for range in self.delayed.remove_through(through) {
            self.tenants
                .remove_delayed(range.tenant, range.end - range.first);
            removed.push((range.first, range.end));
        }
        let Some(from) = from else { return };
        for (first, end) in removed {
            for position in first.max(from)..end {
                context.mark_dead(position);
            }
        }
    }

    /// Removes one message, if the queue has it.
    fn remove_message(
        &mut self,
        context: &mut CommandContext<'_>,
        position: u64,
        tenant: TenantId,
    ) {
        if self.end_claim(context, position) || self.tenants.remove(tenant, position) {
            context.mark_dead(position);
        }
    }

    /// Removes the messages of a block that the log has discarded.
    pub(crate) fn discard(
        &mut self,
        context: &mut CommandContext<'_>,
        positions: &std::ops::Range<u64>,
    ) {
        for (due, range) in std::mem::take(&mut self.delayed).iter() {
            if range.first < positions.end && positions.start < range.end {
                self.tenants.end_delay(range.tenant, range.first, range.end);
            } else {
                self.delayed.insert(due, range);
            }
        }
        for position in positions.clone() {
            if !self.end_claim(context, position) {
                self.tenants.remove_from_any_tenant(position);
            }
        }
    }

    /// Removes every message.
    pub(crate) fn purge(&mut self, context: &mut CommandContext<'_>) {
        context.log.purge(context.effects);
        *self = Self {
            tenants: self.tenants.new_after_purge(),
            ..Self::default()
        };
    }

    /// The next time at which `advance_time` has work to do.
    pub(crate) fn next_due(&self, config: &QueueConfig, log: &Log) -> Option<Timestamp> {
        let claim = self.timers.first().map(|(at, _)| *at);
        let retention_ms = config.retention_ms;
        let expiry = [
            log.next_expiry(retention_ms),
            self.send_times.next_expiry(retention_ms),
        ];
        [claim, self.delayed.next_due()]
            .into_iter()
            .chain(expiry)
            .flatten()
            .min()
    }

    pub(crate) fn counts(&self) -> Counts {
        Counts {
            ready: self.tenants.ready(),
            in_flight: self.claims.len() as u64,
            delayed: self.delayed.len(),
        }
    }

    /// Whether a receive would find a message, ignoring the in-flight limit.
    pub(crate) fn has_claimable(&self) -> bool {
        self.tenants.ready() > 0
    }

    /// Whether a message is ready or in flight.
    pub(crate) fn contains(&self, group: &str, position: u64) -> bool {
        self.claims.contains_key(&position) || self.tenants.is_ready(group, position)
    }

    /// The log position of the oldest ready message.
    pub(crate) fn oldest_ready(&self) -> Option<u64> {
        self.tenants.lowest()
    }

    /// The sorted positions of up to `max` ready messages, which a move task then removes with `take`.
    pub(crate) fn peek_ready(&self, max: usize) -> Vec<u64> {
        self.tenants.peek(max)
    }

    /// Up to `max` ready messages starting at `from`, in position order.
    pub(crate) fn waiting(&self, from: u64, max: usize) -> Vec<MessageView> {
        let found = self.tenants.ready_from(from, max).into_iter();
        let waiting = found.map(|(position, history)| MessageView {
            position,
            receive_count: history.receive_count,
            first_received_at: history.first_received_at,
            ..MessageView::default()
        });
        waiting.collect()
    }

    /// Removes a message that is moving to another queue from the index, but not from the log. Returns `false` unless
    /// it is in flight with a receive count of `generation`, or is ready and `generation` is 0.
    pub(crate) fn take(
        &mut self,
        context: &mut CommandContext<'_>,
        position: u64,
        generation: u32,
    ) -> bool {
        if generation == 0 {
            return self.tenants.remove_from_any_tenant(position);
        }
        let claim = self.claims.get(&position);
        if claim.is_none_or(|claim| claim.history.receive_count != generation) {
            return false;
        }
        self.end_claim(context, position)
    }

    /// Removes a ready message from the index, but not from the log. Returns `false` if it is not in the group.
    pub(crate) fn remove_ready(&mut self, group: &str, position: u64) -> bool {
        let tenant = self.tenants.find(group);
        tenant.is_some_and(|tenant| self.tenants.remove(tenant, position))
    }

    /// Removes a claim and its message, or returns `false` if there is none. Wakes a waiting receiver if the queue
    /// drops below its in-flight limit.
    fn end_claim(&mut self, context: &mut CommandContext<'_>, position: u64) -> bool {
        let was_full = self.claims.len() as u64 >= context.config.in_flight_max;
        let Some(claim) = self.claims.remove(&position) else {
            return false;
        };
        self.timers.remove(&(claim.visible_at, position));
        self.tenants.remove_in_flight(claim.tenant);
        context.wake(u32::from(was_full && self.has_claimable()));
        true
    }
}

impl Measure for StandardQueue {
    fn size(&self) -> StateSize {
        let Self {
            tenants,
            claims,
            timers,
            delayed,
            send_times,
        } = self;
        tenants.size() + claims.size() + timers.size() + delayed.size() + send_times.size()
    }
}
