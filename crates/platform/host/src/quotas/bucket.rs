//! The budget of one rate quota, and its measured usage.
//!
//! It can go into debt, because the size of a response and the traffic of peers are known only afterwards.

use std::time::Duration;

use levada_types::RateLimiter;
use tokio::time::Instant;

/// Holds at most one second's budget.
#[derive(Debug)]
pub(super) struct Bucket {
    /// Tokens per second; None is unlimited.
    rate: Option<u64>,
    limiter: Option<RateLimiter>,
    /// Tokens spent since the last call of [`Self::sample`].
    spent: u64,
    /// Tokens spent per second, as of that call.
    pub(super) usage: u64,
}

impl Bucket {
    pub(super) fn new(rate: Option<u64>, now: Instant) -> Self {
        Self {
            rate,
            limiter: rate.map(|rate| RateLimiter::new(rate, rate, now)),
            spent: 0,
            usage: 0,
        }
    }

    /// A new rate cancels any debt.
    pub(super) fn set_rate(&mut self, rate: Option<u64>, now: Instant) {
        if rate != self.rate {
            *self = Self::new(rate, now);
        }
    }

    /// The time until a token is available; None if one is available now.
    pub(super) fn delay(&self, now: Instant) -> Option<Duration> {
        self.limiter.as_ref()?.delay(now)
    }

    pub(super) fn spend(&mut self, tokens: u64, now: Instant) {
        if let Some(limiter) = &self.limiter {
            limiter.spend(tokens, now);
        }
        self.spent = self.spent.saturating_add(tokens);
    }

    pub(super) fn refund(&mut self, tokens: u64) {
        if let Some(limiter) = &self.limiter {
            limiter.refund(tokens);
        }
        self.spent = self.spent.saturating_sub(tokens);
    }

    pub(super) fn sample(&mut self, elapsed: Duration) {
        self.usage =
            (std::mem::take(&mut self.spent) as f64 / elapsed.as_secs_f64()).round() as u64;
    }
}
