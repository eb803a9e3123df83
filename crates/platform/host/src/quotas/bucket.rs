//! A token bucket that can go into debt, because the size of a response and the traffic of peers are known only afterwards.

use std::time::Duration;

use tokio::time::Instant;

/// Holds at most one second's budget.
#[derive(Debug)]
pub(super) struct Bucket {
    /// Tokens per second; None is unlimited.
    rate: Option<u64>,
    balance: f64,
    updated: Instant,
    /// Tokens spent since the last call of [`Self::sample`].
    spent: u64,
    /// Tokens spent per second, as of that call.
    pub(super) usage: u64,
}

impl Bucket {
    pub(super) fn new(rate: Option<u64>, now: Instant) -> Self {
        Self {
            rate,
            balance: rate.unwrap_or(0) as f64,
            updated: now,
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
        let secs = (1.0 - self.balance_at(now)) / self.rate? as f64;
        (secs > 0.0).then(|| Duration::try_from_secs_f64(secs).unwrap_or(Duration::MAX))
    }

    pub(super) fn spend(&mut self, tokens: u64, now: Instant) {
        self.balance = self.balance_at(now) - tokens as f64;
        self.updated = self.updated.max(now);
        self.spent = self.spent.saturating_add(tokens);
    }

    pub(super) fn refund(&mut self, tokens: u64) {
        self.balance += tokens as f64;
        self.spent = self.spent.saturating_sub(tokens);
    }

    pub(super) fn sample(&mut self, elapsed: Duration) {
        self.usage =
            (std::mem::take(&mut self.spent) as f64 / elapsed.as_secs_f64()).round() as u64;
    }

    fn balance_at(&self, now: Instant) -> f64 {
        let rate = self.rate.unwrap_or(0) as f64;
        rate.min(self.balance + rate * (now - self.updated).as_secs_f64())
    }
}
