//! A set of log positions that uses about one bit per position, as long as the positions are close together.

use std::collections::BTreeMap;

use crate::size::{Measure, StateSize};

const WORD_BITS: u64 = u64::BITS as u64;

/// The nonzero words of a bitmap, by word index.
#[derive(Default)]
pub(super) struct PositionSet(BTreeMap<u64, u64>);

fn word_and_mask(position: u64) -> (u64, u64) {
    (position / WORD_BITS, 1 << (position % WORD_BITS))
}

impl PositionSet {
    pub(super) fn insert(&mut self, position: u64) {
        let (word, mask) = word_and_mask(position);
        *self.0.entry(word).or_default() |= mask;
    }

    pub(super) fn remove(&mut self, position: u64) {
        let (word, mask) = word_and_mask(position);
        if let Some(bits) = self.0.get_mut(&word) {
            *bits &= !mask;
            if *bits == 0 {
                self.0.remove(&word);
            }
        }
    }

    pub(super) fn contains(&self, position: u64) -> bool {
        let (word, mask) = word_and_mask(position);
        self.0.get(&word).is_some_and(|bits| bits & mask != 0)
    }
}

impl Measure for PositionSet {
    fn size(&self) -> StateSize {
        self.0.size()
    }
}
