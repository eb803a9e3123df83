//! One partition of a FIFO queue. Each message group is delivered in order, with one batch in flight at a time.
//!
//! - A group is *blocked*, and cannot be claimed from, while a message sent before its first waiting message is in
//!   flight. Unblocked groups are served round-robin (`groups.rs`). A receive drains one group, up to its first
//!   in-flight message, before moving to the next. A message whose claim ends without a delete is requeued at its
//!   position in its group.
//! - A claim is identified by position and receive count (the receipt's `generation`). Only a message's current claim
//!   can delete or change it. Otherwise two consumers could work on one group.
//! - A message that was ever claimed is in `claims` or in `requeued`, until it is removed.
//! - The delay is set per queue and counts from each message's send time (`delay.rs`), so it preserves order.
//!
//! Payloads are in the log. Called by the partition, which also puts the dead letters into outboxes.

mod attempts;
pub(crate) mod dedup;
mod delay;
mod fences;
mod groups;
mod hidden;
mod removal;
mod resolve;
mod rows;
mod send;
mod size;
#[cfg(test)]
mod tests;
mod waiting;

use std::collections::BTreeSet;

use levada_types::{Timestamp, limits};

use self::attempts::Attempts;
use self::dedup::Deduplication;
use self::delay::Delay;
use self::fences::Fences;
use self::groups::{GroupNumber, Groups};
use self::resolve::ClaimRetries;
use crate::command_context::{
    CLAIM_MS_MAX, Claim, CommandContext, DEAD_LETTERS_PER_RECEIVE_MAX, DeadLetter, ReceiveResult,
    exceeds_claim_limit,
};
use crate::log::Log;
use crate::proto::{
    DeleteResult, Hold, NewVisibility, QueueConfig, ReceiptRef, Receive, Record, VisibilityResult,
};
use crate::snapshot::TrackedMap;
use crate::transfer::hash_group;
use crate::view::{Counts, MessageView};

/// The claim on an in-flight message.
#[derive(Clone, Debug)]
struct ClaimState {
    group: GroupNumber,
    /// The message's receive count, including this receive. The claim's receipt handle carries it as `generation`.
    receive_count: u32,
    first_received_at: Timestamp,
    /// When the claim was created, or last renewed by a retried receive attempt.
    received_at: Timestamp,
    visible_at: Timestamp,
    /// The receive attempt that created the claim, as long as it can be retried.
    attempt: Option<attempts::AttemptKey>,
    /// Whether a client has set the visibility timeout explicitly. Automatic renewals then do not override it.
    has_explicit_timeout: bool,
    retries: ClaimRetries,
}

/// The receive history of a message that became visible again because its claim ended without a delete.
#[derive(Clone, Copy, Debug)]
struct RequeuedMessage {
    receive_count: u32,
    first_received_at: Timestamp,
    retries: ClaimRetries,
}

/// How many messages of a group were claimable before a claim ended. Determines how many receivers to wake.
#[derive(Clone, Copy, Debug)]
struct ClaimableBefore {
    count: u32,
    /// Whether the queue was at its in-flight limit.
    is_at_in_flight_limit: bool,
}

/// The index of a FIFO queue. Payloads are in the log.
#[derive(Debug, Default)]
pub(crate) struct FifoQueue {
    groups: Groups,
    delay: Delay,
    deduplication: Deduplication,
    fences: Fences,
    attempts: Attempts,
    claims: TrackedMap<u64, ClaimState>,
    /// (end of the claim, position) of each message in flight.
    timers: BTreeSet<(Timestamp, u64)>,
    requeued: TrackedMap<u64, RequeuedMessage>,
}

impl FifoQueue {
    /// Adds a message from another queue or a topic, with the current time as its send time. It was already
    /// deduplicated where it was sent or published.
    pub(crate) fn deliver(&mut self, context: &mut CommandContext<'_>, mut record: Record) {
        record.sent_at = context.at.as_millis();
        self.append(context, record);
    }

    fn append(&mut self, context: &mut CommandContext<'_>, record: Record) -> u64 {
        let position = context.log.next_position();
        let unblocked = self.groups.push(&record.group, position);
        self.delay
            .push(position, context.at, context.config.delay_ms);
        self.groups.set_delayed_from(self.delay.delayed_from());
        if unblocked && position < self.delay.delayed_from() {
            context.wake(1);
        }
        context.log.append(record, context.at, context.effects)
    }

    /// Claims up to `messages_max` messages (at most 10). Messages at their receive limit become dead letters instead.
    pub(crate) fn receive(
        &mut self,
        context: &mut CommandContext<'_>,
        receive: &Receive,
    ) -> ReceiveResult {
        self.attempts.evict_expired(context.at);
        let default_ms = context.config.visibility_timeout_ms;
        let visibility_ms = receive.visibility_timeout_ms.unwrap_or(default_ms);
        let visible_at = context.at.plus_millis(visibility_ms.min(CLAIM_MS_MAX));
        let attempt: Option<attempts::AttemptKey> = receive.attempt[..].try_into().ok();
        let received = match attempt.and_then(|key| self.retry_attempt(context, visible_at, &key)) {
            Some(claimed) => ReceiveResult {
                claimed,
                ..ReceiveResult::default()
            },
            None => self.claim(context, receive, visible_at, attempt),
        };
        if visible_at <= context.at {
            // With a timeout of 0, the messages become visible again, but not to this same receive.
            for claim in received.claimed.iter().filter(|c| c.hold.is_none()) {
                self.requeue_message(context, claim.position);
            }
        }
        received
    }

    fn claim(
        &mut self,
        context: &mut CommandContext<'_>,
        receive: &Receive,
        visible_at: Timestamp,
        attempt: Option<attempts::AttemptKey>,
    ) -> ReceiveResult {
        let capacity = context
            .config
            .in_flight_max
            .saturating_sub(self.claims.len() as u64);
        // `max` is at most 10, so the cast cannot truncate.
        let max = u64::from(receive.messages_max.min(limits::RECEIVE_MESSAGES_MAX)).min(capacity)
            as usize;
        let mut received = ReceiveResult::default();
        while received.claimed.len() < max
            && received.dead.len() < DEAD_LETTERS_PER_RECEIVE_MAX
            && let Some(group) = self.next_group(receive)
        {
            self.claim_from_group(context, group, (max, visible_at, attempt), &mut received);
        }
        if let Some(key) = attempt
            && !received.claimed.is_empty()
        {
            let positions = received
                .claimed
                .iter()
                .map(|claim| claim.position)
                .collect();
            self.attempts.insert(context.at, key, positions);
        }
        if received.dead.len() >= DEAD_LETTERS_PER_RECEIVE_MAX && self.has_claimable() {
            context.wake(1); // the receive stopped at its dead-letter limit, and messages remain
        }
        received
    }

    /// Claims as many messages as possible from one group.
    fn claim_from_group(
        &mut self,
        context: &CommandContext<'_>,
        group: GroupNumber,
        (max, visible_at, attempt): (usize, Timestamp, Option<attempts::AttemptKey>),
        received: &mut ReceiveResult,
    ) {
        let end = self
            .groups
            .claimable_end(group)
            .min(self.delay.delayed_from());
        while received.claimed.len() < max
            && received.dead.len() < DEAD_LETTERS_PER_RECEIVE_MAX
            && let Some(position) = self
                .groups
                .first_waiting_of(group)
                .filter(|first| *first < end)
        {
            self.delay.remove_waiting(position);
            let before = self.requeued.remove(&position);
            let received_before = before.map_or(0, |r| r.receive_count);
            if context
                .receive_count_max()
                .is_some_and(|max| received_before >= max)
            {
                let partition_hash = hash_group(self.groups.name(group));
                let dead = DeadLetter {
                    position,
                    receive_count: received_before,
                    first_received_at: before.map_or(context.at, |r| r.first_received_at),
                    partition_hash,
                };
                received.dead.push(dead);
                if !self.groups.remove_first(group) {
                    return;
                }
                continue;
            }
            let receive_count = received_before.saturating_add(1);
            let hold = context.hold_for_claim(receive_count, visible_at);
            let visible_at = Hold::claim_end(hold, visible_at);
            let counted = before.filter(|r| r.receive_count > 0);
            let claim = ClaimState {
                group,
                receive_count,
                first_received_at: counted.map_or(context.at, |r| r.first_received_at),
                retries: before.map(|r| r.retries).unwrap_or_default(),
                received_at: context.at,
                visible_at,
                attempt,
                has_explicit_timeout: false,
            };
            self.groups.claim_first(group);
            received.claimed.push(new_claim(position, &claim, hold));
            self.timers.insert((visible_at, position));
            self.claims.insert(position, claim);
        }
    }

    /// Handles a retried receive attempt: renews its claims for another full visibility timeout.
    fn retry_attempt(
        &mut self,
        context: &CommandContext<'_>,
        visible_at: Timestamp,
        key: &attempts::AttemptKey,
    ) -> Option<Vec<Claim>> {
        let positions = self.attempts.positions(key)?;
        let mut claims = Vec::with_capacity(positions.len());
        for position in positions {
            let Some(claim) = self.claims.get_mut(&position) else {
                continue;
            };
            let hold = context.hold_for_claim(claim.receive_count, visible_at);
            let visible_at = Hold::claim_end(hold, visible_at);
            if context.format.has_claim_releases() {
                claim.retries.add(claim.receive_count);
            }
            self.timers.remove(&(claim.visible_at, position));
            self.timers.insert((visible_at, position));
            claim.visible_at = visible_at;
            claim.received_at = context.at;
            claims.push(new_claim(position, claim, hold));
        }
        Some(claims)
    }

    /// Deletes a message, if the receipt belongs to its current claim.
    pub(crate) fn delete(
        &mut self,
        context: &mut CommandContext<'_>,
        receipt: &ReceiptRef,
    ) -> DeleteResult {
        match self.claims.get(&receipt.position) {
            Some(claim) if claim.receive_count == receipt.generation => {
                self.remove_claimed(context, receipt.position);
                context.mark_dead(receipt.position);
                DeleteResult::Deleted
            }
            Some(_) => DeleteResult::Expired,
            None if self.requeued.contains_key(&receipt.position) => DeleteResult::Expired,
            None => DeleteResult::Deleted,
        }
    }

    /// Changes a claim's visibility timeout. A timeout of 0 ends the claim.
    pub(crate) fn change_visibility(
        &mut self,
        context: &mut CommandContext<'_>,
        change: &NewVisibility,
    ) -> VisibilityResult {
        let receipt = change.receipt.unwrap_or_default();
        let position = receipt.position;
        let Some(claim) = self.claims.get_mut(&position) else {
            return match self.requeued.contains_key(&position) {
                true => VisibilityResult::NotInFlight,
                false => VisibilityResult::NotFound,
            };
        };
        if claim.receive_count != receipt.generation {
            return VisibilityResult::NotInFlight;
        }
        if change.is_renewal && claim.has_explicit_timeout {
            return VisibilityResult::Changed;
        }
        if exceeds_claim_limit(context.at, claim.received_at, change.visibility_timeout_ms) {
            return VisibilityResult::TooLong;
        }
        if change.visibility_timeout_ms == 0 {
            self.requeue_message(context, position);
            return VisibilityResult::Changed;
        }
        let visible_at = context.at.plus_millis(change.visibility_timeout_ms);
        self.timers.remove(&(claim.visible_at, position));
        self.timers.insert((visible_at, position));
        claim.visible_at = visible_at;
        claim.has_explicit_timeout = !change.is_renewal && context.format.has_claim_renewals();
        if let Some(key) = claim.attempt.take() {
            self.attempts.invalidate(&key, position);
        }
        VisibilityResult::Changed
    }

    /// Ends the claim on `position` without a delete, which makes the message visible again.
    fn requeue_message(&mut self, context: &mut CommandContext<'_>, position: u64) {
        if let Some(claim) = self.claims.get(&position) {
            let after = context.requeue_position(claim.receive_count);
            self.requeue_after(context, position, after);
        }
    }

    /// Requeues an in-flight message in its group. If that unblocks the group, it is served after position `after`.
    fn requeue_after(&mut self, context: &mut CommandContext<'_>, position: u64, after: u64) {
        let before = self.claimable_before(context, position);
        let Some(claim) = self.end_claim(position) else {
            return;
        };
        let requeued = RequeuedMessage {
            receive_count: claim.receive_count,
            first_received_at: claim.first_received_at,
            retries: claim.retries,
        };
        self.requeued.insert(position, requeued);
        self.groups.requeue_message(claim.group, position, after);
        self.delay.add_waiting(position);
        self.wake_after_claim_end(context, Some(claim.group), before);
    }

    /// Removes the in-flight message at `position`, which may unblock its message group.
    fn remove_claimed(&mut self, context: &mut CommandContext<'_>, position: u64) {
        let before = self.claimable_before(context, position);
        let Some(claim) = self.end_claim(position) else {
            return;
        };
        let after = context.requeue_position(0);
        let group_exists = self.groups.end_claim(claim.group, position, after);
        self.wake_after_claim_end(context, group_exists.then_some(claim.group), before);
    }

    /// Captures the claimable count of the message's group, and whether the in-flight limit is reached.
    fn claimable_before(&self, context: &CommandContext<'_>, position: u64) -> ClaimableBefore {
        let end = self.delay.delayed_from();
        let claim = self.claims.get(&position);
        ClaimableBefore {
            count: claim.map_or(0, |claim| self.groups.claimable_count(claim.group, end)),
            is_at_in_flight_limit: self.claims.len() as u64 >= context.config.in_flight_max,
        }
    }

    /// Wakes receivers after a claim has ended. `group` is the message's group, if it still exists. Even if that group
    /// gained no claimable messages, the in-flight limit may have been blocking another group.
    fn wake_after_claim_end(
        &self,
        context: &mut CommandContext<'_>,
        group: Option<GroupNumber>,
        before: ClaimableBefore,
    ) {
        let end = self.delay.delayed_from();
        let count = group.map_or(0, |group| self.groups.claimable_count(group, end));
        let other = u32::from(before.is_at_in_flight_limit && self.has_claimable());
        context.wake(count.saturating_sub(before.count).max(other));
    }

    fn end_claim(&mut self, position: u64) -> Option<ClaimState> {
        let claim = self.claims.remove(&position)?;
        self.timers.remove(&(claim.visible_at, position));
        if let Some(key) = &claim.attempt {
            self.attempts.invalidate(key, position);
        }
        Some(claim)
    }

    /// Ends the claims and delays due by `context.at`, and expires old messages, deduplication IDs and attempts.
    pub(crate) fn advance_time(&mut self, context: &mut CommandContext<'_>) {
        self.deduplication.evict_expired(context.at);
        self.attempts.evict_expired(context.at);
        // Expire messages before ending claims, so that an expired message is not requeued.
        if let Some(through) = context
            .log
            .expired_through(context.at, context.config.retention_ms)
        {
            self.expire_through(context, through);
        }
        while let Some((visible_at, position)) = self.timers.first().copied()
            && visible_at <= context.at
        {
            self.requeue_message(context, position);
        }
        let visible = self.delay.refresh(context.at, context.config.delay_ms);
        self.groups.set_delayed_from(self.delay.delayed_from());
        if !visible.is_empty() {
            context.wake(self.groups.claimable_count_in(visible));
        }
    }

    /// Removes every message up to position `through`, whether it is waiting, delayed, requeued or in flight.
    fn expire_through(&mut self, context: &mut CommandContext<'_>, through: u64) {
        let straddling = context
            .log
            .expire_through(through, context.effects)
            .unwrap_or(u64::MAX);
        let end = through.saturating_add(1);
        let mut removed = Vec::new();
        self.groups
            .remove_below(end, |position| removed.push(position));
        for position in &removed {
            self.delay.remove_waiting(*position);
            self.requeued.remove(position);
        }
        let in_flight: Vec<u64> = self
            .claims
            .range(..end)
            .map(|(position, _)| *position)
            .collect();
        let expired = (removed.len() + in_flight.len()) as u64;
        context.effects.add_expired(context.queue, expired);
        for position in &in_flight {
            self.remove_claimed(context, *position);
        }
        for position in removed
            .into_iter()
            .chain(in_flight)
            .filter(|position| *position >= straddling)
        {
            context.mark_dead(position);
        }
    }

    /// Removes the messages of a block that the log has discarded.
    pub(crate) fn discard(
        &mut self,
        context: &mut CommandContext<'_>,
        positions: &std::ops::Range<u64>,
    ) {
        for position in self.groups.remove_range(positions) {
            self.delay.remove_waiting(position);
            self.requeued.remove(&position);
        }
        for position in positions.clone() {
            self.remove_claimed(context, position);
        }
    }

    /// Removes every message and all deduplication ids, as AWS does.
    pub(crate) fn purge(&mut self, context: &mut CommandContext<'_>) {
        self.deduplication = Deduplication::default();
        self.groups = Groups::default();
        self.delay = Delay::default();
        self.attempts.clear();
        self.claims.all_mut().clear();
        self.timers.clear();
        self.requeued.all_mut().clear();
        context.log.purge(context.effects);
    }

    /// The next time at which `advance_time` has work to do.
    pub(crate) fn next_due(&self, config: &QueueConfig, log: &Log) -> Option<Timestamp> {
        let claims = self.timers.first().map(|(visible_at, _)| *visible_at);
        let delays = self.delay.next_due(config.delay_ms);
        let expiry = log.next_expiry(config.retention_ms);
        // Schedule a timer for the newest deduplication ID's expiry, not the oldest's. Each send evicts expired IDs
        // anyway, so the timer only has to free the table of an idle queue.
        let idle = self.deduplication.last_expiry();
        [claims, delays, expiry, idle].into_iter().flatten().min()
    }

    /// The message counts. As in AWS, messages that wait behind an in-flight message of their group count as ready.
    pub(crate) fn counts(&self) -> Counts {
        let delayed = self.delay.delayed();
        let ready = self.groups.waiting() - delayed;
        Counts {
            ready,
            in_flight: self.claims.len() as u64,
            delayed,
        }
    }

    /// Whether a receive would find a message, ignoring the in-flight limit.
    pub(crate) fn has_claimable(&self) -> bool {
        self.groups.has_next()
    }

    /// Whether a message is waiting or in flight.
    pub(crate) fn contains(&self, group: &str, position: u64) -> bool {
        self.claims.contains_key(&position) || self.groups.is_waiting(group, position)
    }

    /// The log position of the oldest ready message.
    pub(crate) fn oldest_ready(&self) -> Option<u64> {
        self.groups
            .first_waiting()
            .filter(|first| *first < self.delay.delayed_from())
    }

    /// The positions of up to `max` ready messages, in the order in which a move task should `take` them.
    pub(crate) fn peek_ready(&self, max: usize) -> Vec<u64> {
        self.groups.claimable_below(self.delay.delayed_from(), max)
    }

    /// Up to `max` ready messages starting at `from`, in position order, even if they wait behind an in-flight one.
    pub(crate) fn waiting(&self, from: u64, max: usize) -> Vec<MessageView> {
        let range = from..self.delay.delayed_from();
        let found = self.groups.waiting_in(range, max).into_iter();
        let waiting = found.map(|position| {
            let before = self.requeued.get(&position);
            MessageView {
                position,
                receive_count: before.map_or(0, |r| r.receive_count),
                first_received_at: before.map_or(Timestamp::ZERO, |r| r.first_received_at),
                ..MessageView::default()
            }
        });
        waiting.collect()
    }

    /// Removes a message that is moving to another queue from the index, but not from the log. Returns `false` unless
    /// it is in flight with a receive count of `generation`, or is ready and `generation` is 0. Only the first message
    /// of an unblocked group counts as ready, so a move task preserves the order within a group.
    pub(crate) fn take(
        &mut self,
        context: &mut CommandContext<'_>,
        position: u64,
        generation: u32,
    ) -> bool {
        if generation != 0 {
            let claim = self.claims.get(&position);
            let is_held = claim.is_some_and(|claim| claim.receive_count == generation);
            if is_held {
                self.remove_claimed(context, position);
            }
            return is_held;
        }
        let group = self
            .groups
            .unblocked_group_at(position)
            .filter(|_| position < self.delay.delayed_from());
        let Some(group) = group else { return false };
        self.delay.remove_waiting(position);
        self.requeued.remove(&position);
        self.groups.remove_first(group);
        true
    }
}

fn new_claim(position: u64, claim: &ClaimState, hold: Option<Hold>) -> Claim {
    let ClaimState {
        receive_count,
        first_received_at,
        ..
    } = *claim;
    Claim {
        position,
        receive_count,
        first_received_at,
        hold,
    }
}
