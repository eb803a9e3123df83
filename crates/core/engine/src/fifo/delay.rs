//! A FIFO queue's delay: which positions are still delayed.
//!
//! A FIFO queue has one delay for all its messages. AWS also applies a changed delay to waiting messages, unlike in
//! standard queues. Positions and send times increase together, so the delayed messages are always the newest: every
//! position from [`Delay::visible_below`] on.
//!
//! Send times have millisecond precision for messages that were sent with a delay. Other messages have only
//! [`SEND_TIME_PRECISION_MS`], because their times matter only if the queue gets a delay later.

use std::collections::VecDeque;
use std::ops::Range;

use levada_types::{Timestamp, limits};

use crate::snapshot::{Reader, RestoreError, Writer};

/// The precision of send times while the queue has no delay.
const SEND_TIME_PRECISION_MS: u64 = 1_000;
/// The maximum delay. Older send times are not needed.
const DELAY_MS_MAX: u64 = limits::DELAY_SECS_MAX as u64 * 1_000;

/// Consecutive messages with the same send time: the positions from `first` up to the next range's `first`.
#[derive(Clone, Copy, Debug)]
pub(super) struct SendTimeRun {
    first: u64,
    sent_at: Timestamp,
    /// The number of waiting messages in this range of positions.
    waiting: u64,
}

/// The send times of the last 15 minutes, and the first delayed position.
#[derive(Debug)]
pub(super) struct Delay {
    runs: VecDeque<SendTimeRun>,
    visible_below: u64,
    /// The number of waiting messages at or after position `visible_below`.
    delayed: u64,
}

impl Default for Delay {
    fn default() -> Self {
        Self {
            runs: VecDeque::new(),
            visible_below: u64::MAX,
            delayed: 0,
        }
    }
}

impl Delay {
    /// Messages from this position on are delayed; `u64::MAX` if none is.
    pub(super) fn visible_below(&self) -> u64 {
        self.visible_below
    }

    /// How many waiting messages are delayed.
    pub(super) fn delayed(&self) -> u64 {
        self.delayed
    }

    /// Adds a newly sent message. `position` must increase, and `at` must not decrease.
    pub(super) fn push(&mut self, position: u64, at: Timestamp, delay_ms: u64) {
        let same_run_ms = if delay_ms == 0 {
            SEND_TIME_PRECISION_MS
        } else {
            1
        };
        let run = match self.runs.back() {
            Some(run) if at.millis_since(run.sent_at) < same_run_ms => *run,
            _ => {
                let run = SendTimeRun {
                    first: position,
                    sent_at: at,
                    waiting: 0,
                };
                self.runs.push_back(run);
                run
            }
        };
        if delay_ms > 0 {
            self.visible_below = self.visible_below.min(run.first);
        }
        self.add_waiting(position);
    }

    /// Increments the waiting counts for a position that was already added with `push`.
    pub(super) fn add_waiting(&mut self, position: u64) {
        if let Some(run) = self.run_of(position) {
            run.waiting += 1;
            self.delayed += u64::from(run.first >= self.visible_below);
        }
    }

    /// Decrements the waiting counts for a message that was claimed or removed.
    pub(super) fn remove_waiting(&mut self, position: u64) {
        if let Some(run) = self.run_of(position) {
            run.waiting -= 1;
            self.delayed -= u64::from(run.first >= self.visible_below);
        }
    }

    /// Updates `visible_below` for the current time and delay. Returns the positions that became visible.
    pub(super) fn refresh(&mut self, at: Timestamp, delay_ms: u64) -> Range<u64> {
        let before = self.visible_below;
        let visible_runs = match delay_ms {
            0 => self.runs.len(),
            _ => self
                .runs
                .partition_point(|run| run.sent_at.plus_millis(delay_ms) <= at),
        };
        self.visible_below = self
            .runs
            .get(visible_runs)
            .map_or(u64::MAX, |run| run.first);
        let (low, high) = (
            before.min(self.visible_below),
            before.max(self.visible_below),
        );
        let passed: u64 = self.runs_in(low..high).map(|run| run.waiting).sum();
        if self.visible_below > before {
            self.delayed -= passed;
        } else {
            self.delayed += passed;
        }
        for _ in 0..visible_runs {
            let old = |run: &SendTimeRun| run.sent_at.plus_millis(DELAY_MS_MAX) <= at;
            if !self.runs.front().is_some_and(old) {
                break;
            }
            self.runs.pop_front();
        }
        before..self.visible_below
    }

    /// The time at which the next delayed messages become visible.
    pub(super) fn next_due(&self, delay_ms: u64) -> Option<Timestamp> {
        let run = self.runs_in(self.visible_below..u64::MAX).next()?;
        Some(run.sent_at.plus_millis(delay_ms))
    }

    pub(super) fn sent_at(&self, position: u64) -> Option<Timestamp> {
        let after = self.runs.partition_point(|run| run.first <= position);
        Some(self.runs.get(after.checked_sub(1)?)?.sent_at)
    }

    fn runs_in(&self, range: Range<u64>) -> impl Iterator<Item = &SendTimeRun> {
        let skipped = self.runs.partition_point(|run| run.first < range.start);
        self.runs
            .iter()
            .skip(skipped)
            .take_while(move |run| run.first < range.end)
    }

    fn run_of(&mut self, position: u64) -> Option<&mut SendTimeRun> {
        let after = self.runs.partition_point(|run| run.first <= position);
        self.runs.get_mut(after.checked_sub(1)?)
    }

    /// All recorded send times, for a snapshot.
    pub(super) fn runs(&self) -> impl Iterator<Item = &SendTimeRun> {
        self.runs.iter()
    }

    /// Restores the first delayed position from a snapshot. Must be called before the send times are restored.
    pub(super) fn restore_visible_below(&mut self, position: u64) {
        self.visible_below = position;
    }

    /// Reads one [`SendTimeRun`] from a snapshot row. Its `waiting` count is rebuilt as the groups are restored.
    pub(super) fn restore_run(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        let run = SendTimeRun {
            first: r.u64()?,
            sent_at: r.time()?,
            waiting: 0,
        };
        if self
            .runs
            .back()
            .is_some_and(|last| last.first >= run.first || last.sent_at > run.sent_at)
        {
            return Err(RestoreError::Row("delay of a FIFO queue"));
        }
        self.runs.push_back(run);
        Ok(())
    }
}

impl SendTimeRun {
    /// Writes the first position and the send time to a snapshot row.
    pub(super) fn write(&self, w: &mut Writer) {
        w.u64(self.first);
        w.time(self.sent_at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(n: u64) -> Timestamp {
        Timestamp::from_millis(n)
    }

    #[test]
    fn each_message_is_delayed_from_its_own_send() {
        let mut delay = Delay::default();
        delay.push(1, ms(0), 5_000);
        delay.push(2, ms(0), 5_000);
        delay.push(3, ms(700), 5_000);
        assert_eq!((delay.visible_below(), delay.delayed()), (1, 3));
        assert_eq!(delay.next_due(5_000), Some(ms(5_000)));
        assert!(delay.refresh(ms(4_999), 5_000).is_empty());
        assert_eq!(delay.refresh(ms(5_000), 5_000), 1..3);
        assert_eq!(
            (delay.delayed(), delay.next_due(5_000)),
            (1, Some(ms(5_700)))
        );
        assert_eq!(delay.refresh(ms(5_700), 5_000), 3..u64::MAX);
        assert_eq!((delay.delayed(), delay.next_due(5_000)), (0, None));
    }

    #[test]
    fn delay_set_later_applies_to_waiting_messages() {
        let mut delay = Delay::default();
        delay.push(1, ms(0), 0);
        delay.push(2, ms(900), 0);
        delay.push(3, ms(2_000), 0);
        assert_eq!((delay.visible_below(), delay.delayed()), (u64::MAX, 0));
        assert!(delay.refresh(ms(4_000), 3_000).is_empty());
        assert_eq!((delay.visible_below(), delay.delayed()), (3, 1));
        delay.remove_waiting(3);
        assert_eq!(delay.delayed(), 0);
        delay.add_waiting(3);
        assert_eq!(delay.refresh(ms(4_000), 0), 3..u64::MAX);
        assert_eq!(delay.delayed(), 0);
    }

    #[test]
    fn send_times_are_evicted_after_the_maximum_delay() {
        let mut delay = Delay::default();
        delay.push(1, ms(0), 0);
        delay.push(2, ms(DELAY_MS_MAX), 0);
        delay.refresh(ms(DELAY_MS_MAX), 0);
        assert_eq!(delay.runs().count(), 1);
        delay.remove_waiting(1);
        delay.remove_waiting(2);
    }
}
