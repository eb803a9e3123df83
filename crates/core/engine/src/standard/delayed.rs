//! Delayed messages, stored as ranges of consecutive positions with the same due time.

use std::collections::BTreeMap;

use levada_types::Timestamp;

use super::tenants::TenantId;

/// Consecutive positions `[first, end)` of one tenant with the same due time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DelayedRun {
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) tenant: TenantId,
}

/// All delayed messages of a queue.
#[derive(Default)]
pub(super) struct Delayed {
    /// The ranges of delayed positions, keyed by due time and first position.
    runs: BTreeMap<(Timestamp, u64), DelayedRun>,
    len: u64,
}

impl Delayed {
    /// Adds a delayed message, which must be the newest in the log.
    pub(super) fn push(&mut self, due: Timestamp, position: u64, tenant: TenantId) {
        let new = DelayedRun {
            first: position,
            end: position + 1,
            tenant,
        };
        self.insert(due, new);
    }

    /// Adds a range of delayed positions, merging it into the preceding one if they are adjacent and have the same due
    /// time and tenant.
    pub(super) fn insert(&mut self, due: Timestamp, run: DelayedRun) {
        self.len = self.len.saturating_add(run.end - run.first);
        let mut before = self.runs.range_mut((due, 0)..(due, run.first));
        match before.next_back() {
            Some((_, b)) if b.end == run.first && b.tenant == run.tenant => b.end = run.end,
            _ => {
                self.runs.insert((due, run.first), run);
            }
        }
    }

    /// Removes and returns the range of messages whose delay ends first, if it has ended by `at`.
    pub(super) fn pop_due(&mut self, at: Timestamp) -> Option<DelayedRun> {
        self.next_due().filter(|due| *due <= at)?;
        let (_, run) = self.runs.pop_first()?;
        self.len -= run.end - run.first;
        Some(run)
    }

    pub(super) fn next_due(&self) -> Option<Timestamp> {
        self.runs.keys().next().map(|(due, _)| *due)
    }

    /// Removes every message up to position `through`. Scans all ranges, but is needed only when the retention period
    /// is shorter than a delay.
    pub(super) fn remove_through(&mut self, through: u64) -> Vec<DelayedRun> {
        let touched: Vec<_> = self
            .runs
            .keys()
            .filter(|(_, f)| *f <= through)
            .copied()
            .collect();
        let mut removed = Vec::with_capacity(touched.len());
        for key in touched {
            let Some(run) = self.runs.remove(&key) else {
                continue;
            };
            let cut = run.end.min(through.saturating_add(1));
            self.len -= cut - run.first;
            removed.push(DelayedRun { end: cut, ..run });
            if cut < run.end {
                self.runs
                    .insert((key.0, cut), DelayedRun { first: cut, ..run });
            }
        }
        removed
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Timestamp, DelayedRun)> + '_ {
        self.runs.iter().map(|((due, _), run)| (*due, *run))
    }
}
