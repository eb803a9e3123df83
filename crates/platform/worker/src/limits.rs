//! The size of a batch, and the delay before a retry.

use std::time::Duration;

/// The fraction by which a delay varies, so that workers that fail together do not retry together.
const JITTER: f64 = 0.15;

/// The maximum size of a batch. A record that exceeds it forms a batch of its own, so that it cannot block its source.
#[derive(Clone, Copy, Debug)]
pub struct BatchLimit {
    /// The number of records.
    pub records: usize,
    /// Their total size.
    pub bytes: usize,
}

impl BatchLimit {
    /// How many of the leading `records` form the next batch.
    pub fn fit<T>(self, records: &[T], size: impl Fn(&T) -> usize) -> usize {
        let mut bytes = 0;
        let fitting = records.iter().take(self.records).take_while(|record| {
            bytes += size(record);
            bytes <= self.bytes
        });
        fitting.count().max(1).min(records.len())
    }
}

/// Exponential backoff.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
}

impl Backoff {
    /// Delays that double from `first` up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// The delay after this many consecutive failures.
    pub fn delay(self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
        self.first.saturating_mul(factor).min(self.max)
    }

    /// [`Self::delay`] with random jitter.
    pub fn jittered(self, failures: u32) -> Duration {
        self.delay(failures)
            .mul_f64(1.0 + rand::random_range(-JITTER..JITTER))
    }
}
