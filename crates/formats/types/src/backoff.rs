//! Exponential backoff for the commands and tools that call a node. Service workers use `RetryPolicy` instead.

use std::time::Duration;

/// Delays that double with each consecutive failure, up to a maximum.
#[derive(Clone, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// Creates a backoff whose first delay is `min`.
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self {
            min,
            max,
            failures: 0,
        }
    }

    /// Counts a failure and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let factor = 2_u32.saturating_pow(self.failures);
        self.failures = self.failures.saturating_add(1);
        self.min.saturating_mul(factor).min(self.max)
    }

    /// Like [`Self::next_delay`], but shortened by up to half, so that clients that failed together do not retry together.
    /// `random` is between 0 and 1.
    pub fn next_jittered(&mut self, random: f64) -> Duration {
        self.next_delay()
            .mul_f64(0.5 + random.clamp(0.0, 1.0) / 2.0)
    }

    /// Whether a failure was counted since the last reset.
    pub const fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// Restarts at the minimum delay, after a success.
    pub const fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN: Duration = Duration::from_millis(100);
    const MAX: Duration = Duration::from_secs(5);

    #[test]
    fn delays_double_up_to_the_maximum_and_restart_after_a_reset() {
        let mut backoff = Backoff::new(MIN, MAX);
        let delays: Vec<Duration> = (0..40).map(|_| backoff.next_delay()).collect();
        assert_eq!(delays[..3], [MIN, MIN * 2, MIN * 4]);
        assert_eq!(delays[39], MAX);
        assert!(delays.is_sorted());
        assert!(backoff.has_failed());
        backoff.reset();
        assert!(!backoff.has_failed());
        assert_eq!(backoff.next_delay(), MIN);
    }

    #[test]
    fn jitter_shortens_a_delay_by_at_most_half() {
        let mut backoff = Backoff::new(MIN, MAX);
        for factor in [1, 2, 4, 8, 16, 32] {
            assert_eq!(backoff.clone().next_jittered(0.0), MIN * factor / 2);
            assert_eq!(backoff.next_jittered(1.0), MIN * factor);
        }
        assert!((0..40).all(|_| backoff.next_jittered(1.0) <= MAX));
        backoff.reset();
        assert_eq!(backoff.next_jittered(0.0), MIN / 2);
    }
}
