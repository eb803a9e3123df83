//! What a queue's index works with while it applies one command, and what it returns to its partition.
//!
//! `StandardQueue` and `FifoQueue` have the same methods, all taking a [`CommandContext`]; the enum in
//! `partition` chooses between them.

use levada_types::{QueueId, Timestamp, limits};

use crate::effects::Effects;
use crate::format::Format;
use crate::log::Log;
use crate::proto::{Hold, QueueConfig};

/// What the index reads and changes while it applies one command.
pub(crate) struct CommandContext<'a> {
    pub(crate) at: Timestamp,
    pub(crate) format: Format,
    pub(crate) queue: QueueId,
    pub(crate) config: &'a QueueConfig,
    pub(crate) log: &'a mut Log,
    pub(crate) effects: &'a mut Effects,
}

impl CommandContext<'_> {
    /// Says that `count` messages became claimable.
    pub(crate) fn wake(&mut self, count: u32) {
        self.effects.add_wake(self.queue, count);
    }

    /// The log position behind which a message is served again when its claim ends without a delete. 0 is before all
    /// others: by the rules of the first format, and for a message that has used up its receives, so that the next
    /// receive makes it a dead letter, whatever else waits.
    pub(crate) fn requeue_behind(&self, receive_count: u32) -> u64 {
        if self.format.has_turns() && !self.is_used_up(receive_count) {
            self.log.next_position() - 1
        } else {
            0
        }
    }

    /// The hold that a new claim needs, if any.
    pub(crate) fn hold(&self, receive_count: u32, visible_at: Timestamp) -> Option<Hold> {
        Hold::of_last_claim(self.format, self.at, visible_at)
            .filter(|_| self.is_used_up(receive_count))
    }

    fn is_used_up(&self, receive_count: u32) -> bool {
        self.receive_count_max()
            .is_some_and(|max| receive_count >= max)
    }

    /// The message at `position` is gone for good.
    pub(crate) fn mark_dead(&mut self, position: u64) {
        self.log.mark_dead(position, self.effects);
    }

    /// The receive count beyond which a message is a dead letter; `None` without a redrive policy
    /// or without anywhere to send it.
    pub(crate) fn receive_count_max(&self) -> Option<u32> {
        let redrive = self.config.redrive.as_ref()?;
        let usable = redrive.receive_count_max > 0 && !redrive.target_partitions.is_empty();
        usable.then_some(redrive.receive_count_max)
    }
}

/// Longest time from a receive to the end of its claim, in milliseconds.
pub(crate) const CLAIM_MS_MAX: u64 = limits::VISIBILITY_TIMEOUT_SECS_MAX as u64 * 1_000;

/// Whether a claim made at `received_at` would last longer than twelve hours if it ended `timeout_ms` after `at`. The
/// time since the receive counts in whole seconds, so that a caller can ask for the full twelve hours right after a
/// receive.
pub(crate) fn beyond_twelve_hours(at: Timestamp, received_at: Timestamp, timeout_ms: u64) -> bool {
    let held_ms = at.millis_since(received_at) / 1_000 * 1_000;
    held_ms.saturating_add(timeout_ms) > CLAIM_MS_MAX
}

/// One claim that a receive made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) position: u64,
    /// Receives including this one; also the receipt's generation.
    pub(crate) receive_count: u32,
    pub(crate) first_received_at: Timestamp,
    pub(crate) hold: Option<Hold>,
}

/// A message that a receive found to have been received too often. The index has forgotten it; its record stays live in
/// the log until the partition's outbox releases it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeadLetter {
    pub(crate) position: u64,
    /// How often it had been received.
    pub(crate) receive_count: u32,
    pub(crate) first_received_at: Timestamp,
    /// Chooses one of the target's partitions: `transfer::spread_of_position` or `spread_of_group`.
    pub(crate) spread: u64,
}

/// What a receive did.
#[derive(Debug, Default)]
pub(crate) struct Received {
    pub(crate) claimed: Vec<Claim>,
    pub(crate) over_limit: bool,
    pub(crate) dead: Vec<DeadLetter>,
}

/// Dead letters that one receive moves to an outbox at most, so that one command has a bounded cost. The next receive
/// goes on with the rest: the queue still counts as claimable, and wakes a waiting receiver.
pub(crate) const DEAD_LETTERS_PER_RECEIVE_MAX: usize = 256;
