//! Pauses between attempts: they double up to a bound, with jitter, so that supervisors that lost a node at the same time do
//! not all come back at the same time.

use std::time::Duration;

/// Counts failures in a row.
#[derive(Debug)]
pub(crate) struct Pause {
    min: Duration,
    max: Duration,
    failures: u32,
}

impl Pause {
    pub(crate) const fn new(min: Duration, max: Duration) -> Self {
        Self {
            min,
            max,
            failures: 0,
        }
    }

    /// The next one: from half of the doubled time to all of it.
    pub(crate) fn next(&mut self) -> Duration {
        let doubled = 2_u32.saturating_pow(self.failures);
        self.failures = self.failures.saturating_add(1);
        let due = self.min.saturating_mul(doubled).min(self.max);
        due.mul_f64(0.5 + rand::random::<f64>() / 2.0)
    }

    /// Whether more than one attempt in a row has failed.
    pub(crate) const fn has_failed_often(&self) -> bool {
        self.failures > 0
    }

    /// Something succeeded.
    pub(crate) const fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_to_their_bound_and_begin_anew() {
        let (min, max) = (Duration::from_millis(100), Duration::from_secs(5));
        let mut pause = Pause::new(min, max);
        for doubled in [1, 2, 4, 8, 16, 32] {
            let found = pause.next();
            assert!(found >= min * doubled / 2 && found <= min * doubled);
        }
        assert!((0..40).all(|_| pause.next() <= max));
        pause.reset();
        assert!(pause.next() <= min);
    }
}
