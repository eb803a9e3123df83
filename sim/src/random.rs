//! The simulator's seeded randomness. Each purpose has its own generator, so that an extra draw from one does not
//! affect the others.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::RangeInclusive;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// A seeded random number generator.
pub(crate) struct Random(StdRng);

impl Random {
    /// Derives the generator for a purpose from the seed.
    pub(crate) fn new(seed: u64, purpose: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        (seed, purpose).hash(&mut hasher);
        Self(StdRng::seed_from_u64(hasher.finish()))
    }

    /// A uniformly distributed number in the range.
    pub(crate) fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.0.random_range(range)
    }

    /// A random index below `length`, which must not be zero.
    pub(crate) fn index(&mut self, length: usize) -> usize {
        self.0.random_range(0..length)
    }

    /// True with a probability of `times` in 1,000.
    pub(crate) fn per_mille(&mut self, times: u64) -> bool {
        self.0.random_range(0..1_000) < times
    }
}
