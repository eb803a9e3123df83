//! Counts the records that are later than the watermark delay permits. Pure.
//!
//! Flink omits such a record from the windows that it has already emitted. Which those are depends on timing, so the count
//! is an upper bound.

use std::collections::BTreeMap;
use std::time::Duration;

/// The late records of one stream.
#[derive(Default)]
pub(crate) struct LateRecords {
    pub(crate) wait: Duration,
    /// The latest event time in each shard.
    newest_ms: BTreeMap<String, i64>,
    /// The latest event time in any shard when the reader had last caught up. An idle shard's watermark follows the others.
    caught_up_ms: Option<i64>,
    pub(crate) count: u64,
    /// The longest time by which a late record was behind.
    pub(crate) worst: Duration,
}

impl LateRecords {
    pub(crate) fn new(wait: Duration) -> Self {
        Self {
            wait,
            ..Self::default()
        }
    }

    /// Examines the event times of a shard's next records.
    pub(crate) fn add(&mut self, shard: &str, times_ms: impl Iterator<Item = i64>) {
        let newest_ms = self.newest_ms.entry(shard.to_owned()).or_insert(i64::MIN);
        *newest_ms = self
            .caught_up_ms
            .map_or(*newest_ms, |ms| ms.max(*newest_ms));
        for time_ms in times_ms {
            *newest_ms = time_ms.max(*newest_ms);
            let behind = Duration::from_millis(newest_ms.abs_diff(time_ms));
            if behind > self.wait {
                self.count += 1;
                self.worst = self.worst.max(behind);
            }
        }
    }

    /// Records that every shard has been read to its end.
    pub(crate) fn set_caught_up(&mut self) {
        self.caught_up_ms = self.newest_ms.values().copied().max();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_is_compared_within_its_shard_and_new_records_across_shards() {
        let mut late = LateRecords::new(Duration::from_secs(10));
        late.add("a", [100_000, 90_000, 89_999].into_iter());
        late.add("b", [1_000].into_iter());
        assert_eq!(late.count, 1);
        late.set_caught_up();
        late.add("b", [2_000, 95_000].into_iter());
        assert_eq!((late.count, late.worst), (2, Duration::from_secs(98)));
    }
}
