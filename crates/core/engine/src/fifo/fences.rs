//! Fencing tokens by deduplication ID, which prevent two partitions of a queue from both accepting an ID (ADR 73).
//!
//! An ID's fence is the highest token recorded for it, and never decreases. A fence that is too high only causes a
//! retry, so memory is bounded by replacing the lowest fences with one default fence for all IDs without an entry.

use super::dedup::Key;
use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, TrackedMap, list, single};

/// Maximum number of deduplication IDs with their own fencing token. Beyond it, the lower half of the tokens is
/// evicted. The other half should be enough for all sends in flight.
const FENCES_MAX: usize = 16_384;

pub(super) const SECTION_DEFAULT_FENCE: u8 = 0x8a;
pub(super) const SECTION_FENCES: u8 = 0x8b;

#[derive(Debug, Default)]
pub(super) struct Fences {
    default_fence: u64,
    /// The highest fencing token of each deduplication ID, if it exceeds `default_fence`.
    by_id: TrackedMap<Key, u64>,
}

impl Fences {
    pub(super) fn get(&self, id: &Key) -> u64 {
        self.by_id.get(id).copied().unwrap_or(self.default_fence)
    }

    pub(super) fn raise(&mut self, id: Key, token: u64) {
        if token > self.get(&id) {
            self.by_id.insert(id, token);
        }
        if self.by_id.len() > FENCES_MAX {
            let mut tokens: Vec<u64> = self.by_id.values().copied().collect();
            let median = *tokens.select_nth_unstable(FENCES_MAX / 2).1;
            self.by_id.all_mut().retain(|_, token| *token > median);
            self.default_fence = median;
        }
    }

    /// Writes the fences to a snapshot. Writes no rows for a queue that was never fenced.
    pub(super) fn encode(&self, rows: &mut Rows) {
        if self.default_fence > 0 {
            rows.write(single(SECTION_DEFAULT_FENCE), |w| w.u64(self.default_fence));
        }
        rows.put_map(list(SECTION_FENCES), &self.by_id, |rows, id, token| {
            rows.write((), |w| {
                w.bytes(id);
                w.u64(*token);
            });
        });
    }

    /// Reads the next entry of a row that `encode` wrote.
    pub(super) fn restore(&mut self, section: u8, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        if section == SECTION_DEFAULT_FENCE {
            self.default_fence = r.u64()?;
        } else {
            let id = Key::try_from(r.bytes()?).map_err(|_| RestoreError::Row("FIFO fence"))?;
            self.raise(id, r.u64()?);
        }
        Ok(())
    }
}

impl Measure for Fences {
    fn size(&self) -> StateSize {
        let Self {
            default_fence: _,
            by_id,
        } = self;
        by_id.size()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eviction_at_the_size_limit_never_lowers_a_fence() {
        let mut fences = Fences::default();
        let id = |n: u64| u128::from(n).to_be_bytes();
        let last = 2 * FENCES_MAX as u64;
        for n in 1..=last {
            fences.raise(id(n), n);
            fences.raise(id(n / 2), 1);
            assert!(fences.by_id.len() <= FENCES_MAX);
        }
        assert!((1..=last).all(|n| fences.get(&id(n)) >= n));
        assert!(fences.get(&id(last + 1)) <= last - FENCES_MAX as u64 / 2);
    }
}
