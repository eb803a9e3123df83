//! The bytes that compression saves in a shard. Storage quotas add them to the stored size, so that an account's usage
//! does not depend on how well its data compresses.

use std::collections::VecDeque;

use levada_types::Timestamp;

use super::EXPIRY_INTERVAL_MS;
use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, UnchangedRange, list};

/// The key prefix (section) of the snapshot rows.
pub(crate) const SECTION_SAVINGS: u8 = 0x09;

#[derive(Default)]
pub(crate) struct Savings {
    /// The number of each expiry interval with a compressed batch, and the bytes saved in it. The oldest comes first.
    intervals: VecDeque<(u64, u64)>,
    unchanged: UnchangedRange,
    total: u64,
}

impl Savings {
    /// The bytes saved on all unexpired records.
    pub(crate) const fn total(&self) -> u64 {
        self.total
    }

    pub(super) fn add(&mut self, at: Timestamp, bytes: u64) {
        self.add_to_interval(at.as_millis() / EXPIRY_INTERVAL_MS, bytes);
    }

    fn add_to_interval(&mut self, interval: u64, bytes: u64) {
        self.total = self.total.saturating_add(bytes);
        self.unchanged.mark_changed(interval);
        match self.intervals.back_mut() {
            Some((last, saved)) if *last == interval => *saved = saved.saturating_add(bytes),
            _ => self.intervals.push_back((interval, bytes)),
        }
    }

    /// Removes the savings from before the `oldest` unexpired record arrived, or all savings if there is no such record.
    pub(super) fn expire_before(&mut self, oldest: Option<Timestamp>) {
        let first = oldest.map_or(u64::MAX, |at| at.as_millis() / EXPIRY_INTERVAL_MS);
        while let Some((_, saved)) = self
            .intervals
            .pop_front_if(|(interval, _)| *interval < first)
        {
            self.total = self.total.saturating_sub(saved);
        }
    }

    pub(super) fn encode(&self, rows: &mut Rows) {
        let intervals = (&self.intervals, &self.unchanged);
        rows.put_deque(
            list(SECTION_SAVINGS),
            intervals,
            |(interval, _)| *interval,
            |w, (interval, saved)| {
                w.u64(*interval);
                w.u64(*saved);
            },
        );
    }

    pub(crate) fn load(&mut self, value: &[u8]) -> Result<(), RestoreError> {
        let mut row = Reader::new(value, "shard");
        while !row.is_empty() {
            self.add_to_interval(row.u64()?, row.u64()?);
        }
        Ok(())
    }
}

impl Measure for Savings {
    fn size(&self) -> StateSize {
        let Self {
            unchanged: _,
            total: _,
            intervals,
        } = self;
        intervals.size()
    }
}
