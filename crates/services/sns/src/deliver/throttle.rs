//! The rate limiter for a subscription's `maxReceivesPerSecond`.
//!
//! It is a token bucket whose capacity is a tenth of a second's tokens. Unused tokens are returned.

use std::num::NonZeroU32;
use std::time::Duration;

use tokio::time::Instant;

/// The bucket's capacity is one second's tokens divided by this number.
const BURSTS_PER_SECOND: f64 = 10.0;

#[derive(Debug)]
pub(crate) struct Throttle {
    /// Tokens added per second, or `None` if the rate is unlimited.
    per_second: Option<f64>,
    tokens: f64,
    refilled_at: Instant,
}

impl Throttle {
    pub(crate) fn new(per_second: Option<NonZeroU32>, now: Instant) -> Self {
        Self {
            per_second: per_second.map(|rate| f64::from(rate.get())),
            tokens: 1.0,
            refilled_at: now,
        }
    }

    /// Takes up to `max` tokens.
    pub(crate) fn take(&mut self, max: usize, now: Instant) -> usize {
        let Some(per_second) = self.per_second else {
            return max;
        };
        let capacity = (per_second / BURSTS_PER_SECOND).max(1.0);
        let gained = (now - self.refilled_at).as_secs_f64() * per_second;
        self.refilled_at = now;
        self.tokens = (self.tokens + gained).min(capacity);
        let taken = max.min(self.tokens as usize);
        self.tokens -= taken as f64;
        taken
    }

    /// Puts unused tokens back.
    pub(crate) fn put_back(&mut self, count: usize) {
        self.tokens += count as f64;
    }

    /// Time until the next token can be taken.
    pub(crate) fn wait(&self) -> Duration {
        let Some(per_second) = self.per_second else {
            return Duration::ZERO;
        };
        // Rounded up, or a waiter would wake a nanosecond early and wait again.
        Duration::from_secs_f64((1.0 - self.tokens).max(0.0) / per_second)
            + Duration::from_millis(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_sent(secs: u64, rate: u32, max: usize) -> usize {
        let started = Instant::now();
        let mut throttle = Throttle::new(NonZeroU32::new(rate), started);
        let mut now = started;
        let mut sent = 0;
        while now - started < Duration::from_secs(secs) {
            match throttle.take(max, now) {
                0 => now += throttle.wait(),
                taken => sent += taken,
            }
        }
        sent
    }

    #[test]
    fn throughput_matches_the_rate_limit() {
        assert!((10..=11).contains(&count_sent(10, 1, 10)));
        assert!((95..=101).contains(&count_sent(10, 10, 10)));
        assert!((9_000..=10_100).contains(&count_sent(10, 1_000, 10)));
    }

    #[test]
    fn throttle_grants_only_available_tokens_unless_unlimited() {
        let now = Instant::now();
        assert_eq!(Throttle::new(None, now).take(7, now), 7);
        let mut throttle = Throttle::new(NonZeroU32::new(1), now);
        assert_eq!(throttle.take(5, now), 1);
        assert_eq!(throttle.take(5, now), 0);
        throttle.put_back(1);
        assert_eq!(throttle.take(5, now), 1);
    }
}
