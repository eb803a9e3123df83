//! A FIFO queue's delay: which positions are still delayed.
//!
//! A FIFO queue has one delay for all its messages. AWS also applies a changed delay to waiting messages, unlike in
//! standard queues. Positions and send times increase together, so the delayed messages are always the newest: every
//! position from [`Delay::delayed_from`] on.
//!
//! Send times have millisecond precision for messages that were sent with a delay. Other messages have only
//! [`SEND_TIME_PRECISION_MS`], because their times matter only if the queue gets a delay later.

use std::collections::VecDeque;
use std::ops::Range;

use levada_types::{Timestamp, limits};

use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, UnchangedRange, list};

/// The precision of send times while the queue has no delay.
const SEND_TIME_PRECISION_MS: u64 = 1_000;
/// The maximum delay. Older send times are not needed.
const DELAY_MS_MAX: u64 = limits::DELAY_SECS_MAX as u64 * 1_000;

/// Consecutive messages with the same send time: the positions from `first` up to the next range's `first`.
#[derive(Clone, Copy, Debug)]
struct SendTimeRange {
    first: u64,
    sent_at: Timestamp,
    /// The number of waiting messages in this range of positions.
    waiting: u64,
}

/// The send times of the last 15 minutes, and the first delayed position.
#[derive(Debug)]
pub(super) struct Delay {
    send_times: VecDeque<SendTimeRange>,
    unchanged: UnchangedRange,
    delayed_from: u64,
    /// The number of waiting messages at or after position `delayed_from`.
    delayed: u64,
}

impl Default for Delay {
    fn default() -> Self {
        Self {
            send_times: VecDeque::new(),
            unchanged: UnchangedRange::default(),
            delayed_from: u64::MAX,
            delayed: 0,
        }
    }
}

impl Delay {
    /// Messages from this position on are delayed; `u64::MAX` if none is.
    pub(super) fn delayed_from(&self) -> u64 {
        self.delayed_from
    }

    /// How many waiting messages are delayed.
    pub(super) fn delayed(&self) -> u64 {
        self.delayed
    }

    /// Adds a newly sent message. `position` must increase, and `at` must not decrease.
    pub(super) fn push(&mut self, position: u64, at: Timestamp, delay_ms: u64) {
        let precision_ms = if delay_ms == 0 {
            SEND_TIME_PRECISION_MS
        } else {
            1
        };
        let entry = match self.send_times.back() {
            Some(entry) if at.millis_since(entry.sent_at) < precision_ms => *entry,
            _ => {
                let entry = SendTimeRange {
                    first: position,
                    sent_at: at,
                    waiting: 0,
                };
                self.send_times.push_back(entry);
                entry
            }
        };
        if delay_ms > 0 {
            self.delayed_from = self.delayed_from.min(entry.first);
        }
        self.add_waiting(position);
    }

    /// Increments the waiting counts for a position that was already added with `push`.
    pub(super) fn add_waiting(&mut self, position: u64) {
        if let Some(entry) = self.range_containing(position) {
            entry.waiting += 1;
            self.delayed += u64::from(entry.first >= self.delayed_from);
        }
    }

    /// Decrements the waiting counts for a message that was claimed or removed.
    pub(super) fn remove_waiting(&mut self, position: u64) {
        if let Some(entry) = self.range_containing(position) {
            entry.waiting -= 1;
            self.delayed -= u64::from(entry.first >= self.delayed_from);
        }
    }

    /// Updates `delayed_from` for the current time and delay. Returns the positions that became visible.
    pub(super) fn refresh(&mut self, at: Timestamp, delay_ms: u64) -> Range<u64> {
        let before = self.delayed_from;
        let visible_count = match delay_ms {
            0 => self.send_times.len(),
            _ => self
                .send_times
                .partition_point(|entry| entry.sent_at.plus_millis(delay_ms) <= at),
        };
        self.delayed_from = self
            .send_times
            .get(visible_count)
            .map_or(u64::MAX, |entry| entry.first);
        let (low, high) = (before.min(self.delayed_from), before.max(self.delayed_from));
        let passed: u64 = self
            .send_times_in(low..high)
            .map(|entry| entry.waiting)
            .sum();
        if self.delayed_from > before {
            self.delayed -= passed;
        } else {
            self.delayed += passed;
        }
        for _ in 0..visible_count {
            let old = |entry: &SendTimeRange| entry.sent_at.plus_millis(DELAY_MS_MAX) <= at;
            if !self.send_times.front().is_some_and(old) {
                break;
            }
            self.send_times.pop_front();
        }
        before..self.delayed_from
    }

    /// The time at which the next delayed messages become visible.
    pub(super) fn next_due(&self, delay_ms: u64) -> Option<Timestamp> {
        let entry = self.send_times_in(self.delayed_from..u64::MAX).next()?;
        Some(entry.sent_at.plus_millis(delay_ms))
    }

    pub(super) fn sent_at(&self, position: u64) -> Option<Timestamp> {
        let after = self
            .send_times
            .partition_point(|entry| entry.first <= position);
        Some(self.send_times.get(after.checked_sub(1)?)?.sent_at)
    }

    fn send_times_in(&self, range: Range<u64>) -> impl Iterator<Item = &SendTimeRange> {
        let skipped = self
            .send_times
            .partition_point(|entry| entry.first < range.start);
        self.send_times
            .iter()
            .skip(skipped)
            .take_while(move |entry| entry.first < range.end)
    }

    fn range_containing(&mut self, position: u64) -> Option<&mut SendTimeRange> {
        let after = self
            .send_times
            .partition_point(|entry| entry.first <= position);
        self.send_times.get_mut(after.checked_sub(1)?)
    }

    pub(super) fn encode_send_times(&self, rows: &mut Rows, section: u8) {
        rows.put_deque(
            list(section),
            (&self.send_times, &self.unchanged),
            |entry| entry.first,
            |w, entry| {
                w.u64(entry.first);
                w.time(entry.sent_at);
            },
        );
    }

    /// Restores the first delayed position from a snapshot. Must be called before the send times are restored.
    pub(super) fn restore_delayed_from(&mut self, position: u64) {
        self.delayed_from = position;
    }

    /// Reads one [`SendTimeRange`] from a snapshot row. Its `waiting` count is rebuilt as the groups are restored.
    pub(super) fn restore_send_time(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        let entry = SendTimeRange {
            first: r.u64()?,
            sent_at: r.time()?,
            waiting: 0,
        };
        if self
            .send_times
            .back()
            .is_some_and(|last| last.first >= entry.first || last.sent_at > entry.sent_at)
        {
            return Err(RestoreError::Row("delay of a FIFO queue"));
        }
        self.send_times.push_back(entry);
        Ok(())
    }
}

impl Measure for Delay {
    fn size(&self) -> StateSize {
        let Self {
            unchanged: _,
            delayed_from: _,
            delayed: _,
            send_times,
        } = self;
        send_times.size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(n: u64) -> Timestamp {
        Timestamp::from_millis(n)
    }

    #[test]
    fn each_message_is_delayed_from_its_own_send() {
        let mut delay = Delay::default();
        delay.push(1, millis(0), 5_000);
        delay.push(2, millis(0), 5_000);
        delay.push(3, millis(700), 5_000);
        assert_eq!((delay.delayed_from(), delay.delayed()), (1, 3));
        assert_eq!(delay.next_due(5_000), Some(millis(5_000)));
        assert!(delay.refresh(millis(4_999), 5_000).is_empty());
        assert_eq!(delay.refresh(millis(5_000), 5_000), 1..3);
        assert_eq!(
            (delay.delayed(), delay.next_due(5_000)),
            (1, Some(millis(5_700)))
        );
        assert_eq!(delay.refresh(millis(5_700), 5_000), 3..u64::MAX);
        assert_eq!((delay.delayed(), delay.next_due(5_000)), (0, None));
    }

    #[test]
    fn delay_set_later_applies_to_waiting_messages() {
        let mut delay = Delay::default();
        delay.push(1, millis(0), 0);
        delay.push(2, millis(900), 0);
        delay.push(3, millis(2_000), 0);
        assert_eq!((delay.delayed_from(), delay.delayed()), (u64::MAX, 0));
        assert!(delay.refresh(millis(4_000), 3_000).is_empty());
        assert_eq!((delay.delayed_from(), delay.delayed()), (3, 1));
        delay.remove_waiting(3);
        assert_eq!(delay.delayed(), 0);
        delay.add_waiting(3);
        assert_eq!(delay.refresh(millis(4_000), 0), 3..u64::MAX);
        assert_eq!(delay.delayed(), 0);
    }

    #[test]
    fn send_times_are_evicted_after_the_maximum_delay() {
        let mut delay = Delay::default();
        delay.push(1, millis(0), 0);
        delay.push(2, millis(DELAY_MS_MAX), 0);
        delay.refresh(millis(DELAY_MS_MAX), 0);
        assert_eq!(delay.send_times.len(), 1);
        delay.remove_waiting(1);
        delay.remove_waiting(2);
    }
}
