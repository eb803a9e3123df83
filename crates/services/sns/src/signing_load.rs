//! Measures how busy a pool of signing threads is, for `/metrics` and `levada doctor`.

use std::time::Duration;

use tokio::time::Instant;

/// The time constant of the moving average. A burst of a few seconds does not count as a bottleneck.
const AVERAGING_PERIOD: Duration = Duration::from_secs(10);

/// The number of signatures, and an exponential moving average of the threads that were computing one.
#[derive(Debug, Default)]
pub(crate) struct SigningLoad {
    pub(crate) signatures: u64,
    /// The time of the last signature, and the average at that time.
    last: Option<(Instant, f64)>,
}

impl SigningLoad {
    /// Records a signature that finished at `now`.
    pub(crate) fn record(&mut self, now: Instant, elapsed: Duration) {
        self.signatures += 1;
        self.last = Some((now, self.busy_threads(now) + 1.0 - decay(elapsed)));
    }

    pub(crate) fn busy_threads(&self, now: Instant) -> f64 {
        self.last.map_or(0.0, |(at, average)| {
            average * decay(now.saturating_duration_since(at))
        })
    }
}

fn decay(elapsed: Duration) -> f64 {
    (-elapsed.div_duration_f64(AVERAGING_PERIOD)).exp()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_thread_average_rises_under_load_then_decays() {
        let (mut load, mut now) = (SigningLoad::default(), Instant::now());
        for count in 0..6_000 {
            now += Duration::from_millis(10);
            load.record(now, Duration::from_millis(8));
            assert!(count > 100 || load.busy_threads(now) < 0.1);
        }
        assert!((load.busy_threads(now) - 0.8).abs() < 0.01);
        assert!(load.busy_threads(now + Duration::from_secs(60)) < 0.01);
    }
}
