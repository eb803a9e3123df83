//! The original send times of dead letters. Their retention period counts from that time, not from their arrival in
//! this queue.
//!
//! The times are stored as ranges of consecutive positions with the same tenant and send second. A range may include
//! deleted positions. It is removed when it expires, or when no position up to its end is live.

use std::collections::BTreeSet;

use levada_types::Timestamp;

use super::tenants::TenantId;
use crate::log::expiry;
use crate::size::{Measure, StateSize};
use crate::snapshot::TrackedMap;

/// Consecutive positions `[first, end)` of one tenant that were sent in the same second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SendTimeRange {
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) sent_second: u64,
    pub(super) tenant: TenantId,
}

/// The original send times of a queue's dead letters, indexed by position and by time.
#[derive(Default)]
pub(super) struct OriginalSendTimes {
    pub(super) by_position: TrackedMap<u64, SendTimeRange>,
    /// (send second, first position) of each entry of `by_position`.
    by_time: BTreeSet<(u64, u64)>,
}

impl OriginalSendTimes {
    /// Records the original send time, in epoch seconds, of the newest message in the log.
    pub(super) fn push(&mut self, sent_second: u64, position: u64, tenant: TenantId) {
        let last = self.by_position.values().next_back();
        let adjacent = last.filter(|last| {
            (last.end, last.sent_second, last.tenant) == (position, sent_second, tenant)
        });
        self.insert(SendTimeRange {
            first: adjacent.map_or(position, |last| last.first),
            end: position + 1,
            sent_second,
            tenant,
        });
    }

    pub(super) fn insert(&mut self, range: SendTimeRange) {
        self.by_time.insert((range.sent_second, range.first));
        self.by_position.insert(range.first, range);
    }

    /// Removes the positions that expire first, if their retention period has ended at `at`.
    pub(super) fn pop_expired(
        &mut self,
        at: Timestamp,
        retention_ms: u64,
    ) -> Option<SendTimeRange> {
        self.next_expiry(retention_ms).filter(|due| *due <= at)?;
        let (_, first) = self.by_time.pop_first()?;
        self.by_position.remove(&first)
    }

    pub(super) fn next_expiry(&self, retention_ms: u64) -> Option<Timestamp> {
        self.by_time
            .first()
            .map(|(sent_second, _)| expiry(*sent_second, retention_ms))
    }

    /// Removes the send times whose positions are all below `live_from`.
    pub(super) fn trim(&mut self, live_from: u64) {
        while self
            .by_position
            .values()
            .next()
            .is_some_and(|range| range.end <= live_from)
            && let Some((_, range)) = self.by_position.pop_first()
        {
            self.by_time.remove(&(range.sent_second, range.first));
        }
    }
}

impl Measure for OriginalSendTimes {
    fn size(&self) -> StateSize {
        let Self {
            by_position,
            by_time,
        } = self;
        by_position.size() + by_time.size()
    }
}
