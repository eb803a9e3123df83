//! Distinguishes a shard's records from those that a restore or recovery has lost (ADR 63).
//!
//! A shard's positions stay contiguous. Each restore starts an epoch, identified by its time in milliseconds, and every
//! external reference to a position also carries an epoch. The first epoch is 0.

use crate::proto::{ShardEpoch, ShardRow};

impl ShardRow {
    /// The shard's current epoch: the time of its last restore in milliseconds, or 0 if it was never restored.
    pub fn epoch(&self) -> u64 {
        self.epoch_of(u64::MAX)
    }

    /// The epoch in which the record at `position` was written: the time of the preceding restore, or 0 if none.
    pub fn epoch_of(&self, position: u64) -> u64 {
        self.epochs
            .iter()
            .rfind(|epoch| epoch.first <= position)
            .map_or(0, |epoch| epoch.at)
    }

    /// The position at which a reader resumes, given the `position` that it saved at the epoch or time `as_of`. If a
    /// later restore lost that position, the reader resumes at the first record written after the restore.
    pub fn resume_position(&self, position: u64, as_of: u64) -> u64 {
        self.epochs
            .iter()
            .find(|epoch| epoch.at > as_of)
            .map_or(position, |epoch| position.min(epoch.first))
    }

    pub(super) fn start_epoch(&mut self, at: u64, first: u64) {
        let at = at.max(self.epoch() + 1);
        self.epochs.retain(|epoch| epoch.first < first);
        self.epochs.push(ShardEpoch { at, first });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reader_at_lost_position_resumes_at_start_of_next_epoch() {
        let mut shard = ShardRow::default();
        shard.start_epoch(1_000, 11);
        shard.start_epoch(2_000, 21);
        assert_eq!(
            [10, 11, 20, 21].map(|at| shard.epoch_of(at)),
            [0, 1_000, 1_000, 2_000]
        );
        let readers = [
            (5, 0),
            (15, 0),
            (15, 1_000),
            (99, 1_000),
            (99, 1_500),
            (99, 2_000),
        ];
        assert_eq!(
            readers.map(|(at, epoch)| shard.resume_position(at, epoch)),
            [5, 11, 15, 21, 21, 99]
        );
    }

    #[test]
    fn epochs_increase_even_if_the_clock_does_not() {
        let mut shard = ShardRow::default();
        shard.start_epoch(1_000, 11);
        shard.start_epoch(900, 11);
        assert_eq!(
            (shard.epoch(), shard.resume_position(99, 1_000)),
            (1_001, 11)
        );
    }
}
