//! Limits the rate of transfers in the background, so that they leave processors and disk to the requests of clients.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How far a transfer may fall behind its rate and catch up: one that was slow for a moment may be faster afterwards.
const CATCH_UP: Duration = Duration::from_millis(50);

/// A rate that all its callers share.
pub(crate) struct Throttle {
    bytes_per_s: u64,
    /// When the bytes that were counted so far have had their time by the rate.
    free_at: Mutex<Instant>,
}

impl Throttle {
    pub(crate) fn new(bytes_per_s: u64) -> Self {
        Self {
            bytes_per_s,
            free_at: Mutex::new(Instant::now()),
        }
    }

    /// Counts these bytes, and waits for as long as they take by the rate.
    pub(crate) async fn keep(&self, bytes: usize) {
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_s as f64);
        let until = {
            let mut free_at = self.free_at.lock().unwrap_or_else(PoisonError::into_inner);
            let now = Instant::now();
            *free_at = (*free_at).max(now.checked_sub(CATCH_UP).unwrap_or(now)) + cost;
            *free_at
        };
        tokio::time::sleep_until(until).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn everyone_together_keeps_the_rate() {
        let throttle = Throttle::new(100_000);
        let began = Instant::now();
        let turns = (0..20).map(|_| async {
            for _ in 0..10 {
                throttle.keep(1_000).await;
            }
        });
        futures::future::join_all(turns).await;
        let took = began.elapsed();
        let paid = Duration::from_secs(2);
        assert!(
            took >= paid - CATCH_UP && took <= paid + Duration::from_millis(20),
            "{took:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_is_not_saved_up() {
        let throttle = Throttle::new(100_000);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let began = Instant::now();
        throttle.keep(100_000).await;
        assert!(
            began.elapsed() >= Duration::from_secs(1) - CATCH_UP,
            "{:?}",
            began.elapsed()
        );
    }
}
