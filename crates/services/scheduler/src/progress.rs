//! Moves a schedule from one occurrence to the next, and adapts the pending one to other time zone rules (ADR 88).

use levada_host::time_zones::Database;
use prost::Message as _;

use crate::model::Progress;
use crate::timetable::{FIXED_RULES, Timetable};

/// The occurrences that one call of [`Progress::skip_expired`] examines, which bounds its CPU time.
const SKIPPED_MAX: u64 = 500;

/// The only field of [`Progress`] that a scan needs.
#[derive(Clone, Copy, PartialEq, prost::Message)]
struct Rules {
    #[prost(uint32, tag = "8")]
    rules: u32,
}

impl Progress {
    /// The first occurrence of a schedule that starts now. A one-time schedule fires even if its time has passed.
    pub(crate) fn first(timetable: &Timetable, now_ms: u64) -> Self {
        let after_ms = if timetable.is_one_time() {
            0
        } else {
            (now_ms - now_ms % 1_000).saturating_sub(1)
        };
        let mut progress = Self {
            cursor: timetable.cursor(after_ms, false),
            ..Self::default()
        };
        progress.schedule(timetable, timetable.next(after_ms));
        progress
    }

    /// Whether an encoded progress was computed with other rules than those in `zones`.
    pub(crate) fn is_outdated(state: &[u8], zones: &Database) -> bool {
        Rules::decode(state)
            .is_ok_and(|Rules { rules }| rules != FIXED_RULES && !zones.has_checksum(rules))
    }

    pub(crate) const fn is_complete(&self) -> bool {
        self.occurrence_ms == 0
    }

    pub(crate) const fn scheduled_ms(&self) -> u64 {
        self.occurrence_ms.saturating_add_signed(self.shift_ms)
    }

    /// When the next attempt is due.
    pub(crate) fn due_ms(&self, timetable: &Timetable) -> u64 {
        (self.scheduled_ms() + timetable.offset_ms).max(self.postponed_to_ms)
    }

    /// Sets the time of the next occurrence. `None` completes the schedule.
    fn schedule(&mut self, timetable: &Timetable, scheduled_ms: Option<u64>) {
        self.occurrence_ms = scheduled_ms.map_or(0, |at_ms| timetable.legacy_time(at_ms));
        self.shift_ms = scheduled_ms.unwrap_or(0).cast_signed() - self.occurrence_ms.cast_signed();
        self.rules = scheduled_ms.map_or(0, |_| timetable.rules());
        self.cursor = scheduled_ms.and(self.cursor);
    }

    /// Applies the timetable's rules, and returns whether the time has moved. An occurrence that was attempted keeps its time.
    pub(crate) fn recompute(&mut self, timetable: &Timetable, now_ms: u64) -> bool {
        let old_rules = std::mem::replace(&mut self.rules, timetable.rules());
        if old_rules == self.rules || self.rules == FIXED_RULES || self.is_complete() {
            return false;
        }
        if old_rules == 0 && self.failures > 0 {
            self.cursor = timetable.legacy_cursor_at(self.occurrence_ms);
        } else if old_rules == 0 {
            self.cursor = timetable.legacy_cursor_before(self.occurrence_ms, now_ms);
        }
        let scheduled_ms = self
            .cursor
            .map_or_else(|| timetable.next(0), |cursor| timetable.resume(cursor));
        if self.failures > 0 || scheduled_ms == Some(self.scheduled_ms()) {
            return false;
        }
        // A time that the new rules have moved into the past is due at once.
        self.postponed_to_ms = self.due_ms(timetable).min(now_ms);
        self.schedule(timetable, scheduled_ms);
        true
    }

    /// Prepares an invocation attempt. The first attempt moves the cursor to the current occurrence.
    pub(crate) fn start(&mut self, timetable: &Timetable) {
        if self.failures == 0 {
            self.cursor = timetable.cursor(self.scheduled_ms(), true);
        }
    }

    /// Whether the pending occurrence was never attempted, and was due more than `age_max_ms` ago. A one-time schedule never
    /// expires, because it may have been created for a time in the past.
    pub(crate) fn is_expired(&self, timetable: &Timetable, age_max_ms: u64, now_ms: u64) -> bool {
        self.failures == 0
            && !self.is_complete()
            && !timetable.is_one_time()
            && self.scheduled_ms() + timetable.offset_ms + age_max_ms < now_ms
    }

    /// Moves past a batch of expired occurrences, and returns their number.
    pub(crate) fn skip_expired(
        &mut self,
        timetable: &Timetable,
        age_max_ms: u64,
        now_ms: u64,
    ) -> u64 {
        let mut count = 0;
        while count < SKIPPED_MAX && self.is_expired(timetable, age_max_ms, now_ms) {
            self.start(timetable);
            self.advance(timetable, now_ms);
            count += 1;
        }
        count
    }

    /// Moves to the next occurrence.
    pub(crate) fn advance(&mut self, timetable: &Timetable, now_ms: u64) {
        let next = match self.cursor {
            _ if timetable.is_one_time() => None,
            Some(cursor) => timetable.resume(cursor),
            None => timetable.next(self.scheduled_ms()),
        };
        self.schedule(timetable, next);
        let is_overdue = next.is_some_and(|next_ms| next_ms + timetable.offset_ms < now_ms);
        self.postponed_to_ms = if is_overdue { now_ms } else { 0 };
        (self.failures, self.since_ms, self.delivered) = (0, 0, 0);
        self.trace.clear();
    }
}

#[cfg(test)]
mod tests;
