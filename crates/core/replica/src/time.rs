//! The source of the leader's timestamps: a clock that never goes backwards and never stops.
//!
//! A partition's time is normally cluster time. If that is behind the last applied timestamp, because a majority's
//! clocks were set back, the partition continues from that timestamp at the rate of the monotonic clock.

use levada_types::Timestamp;
use tokio::time::Instant;

/// One partition's clock on this node.
#[derive(Debug)]
pub(crate) struct PartitionClock {
    last: Timestamp,
    observed_at: Instant,
}

impl PartitionClock {
    pub(crate) fn new() -> Self {
        Self {
            last: Timestamp::ZERO,
            observed_at: Instant::now(),
        }
    }

    /// Records the timestamp of an applied entry.
    pub(crate) fn observe(&mut self, timestamp: Timestamp) {
        self.observe_at(timestamp, Instant::now());
    }

    /// The partition's current time.
    pub(crate) fn now(&self, cluster_time: Timestamp) -> Timestamp {
        self.now_at(cluster_time, Instant::now())
    }

    fn observe_at(&mut self, timestamp: Timestamp, monotonic: Instant) {
        // Only a timestamp ahead of the clock's extrapolated time moves the clock. An older one, such as that of a
        // replayed entry, must not set it back.
        if timestamp >= self.extrapolate(monotonic) {
            self.last = timestamp;
            self.observed_at = monotonic;
        }
    }

    fn now_at(&self, cluster_time: Timestamp, monotonic: Instant) -> Timestamp {
        cluster_time.max(self.extrapolate(monotonic))
    }

    fn extrapolate(&self, monotonic: Instant) -> Timestamp {
        self.last + monotonic.saturating_duration_since(self.observed_at)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn time_advances_monotonically_when_cluster_time_is_behind() {
        let start = Instant::now();
        let mut clock = PartitionClock {
            last: Timestamp::ZERO,
            observed_at: start,
        };
        clock.observe_at(Timestamp::from_millis(1_000_000), start);
        let later = start + Duration::from_millis(250);
        let wall = Timestamp::from_millis(5);
        assert_eq!(clock.now_at(wall, later), Timestamp::from_millis(1_000_250));
    }

    #[test]
    fn older_timestamp_does_not_set_time_back() {
        let start = Instant::now();
        let mut clock = PartitionClock {
            last: Timestamp::ZERO,
            observed_at: start,
        };
        clock.observe_at(Timestamp::from_millis(1_000), start);
        clock.observe_at(Timestamp::from_millis(900), start);
        assert_eq!(
            clock.now_at(Timestamp::ZERO, start),
            Timestamp::from_millis(1_000)
        );
    }

    #[test]
    fn cluster_time_is_used_when_it_is_ahead() {
        let start = Instant::now();
        let clock = PartitionClock {
            last: Timestamp::from_millis(7),
            observed_at: start,
        };
        assert_eq!(
            clock.now_at(Timestamp::from_millis(9_000), start),
            Timestamp::from_millis(9_000)
        );
    }
}
