//! Receive attempts: records the messages returned for an attempt ID, so that a retry returns the same messages.
//!
//! An attempt can be retried within five minutes of its first receive, as long as all its claims are active and
//! unchanged. The queue invalidates the attempt as soon as one of its messages is deleted, changed, expired or
//! requeued, so there are never more attempts than claims.

use std::collections::BTreeSet;

use levada_types::{Timestamp, limits};

use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, TrackedMap, list};

/// The memory of the positions of a full receive.
const POSITIONS_BYTES: u64 = 80;

/// A hash of a `ReceiveRequestAttemptId`.
pub(super) type AttemptKey = [u8; 16];

#[derive(Clone, Debug)]
struct Attempt {
    first_at: Timestamp,
    positions: Vec<u64>,
}

/// The retryable receive attempts of one queue partition.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    by_key: TrackedMap<AttemptKey, Attempt>,
    by_time: BTreeSet<(Timestamp, AttemptKey)>,
}

impl Attempts {
    /// The log positions of the messages that a receive attempt delivered, if the attempt can still be retried.
    pub(super) fn positions(&self, key: &AttemptKey) -> Option<Vec<u64>> {
        Some(self.by_key.get(key)?.positions.clone())
    }

    /// Records an attempt, replacing an earlier one with the same ID.
    pub(super) fn insert(&mut self, first_at: Timestamp, key: AttemptKey, positions: Vec<u64>) {
        self.remove(&key);
        self.by_time.insert((first_at, key));
        self.by_key.insert(
            key,
            Attempt {
                first_at,
                positions,
            },
        );
    }

    /// Removes an attempt whose claim on `position` has ended or was changed.
    pub(super) fn invalidate(&mut self, key: &AttemptKey, position: u64) {
        // The ID may have expired and been reused by a later attempt, so check that the attempt includes the position.
        if self
            .by_key
            .get(key)
            .is_some_and(|attempt| attempt.positions.contains(&position))
        {
            self.remove(key);
        }
    }

    /// Evicts the attempts that are at least five minutes old.
    pub(super) fn evict_expired(&mut self, at: Timestamp) {
        while let Some((first_at, key)) = self.by_time.first().copied()
            && at.millis_since(first_at) >= limits::DEDUPLICATION_WINDOW_MS
        {
            self.remove(&key);
        }
    }

    pub(super) fn clear(&mut self) {
        self.by_key.all_mut().clear();
        self.by_time.clear();
    }

    fn remove(&mut self, key: &AttemptKey) {
        if let Some(attempt) = self.by_key.remove(key) {
            self.by_time.remove(&(attempt.first_at, *key));
        }
    }

    pub(super) fn encode(&self, rows: &mut Rows, section: u8) {
        rows.put_map(list(section), &self.by_key, |rows, key, attempt| {
            rows.write((), |w| {
                w.bytes(key);
                w.time(attempt.first_at);
                w.u64(attempt.positions.len() as u64);
                attempt
                    .positions
                    .iter()
                    .for_each(|position| w.u64(*position));
            });
        });
    }

    /// Reads the next attempt from a snapshot row.
    pub(super) fn restore(&mut self, r: &mut Reader<'_>) -> Result<(), RestoreError> {
        let key = r
            .bytes()?
            .try_into()
            .map_err(|_| RestoreError::Row("receive attempt"))?;
        let first_at = r.time()?;
        let count = r.u64()?;
        let positions = (0..count).map(|_| r.u64()).collect::<Result<_, _>>()?;
        self.insert(first_at, key, positions);
        Ok(())
    }
}

impl Measure for Attempts {
    fn size(&self) -> StateSize {
        let Self { by_key, by_time } = self;
        by_key.size() + by_time.size() + StateSize::of_memory(by_key.len() as u64 * POSITIONS_BYTES)
    }
}
