//! Slows a streamed request or response to an account's byte rate.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use levada_types::AccountId;
use tokio::time::{Sleep, sleep};

use crate::quotas::Quotas;

/// Limits the rate of one stream.
#[derive(Debug)]
pub struct RateLimiter {
    quotas: Quotas,
    account: AccountId,
    pause: Option<Pin<Box<Sleep>>>,
}

impl RateLimiter {
    /// Creates a limiter for a stream that counts against `account`.
    pub fn new(quotas: &Quotas, account: AccountId) -> Self {
        Self {
            quotas: quotas.clone(),
            account,
            pause: None,
        }
    }

    /// Ready when the next frame may be transferred.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while let Some(delay) = self.quotas.stream_delay(self.account) {
            let pause = self.pause.get_or_insert_with(|| Box::pin(sleep(delay)));
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        self.pause = None;
        Poll::Ready(())
    }

    /// Counts a transferred frame.
    pub fn charge(&self, bytes: usize) {
        self.quotas.charge_bytes(self.account, bytes as u64);
    }
}
