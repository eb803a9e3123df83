//! The rate limiter of all layers: a token bucket that can go into debt and accepts refunds.
//!
//! It never reads a clock or sleeps. Callers pass the time, normally Tokio's, so tests and the simulator control it.
//! The bucket is gardal's, because governor and ratelimit support neither debt nor refunds.

use std::fmt;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use gardal::{AtomicStorage, Clock, Limit, RawTokenBucket};

/// The fraction of a token that floating-point rounding may lose.
const ROUNDING_TOLERANCE: f64 = 1e-3;
/// The longest reported delay. Adding it to an instant cannot overflow.
const DELAY_SECS_MAX: f64 = u32::MAX as f64;

/// A clock that shows the time that the caller passed, in seconds.
struct FixedClock(f64);

impl Clock for FixedClock {
    fn now(&self) -> f64 {
        self.0
    }
}

/// A token bucket. Threads can share it without a lock.
pub struct RateLimiter {
    bucket: RawTokenBucket<AtomicStorage, FixedClock>,
    limit: Limit,
    created: Instant,
    /// How much faster than real time the bucket's clock runs. It is 1, unless the rate exceeds gardal's 32 bits.
    speedup: f64,
}

impl RateLimiter {
    /// Creates a full bucket that holds `burst` tokens, at most `u32::MAX`. A rate or burst of 0 counts as 1.
    pub fn new(per_second: u64, burst: u64, now: impl Into<Instant>) -> Self {
        let speedup = per_second.div_ceil(u32::MAX.into()).max(1);
        let limit = Limit::per_second_and_burst(clamp(per_second / speedup), clamp(burst));
        Self {
            bucket: RawTokenBucket::with_zero_time(f64::NEG_INFINITY),
            limit,
            created: now.into(),
            speedup: speedup as f64,
        }
    }

    /// The number of tokens that can be spent without going into debt.
    pub fn available(&self, now: impl Into<Instant>) -> u64 {
        (self.balance(now) + ROUNDING_TOLERANCE) as u64
    }

    /// Whether the bucket is full, so that a new one could replace it.
    pub fn is_full(&self, now: impl Into<Instant>) -> bool {
        self.available(now) >= self.limit.burst().get().into()
    }

    /// The time until a token is available; `None` if one is available now.
    pub fn delay(&self, now: impl Into<Instant>) -> Option<Duration> {
        let missing = 1.0 - self.balance(now);
        let secs = missing / (self.limit.rate_per_second() * self.speedup);
        (missing > ROUNDING_TOLERANCE).then(|| Duration::from_secs_f64(secs.min(DELAY_SECS_MAX)))
    }

    /// Spends tokens, even if that leaves the bucket in debt. One call adds at most `u32::MAX` beyond the burst.
    pub fn spend(&self, tokens: u64, now: impl Into<Instant>) {
        let (clock, burst) = (self.clock(now), u64::from(self.limit.burst().get()));
        // gardal lends at most one burst per call. That empties the bucket, so a larger burst for the rest adds no tokens.
        let unbounded = self.limit.with_burst(NonZeroU32::MAX);
        for (tokens, limit) in [
            (tokens.min(burst), self.limit),
            (tokens.saturating_sub(burst), unbounded),
        ] {
            if tokens > 0 {
                // Cannot fail: the amount is within the limit's burst.
                let _ = self
                    .bucket
                    .consume_with_borrow(clamp(tokens), &clock, &limit);
            }
        }
    }

    /// Spends tokens, and returns how long the caller must wait to stay within the rate.
    pub fn reserve(&self, tokens: u64, now: impl Into<Instant>) -> Duration {
        let now = now.into();
        self.spend(tokens, now);
        self.delay(now).unwrap_or_default()
    }

    /// Returns tokens that were spent but not used.
    pub fn refund(&self, tokens: u64) {
        if tokens > 0 {
            self.bucket.add_tokens(tokens as f64, &self.limit);
        }
    }

    fn balance(&self, now: impl Into<Instant>) -> f64 {
        self.bucket.balance(&self.clock(now), &self.limit)
    }

    fn clock(&self, now: impl Into<Instant>) -> FixedClock {
        FixedClock(
            now.into()
                .saturating_duration_since(self.created)
                .as_secs_f64()
                * self.speedup,
        )
    }
}

impl fmt::Debug for RateLimiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.limit.fmt(f)
    }
}

fn clamp(count: u64) -> NonZeroU32 {
    NonZeroU32::new(count.try_into().unwrap_or(u32::MAX)).unwrap_or(NonZeroU32::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn exactly_one_burst_is_available_after_any_idle_time() {
        for (rate, idle_secs) in [(1, 0), (3, 0), (7, 60), (1_000, 86_400)] {
            let start = Instant::now();
            let limiter = RateLimiter::new(rate, rate, start);
            let now = start + SECOND * idle_secs;
            for left in (1..=rate).rev() {
                assert_eq!((limiter.available(now), limiter.delay(now)), (left, None));
                limiter.spend(1, now);
            }
            assert!(limiter.delay(now).is_some() && !limiter.is_full(now + SECOND / 2));
            assert!(limiter.is_full(now + SECOND));
        }
    }

    #[test]
    fn debt_is_repaid_at_the_rate() {
        let now = Instant::now();
        let limiter = RateLimiter::new(100, 10, now);
        assert_eq!(limiter.reserve(509, now), SECOND * 5);
        assert_eq!(limiter.reserve(100, now + SECOND * 2), SECOND * 4);
        assert_eq!(limiter.available(now + SECOND * 6), 1);
    }

    #[test]
    fn refund_does_not_exceed_the_burst() {
        let now = Instant::now();
        let limiter = RateLimiter::new(3, 5, now);
        limiter.spend(5, now);
        limiter.refund(2);
        assert_eq!(limiter.available(now), 2);
        limiter.refund(100);
        limiter.spend(1, now);
        assert_eq!(limiter.available(now), 4);
    }

    #[test]
    fn rate_above_32_bits_is_exact() {
        let now = Instant::now();
        let limiter = RateLimiter::new(8 << 30, 1, now);
        assert_eq!(limiter.reserve(1 << 30, now).as_micros(), 125_000);
    }

    #[test]
    fn extreme_values_give_a_bounded_delay() {
        let start = Instant::now();
        for (rate, burst) in [(0, 0), (1, u64::MAX), (u64::MAX, 0), (u64::MAX, u64::MAX)] {
            let limiter = RateLimiter::new(rate, burst, start + SECOND);
            for now in [start, start + SECOND * u32::MAX, start] {
                let delay = limiter.reserve(u64::MAX, now);
                assert!(delay <= SECOND * u32::MAX, "{rate} {burst}");
            }
            assert_eq!(limiter.available(start), 0, "{rate} {burst}");
            limiter.refund(u64::MAX);
        }
    }
}
