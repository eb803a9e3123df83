//! The state of a stream queue in one shard: claims on positions of the shard's log, which also has other readers.
//!
//! As in a standard queue, unreceived records are stored as ranges of positions. A record has its own entry while it is
//! claimed, after its claim has ended, and as a dead letter. Acknowledging removes a record from the queue, but the log
//! retains it until it expires. Expired records also leave the queue.
//!
//! A record becomes a dead letter when its last claim ends, not at the next receive, so dead letters appear even if the
//! queue has no receivers. A dead letter can be *restored*: moved back to the queue. Any receipt handle issued since
//! the last restore acknowledges the record. Only the current claim's handle can change the visibility timeout.

mod rows;

use std::collections::BTreeSet;

use levada_types::limits::{RECEIVE_MESSAGES_MAX, STREAM_QUEUE_IN_FLIGHT_MAX};
use levada_types::{ResourceId, Timestamp};

use crate::command_context::CLAIM_MS_MAX;
use crate::effects::Effects;
use crate::format::Format;
use crate::proto::{
    ClaimResolution, DeleteResult, Hold, NewVisibility, ReceiptRef, Receive, Resolution,
    ShardQueueConfig, VisibilityResult,
};
use crate::size::{Measure, StateSize};
use crate::snapshot::TrackedMap;
use crate::standard::PositionRanges;
use crate::view::Counts;
pub(crate) use rows::SECTION_EXPIRED;
pub(super) use rows::load;

/// Whether a command addresses the queue or its dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// Records that await processing.
    Live,
    /// Records that reached the receive limit.
    Dead,
}

impl Side {
    /// The ID by which receivers address the queue (`queue`) or its dead-letter queue (`queue + 1`).
    pub(crate) fn id(self, queue: u64) -> ResourceId {
        ResourceId(match self {
            Self::Live => queue,
            Self::Dead => queue.saturating_add(1),
        })
    }
}

/// The receive count and first receive time of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ReceiveHistory {
    /// The total number of times that the record was received. Its latest receipt handle carries this number.
    generation: u32,
    /// The total number of receives when the record was last restored from the dead-letter queue. Those receives do not
    /// count toward the receive limit, and their receipts are invalid.
    receives_at_restore: u32,
    first_received_at: Timestamp,
}

impl ReceiveHistory {
    fn after_receive(self, at: Timestamp) -> Self {
        Self {
            generation: self.generation.saturating_add(1),
            first_received_at: if self.generation == 0 {
                at
            } else {
                self.first_received_at
            },
            ..self
        }
    }

    fn receive_count(self) -> u32 {
        self.generation.saturating_sub(self.receives_at_restore)
    }

    /// Whether the receipt was issued since the record was last restored from the dead-letter queue.
    fn accepts_receipt(self, receipt: &ReceiptRef) -> bool {
        self.receives_at_restore < receipt.generation && receipt.generation <= self.generation
    }
}

#[derive(Clone, Copy, Debug)]
struct ClaimState {
    visible_at: Timestamp,
    history: ReceiveHistory,
}

/// The records of the queue or of its dead-letter queue. Each is in one of `unreceived`, `requeued` and `claims`.
#[derive(Default)]
struct QueueRecords {
    /// The positions that were never received. Always empty for dead letters.
    unreceived: PositionRanges,
    requeued: TrackedMap<u64, ReceiveHistory>,
    claims: TrackedMap<u64, ClaimState>,
    /// (visibility deadline, position) of each in-flight record, earliest first.
    timers: BTreeSet<(Timestamp, u64)>,
}

impl QueueRecords {
    fn pop(&mut self) -> Option<(u64, ReceiveHistory)> {
        let requeued = self.requeued.pop_first();
        requeued.or_else(|| Some((self.unreceived.pop_first()?, ReceiveHistory::default())))
    }

    fn history(&self, position: u64) -> Option<ReceiveHistory> {
        let claim = self.claims.get(&position).map(|claim| claim.history);
        claim.or_else(|| self.requeued.get(&position).copied())
    }

    fn contains(&self, position: u64) -> bool {
        self.history(position).is_some() || self.unreceived.contains(position)
    }

    /// Removes an in-flight or requeued record.
    fn remove_received(&mut self, position: u64) {
        if let Some(claim) = self.claims.remove(&position) {
            self.timers.remove(&(claim.visible_at, position));
        }
        self.requeued.remove(&position);
    }

    fn claim(&mut self, position: u64, visible_at: Timestamp, history: ReceiveHistory) {
        let claim = ClaimState {
            visible_at,
            history,
        };
        self.claims.insert(position, claim);
        self.timers.insert((visible_at, position));
    }

    fn ready_count(&self) -> u64 {
        let requeued = self.requeued.len() as u64;
        self.unreceived.len().saturating_add(requeued)
    }

    /// Removes all records up to `through`, and returns their number.
    fn expire_through(&mut self, through: u64) -> u64 {
        let mut removed = Vec::new();
        self.unreceived.remove_through(through, &mut removed);
        let mut count: u64 = removed.iter().map(|(first, end)| end - first).sum();
        let claimed = self.claims.range(..=through).map(|(position, _)| *position);
        let requeued = self
            .requeued
            .range(..=through)
            .map(|(position, _)| *position);
        let received: Vec<u64> = claimed.chain(requeued).collect();
        count += received.len() as u64;
        for position in received {
            self.remove_received(position);
        }
        count
    }
}

/// A claim created by a receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueClaim {
    pub(crate) position: u64,
    pub(crate) generation: u32,
    pub(crate) receive_count: u32,
    pub(crate) first_received_at: Timestamp,
    pub(crate) hold: Option<Hold>,
}

/// The state of a stream queue in one shard.
pub(crate) struct ShardQueue {
    pub(crate) config: ShardQueueConfig,
    live: QueueRecords,
    dead: QueueRecords,
    /// Records that expired before they were acknowledged.
    expired_count: u64,
}

impl ShardQueue {
    /// Creates an empty queue.
    pub(crate) fn new(config: ShardQueueConfig) -> Self {
        Self {
            config,
            live: QueueRecords::default(),
            dead: QueueRecords::default(),
            expired_count: 0,
        }
    }

    fn side(&mut self, side: Side) -> &mut QueueRecords {
        match side {
            Side::Live => &mut self.live,
            Side::Dead => &mut self.dead,
        }
    }

    /// Adds the positions `[first, end)` of the log, but none before the queue's start.
    pub(crate) fn add_records(&mut self, first: u64, end: u64, effects: &mut Effects) {
        let first = first.max(self.config.from);
        if first < end {
            self.live.unreceived.add(first, end);
            let count = u32::try_from(end - first).unwrap_or(u32::MAX);
            effects.add_wake(Side::Live.id(self.config.queue), count);
        }
    }

    /// Removes the records of a block that the log has discarded.
    pub(crate) fn discard(&mut self, positions: std::ops::Range<u64>) {
        for position in positions {
            self.live.unreceived.remove(position);
            self.live.remove_received(position);
            self.dead.remove_received(position);
        }
    }

    /// Applies newer settings. Waiting records that reach a lowered receive limit become dead letters immediately.
    /// Existing dead letters are unaffected.
    pub(crate) fn configure(&mut self, config: ShardQueueConfig, effects: &mut Effects) {
        self.config = config;
        let requeued = self.live.requeued.iter();
        let requeued = requeued.map(|(position, history)| (*position, *history));
        let exhausted = requeued.filter(|(_, history)| self.is_at_receive_limit(*history));
        let exhausted: Vec<_> = exhausted.collect();
        for (position, history) in exhausted {
            self.live.requeued.remove(&position);
            self.requeue_record(Side::Live, position, history, effects);
        }
    }

    fn is_at_receive_limit(&self, history: ReceiveHistory) -> bool {
        let max = self.config.receive_count_max;
        max > 0 && history.receive_count() >= max
    }

    /// Makes a record visible again after its claim has ended, or dead-letters it if it is at the receive limit.
    fn requeue_record(
        &mut self,
        side: Side,
        position: u64,
        history: ReceiveHistory,
        effects: &mut Effects,
    ) {
        let to = if self.is_at_receive_limit(history) {
            Side::Dead
        } else {
            side
        };
        self.side(to).requeued.insert(position, history);
        effects.add_wake(to.id(self.config.queue), 1);
    }

    /// Claims up to `receive.messages_max` records: requeued ones first, then by position. `None` at the in-flight
    /// limit.
    pub(crate) fn receive(
        &mut self,
        (at, format): (Timestamp, Format),
        side: Side,
        receive: &Receive,
        effects: &mut Effects,
    ) -> Option<Vec<QueueClaim>> {
        let timeout_ms = receive.visibility_timeout_ms;
        let timeout_ms = timeout_ms.unwrap_or(self.config.visibility_timeout_ms);
        let visible_at = at.plus_millis(timeout_ms.min(CLAIM_MS_MAX));
        let requested = receive.messages_max.min(RECEIVE_MESSAGES_MAX) as usize;
        let count_max = self.config.receive_count_max;
        let last_hold = Hold::for_last_claim(format, at, visible_at)
            .filter(|_| side == Side::Live && count_max > 0);
        let records = self.side(side);
        let capacity = STREAM_QUEUE_IN_FLIGHT_MAX.saturating_sub(records.claims.len());
        if capacity == 0 && requested > 0 {
            return None;
        }
        let mut claimed = Vec::new();
        let mut zero_timeout = Vec::new();
        while claimed.len() < requested.min(capacity) {
            let Some((position, history)) = records.pop() else {
                break;
            };
            let history = history.after_receive(at);
            let hold = last_hold.filter(|_| history.receive_count() >= count_max);
            let visible_at = Hold::claim_end(hold, visible_at);
            claimed.push(QueueClaim {
                hold,
                position,
                generation: history.generation,
                receive_count: history.receive_count(),
                first_received_at: history.first_received_at,
            });
            if visible_at > at {
                records.claim(position, visible_at, history);
            } else {
                // With a timeout of 0, the record becomes visible again, but not to this same receive.
                zero_timeout.push((position, history));
            }
        }
        for (position, history) in zero_timeout {
            self.requeue_record(side, position, history, effects);
        }
        Some(claimed)
    }

    /// Removes a record from the queue. If the record still `exists` in the log, a repeated acknowledgement also
    /// succeeds.
    pub(crate) fn acknowledge(
        &mut self,
        side: Side,
        receipt: &ReceiptRef,
        exists: bool,
    ) -> DeleteResult {
        let position = receipt.position;
        match self.side(side).history(position) {
            Some(history) if history.accepts_receipt(receipt) => {
                self.side(side).remove_received(position);
                DeleteResult::Deleted
            }
            None if exists && !self.live.contains(position) && !self.dead.contains(position) => {
                DeleteResult::Deleted
            }
            _ => DeleteResult::NotFound,
        }
    }

    /// Changes a claim's visibility timeout. A timeout of 0 ends the claim.
    pub(crate) fn change_visibility(
        &mut self,
        at: Timestamp,
        side: Side,
        change: &NewVisibility,
        effects: &mut Effects,
    ) -> VisibilityResult {
        let Some(receipt) = &change.receipt else {
            return VisibilityResult::NotFound;
        };
        let position = receipt.position;
        let records = self.side(side);
        let Some(history) = records.history(position) else {
            return VisibilityResult::NotFound;
        };
        let claim = records.claims.get(&position);
        let Some(claim) = claim.filter(|_| history.generation == receipt.generation) else {
            return VisibilityResult::NotInFlight;
        };
        records.timers.remove(&(claim.visible_at, position));
        let visible_at = at.plus_millis(change.visibility_timeout_ms.min(CLAIM_MS_MAX));
        if visible_at > at {
            records.claim(position, visible_at, history);
        } else {
            records.claims.remove(&position);
            self.requeue_record(side, position, history, effects);
        }
        VisibilityResult::Changed
    }

    /// Returns a dead letter to the queue with a receive count of 0. Idempotent for the same receipt.
    pub(crate) fn restore_dead_letter(
        &mut self,
        receipt: &ReceiptRef,
        effects: &mut Effects,
    ) -> DeleteResult {
        let position = receipt.position;
        let dead = self.dead.history(position);
        if let Some(history) = dead.filter(|history| history.accepts_receipt(receipt)) {
            self.dead.remove_received(position);
            let history = ReceiveHistory {
                receives_at_restore: history.generation,
                ..history
            };
            self.requeue_record(Side::Live, position, history, effects);
            return DeleteResult::Deleted;
        }
        let is_restored = |history: ReceiveHistory| {
            (1..=history.receives_at_restore).contains(&receipt.generation)
        };
        if self.live.history(position).is_some_and(is_restored) {
            return DeleteResult::Deleted;
        }
        DeleteResult::NotFound
    }

    /// Undoes the receive count of a record that could not be read, so that an outage of the object store creates no
    /// dead letters. The claim still lasts until its timeout, so that receivers get later records instead of this one.
    pub(crate) fn undo_receive(&mut self, side: Side, receipt: &ReceiptRef, effects: &mut Effects) {
        let position = receipt.position;
        let undone = |history: ReceiveHistory| {
            let is_latest =
                history.generation == receipt.generation && history.accepts_receipt(receipt);
            is_latest.then(|| ReceiveHistory {
                generation: history.generation - 1,
                ..history
            })
        };
        if let Some(claim) = self.side(side).claims.get_mut(&position) {
            claim.history = undone(claim.history).unwrap_or(claim.history);
            return;
        }
        // The claim has ended already, and may have made the record a dead letter.
        for current in [side, Side::Dead] {
            let requeued = &mut self.side(current).requeued;
            if let Some(history) = requeued.get(&position).copied().and_then(undone) {
                requeued.remove(&position);
                return self.requeue_record(side, position, history, effects);
            }
        }
    }

    /// Confirms or releases a claim, unless the record was received again. The caller must `advance_time` afterwards.
    pub(crate) fn resolve(
        &mut self,
        at: Timestamp,
        side: Side,
        change: &ClaimResolution,
        effects: &mut Effects,
    ) {
        let Some(receipt) = &change.receipt else {
            return;
        };
        let (records, position) = (self.side(side), receipt.position);
        if let Some(claim) = records.claims.get(&position).copied()
            && claim.history.generation == receipt.generation
            && claim.history.accepts_receipt(receipt)
        {
            let end = match change.resolution() {
                Resolution::Release => at,
                Resolution::Confirm | Resolution::Uncount => {
                    Hold::end_without_hold(change.hold, claim.visible_at)
                }
            };
            records.timers.remove(&(claim.visible_at, position));
            records.claim(position, end, claim.history);
        }
        if change.resolution() != Resolution::Confirm {
            self.undo_receive(side, receipt, effects);
        }
    }

    /// Ends the claims that have expired by `at`, and removes the records before the shard's trim horizon.
    pub(crate) fn advance_time(&mut self, at: Timestamp, horizon: u64, effects: &mut Effects) {
        let through = horizon.saturating_sub(1);
        let expired = self.live.expire_through(through) + self.dead.expire_through(through);
        self.expired_count += expired;
        effects.add_expired(ResourceId(self.config.queue), expired);
        for side in [Side::Live, Side::Dead] {
            while let Some((visible_at, position)) = self.side(side).timers.first().copied()
                && visible_at <= at
            {
                self.side(side).timers.pop_first();
                if let Some(claim) = self.side(side).claims.remove(&position) {
                    self.requeue_record(side, position, claim.history, effects);
                }
            }
        }
    }

    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        let of = |records: &QueueRecords| records.timers.first().map(|(at, _)| *at);
        [of(&self.live), of(&self.dead)].into_iter().flatten().min()
    }

    pub(crate) fn counts(&self, side: Side) -> Counts {
        let records = match side {
            Side::Live => &self.live,
            Side::Dead => &self.dead,
        };
        Counts {
            ready: records.ready_count(),
            in_flight: records.claims.len() as u64,
            delayed: 0,
        }
    }

    /// Records that expired before they were acknowledged.
    pub(crate) fn expired_count(&self) -> u64 {
        self.expired_count
    }
}

impl Measure for QueueRecords {
    fn size(&self) -> StateSize {
        let Self {
            unreceived,
            requeued,
            claims,
            timers,
        } = self;
        unreceived.size() + requeued.size() + claims.size() + timers.size()
    }
}

impl Measure for ShardQueue {
    fn size(&self) -> StateSize {
        let Self {
            config: _,
            expired_count: _,
            live,
            dead,
        } = self;
        live.size() + dead.size()
    }
}
