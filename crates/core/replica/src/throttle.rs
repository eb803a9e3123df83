//! Limits the rate of background transfers, so that they leave CPU and disk bandwidth for client requests.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum idle time that a transfer may make up for by briefly exceeding the rate.
const BURST_ALLOWANCE: Duration = Duration::from_millis(50);

/// A rate limit shared by all its callers.
pub(crate) struct Throttle {
    bytes_per_s: u64,
    /// The time at which all bytes counted so far would have been transferred at the configured rate.
    free_at: Mutex<Instant>,
}

impl Throttle {
    pub(crate) fn new(bytes_per_s: u64) -> Self {
        Self {
            bytes_per_s,
            free_at: Mutex::new(Instant::now()),
        }
    }

    /// Counts `bytes` against the limit, and waits until the rate allows them.
    pub(crate) async fn acquire(&self, bytes: usize) {
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_s as f64);
        let until = {
            let mut free_at = self.free_at.lock().unwrap_or_else(PoisonError::into_inner);
            let now = Instant::now();
            *free_at = (*free_at).max(now.checked_sub(BURST_ALLOWANCE).unwrap_or(now)) + cost;
            *free_at
        };
        tokio::time::sleep_until(until).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_callers_share_the_rate() {
        let throttle = Throttle::new(100_000);
        let started = Instant::now();
        let callers = (0..20).map(|_| async {
            for _ in 0..10 {
                throttle.acquire(1_000).await;
            }
        });
        futures::future::join_all(callers).await;
        let took = started.elapsed();
        let paid = Duration::from_secs(2);
        assert!(
            took >= paid - BURST_ALLOWANCE && took <= paid + Duration::from_millis(20),
            "{took:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn idle_time_does_not_allow_a_larger_burst() {
        let throttle = Throttle::new(100_000);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let started = Instant::now();
        throttle.acquire(100_000).await;
        assert!(
            started.elapsed() >= Duration::from_secs(1) - BURST_ALLOWANCE,
            "{:?}",
            started.elapsed()
        );
    }
}
