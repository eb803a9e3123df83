//! Adapts a worker's concurrency and prefetching to its handler's failures and speed.

use std::ops::RangeInclusive;
use std::time::Duration;

/// The concurrency limit that the first failure halves.
const FAILING_MAX: usize = 1_024;
/// Prefetches only as many batches as the free slots can process in this time.
const PREFETCH_TIME_MAX: Duration = Duration::from_millis(50);
const PREFETCH_BATCHES_MAX: usize = 64;
const PREFETCH_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BatchStats {
    pub(super) has_settled: bool,
    pub(super) has_failed: bool,
    pub(super) elapsed: Duration,
    pub(super) bytes: usize,
}

pub(super) struct Limiter {
    max: usize,
    /// Moving averages of a batch's duration and size.
    elapsed: Option<Duration>,
    bytes: usize,
}

impl Default for Limiter {
    fn default() -> Self {
        Self {
            max: usize::MAX,
            elapsed: None,
            bytes: 0,
        }
    }
}

impl Limiter {
    /// How many more batches may start.
    pub(super) fn capacity(&self, range: &RangeInclusive<usize>, running: usize) -> usize {
        let max = self.max.max(*range.start()).min(*range.end());
        max.saturating_sub(running)
    }

    /// How many batches to receive beyond those for `free` slots. Zero until a batch has finished.
    pub(super) fn prefetch(&self, free: usize) -> usize {
        let Some(elapsed) = self.elapsed else {
            return 0;
        };
        let batches_per_slot = PREFETCH_TIME_MAX.as_micros() / elapsed.as_micros().max(1);
        let batches_per_slot = usize::try_from(batches_per_slot).unwrap_or(usize::MAX);
        let fit = PREFETCH_BYTES_MAX / self.bytes.max(1);
        batches_per_slot
            .saturating_mul(free)
            .min(fit)
            .min(PREFETCH_BATCHES_MAX)
    }

    /// Halves the limit after a failure, and raises it by one after a success.
    pub(super) fn observe(&mut self, range: &RangeInclusive<usize>, stats: BatchStats) {
        self.max = if stats.has_failed {
            (self.max.min(*range.end()).min(FAILING_MAX) / 2).max(1)
        } else {
            self.max.saturating_add(1)
        };
        self.elapsed = Some(
            self.elapsed
                .map_or(stats.elapsed, |elapsed| (elapsed * 7 + stats.elapsed) / 8),
        );
        self.bytes = (self.bytes * 7 + stats.bytes) / 8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANY: RangeInclusive<usize> = 1..=usize::MAX;

    fn stats(ms: u64, bytes: usize, has_failed: bool) -> BatchStats {
        BatchStats {
            has_settled: !has_failed,
            has_failed,
            elapsed: Duration::from_millis(ms),
            bytes,
        }
    }

    #[test]
    fn prefetches_only_for_fast_handlers() {
        let mut limiter = Limiter::default();
        assert_eq!(limiter.prefetch(8), 0);
        limiter.observe(&ANY, stats(10, 1_000, false));
        assert_eq!(limiter.prefetch(8), 40);
        for _ in 0..100 {
            limiter.observe(&ANY, stats(1, 16 << 20, false));
        }
        assert_eq!(limiter.prefetch(8), 1);
        for _ in 0..100 {
            limiter.observe(&ANY, stats(60, 10, false));
        }
        assert_eq!(limiter.prefetch(8), 0);
    }

    #[test]
    fn failures_lower_the_concurrency_limit() {
        let mut limiter = Limiter::default();
        assert_eq!(limiter.capacity(&ANY, 5), usize::MAX - 5);
        for _ in 0..20 {
            limiter.observe(&ANY, stats(1, 1, true));
        }
        assert_eq!(
            (limiter.capacity(&ANY, 0), limiter.capacity(&ANY, 1)),
            (1, 0)
        );
        assert_eq!(limiter.capacity(&(10..=80), 0), 10);
        limiter.observe(&ANY, stats(1, 1, false));
        assert_eq!(limiter.capacity(&ANY, 0), 2);
    }
}
