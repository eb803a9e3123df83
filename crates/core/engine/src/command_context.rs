//! The inputs of a queue index while it applies one command, and the results that it returns to the partition.
//!
//! `StandardQueue` and `FifoQueue` have the same methods, which all take a [`CommandContext`]. The enum `Index` in
//! `partition` dispatches between them.

use levada_types::{ResourceId, Timestamp, limits};

use crate::effects::Effects;
use crate::format::Format;
use crate::log::Log;
use crate::proto::{Hold, QueueConfig};

/// The state that a standard or FIFO queue reads and changes while it applies one command.
pub(crate) struct CommandContext<'a> {
    pub(crate) at: Timestamp,
    pub(crate) format: Format,
    pub(crate) queue: ResourceId,
    pub(crate) config: &'a QueueConfig,
    pub(crate) log: &'a mut Log,
    pub(crate) effects: &'a mut Effects,
}

impl CommandContext<'_> {
    /// Requests a wake-up of waiting receivers for `count` messages that became claimable.
    pub(crate) fn wake(&mut self, count: u32) {
        self.effects.add_wake(self.queue, count);
    }

    /// The log position behind which a message is requeued when its claim ends without a delete. Returns 0, the front
    /// of the queue, in data format 1. Also returns 0 for a message at its receive limit, so that the next receive
    /// dead-letters that message without first working through the backlog.
    pub(crate) fn requeue_position(&self, receive_count: u32) -> u64 {
        if self.format.requeues_at_back() && !self.is_at_receive_limit(receive_count) {
            self.log.next_position() - 1
        } else {
            0
        }
    }

    /// The extension of a short visibility timeout, if the message's next receive would dead-letter it (`hold.rs`).
    pub(crate) fn hold_for_claim(&self, receive_count: u32, visible_at: Timestamp) -> Option<Hold> {
        Hold::for_last_claim(self.format, self.at, visible_at)
            .filter(|_| self.is_at_receive_limit(receive_count))
    }

    fn is_at_receive_limit(&self, receive_count: u32) -> bool {
        self.receive_count_max()
            .is_some_and(|max| receive_count >= max)
    }

    /// Permanently removes the message at `position` from the log.
    pub(crate) fn mark_dead(&mut self, position: u64) {
        self.log.mark_dead(position, self.effects);
    }

    /// The receive count beyond which a message is dead-lettered. `None` without a redrive policy, or if the target has
    /// no partitions.
    pub(crate) fn receive_count_max(&self) -> Option<u32> {
        let redrive = self.config.redrive.as_ref()?;
        let usable = redrive.receive_count_max > 0 && !redrive.target_partitions.is_empty();
        usable.then_some(redrive.receive_count_max)
    }
}

/// Maximum time from a receive to the end of its claim, in milliseconds.
pub(crate) const CLAIM_MS_MAX: u64 = limits::VISIBILITY_TIMEOUT_SECS_MAX as u64 * 1_000;

/// Whether a claim from `received_at` would exceed twelve hours if it ended `timeout_ms` after `at`. Elapsed time is
/// rounded down to seconds, so that a caller can request the full twelve hours right after a receive.
pub(crate) fn exceeds_claim_limit(at: Timestamp, received_at: Timestamp, timeout_ms: u64) -> bool {
    let held_ms = at.millis_since(received_at) / 1_000 * 1_000;
    held_ms.saturating_add(timeout_ms) > CLAIM_MS_MAX
}

/// A claim created by a receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) position: u64,
    /// The message's receive count, including this receive. Its receipt handle carries this number as `generation`.
    pub(crate) receive_count: u32,
    pub(crate) first_received_at: Timestamp,
    pub(crate) hold: Option<Hold>,
}

/// A message that a receive found at its receive limit. It has been removed from the index, but its record stays live
/// in the log until it has been transferred to the dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeadLetter {
    pub(crate) position: u64,
    /// The number of earlier receives.
    pub(crate) receive_count: u32,
    pub(crate) first_received_at: Timestamp,
    /// Selects a partition of the dead-letter queue: a hash of the position (standard) or the message group (FIFO).
    pub(crate) partition_hash: u64,
}

/// The result of a receive.
#[derive(Debug, Default)]
pub(crate) struct ReceiveResult {
    pub(crate) claimed: Vec<Claim>,
    pub(crate) over_limit: bool,
    pub(crate) dead: Vec<DeadLetter>,
}

/// Maximum number of dead letters that one receive moves to an outbox, which bounds the command's cost. The next
/// receive continues with the rest: the queue stays claimable, and wakes a waiting receiver.
pub(crate) const DEAD_LETTERS_PER_RECEIVE_MAX: usize = 256;

/// A receive that conserves memory claims new messages only while fewer than this many are in flight.
pub(crate) const CONSERVING_CLAIMS_MAX: usize = 100;
