//! Enforces AWS's read limits of a shard, five calls and 2 MiB per second, for callers that opt in. The leader counts
//! in memory, so a new leader starts from zero.

use std::collections::HashMap;
use std::sync::Mutex;

use levada_types::limits::{SHARD_READ_BYTES_PER_S, SHARD_READS_PER_S};
use levada_types::{LogId, Timestamp};

/// Maximum number of tracked shards. At the limit, shards without outstanding usage are evicted.
const TRACKED_SHARDS_MAX: usize = 16_384;

/// The recent reads of one shard. A response can exceed the byte limit. The excess then counts against the following
/// seconds, in which reads are throttled.
#[derive(Clone, Copy, Debug, Default)]
struct ReadUsage {
    second: u64,
    calls: u32,
    bytes: u64,
}

impl ReadUsage {
    fn advance_to(&mut self, second: u64) {
        let passed = second.saturating_sub(self.second);
        if passed > 0 {
            let paid = SHARD_READ_BYTES_PER_S.saturating_mul(passed);
            *self = Self {
                second,
                calls: 0,
                bytes: self.bytes.saturating_sub(paid),
            };
        }
    }
}

/// The read usage of the shards that this node leads.
#[derive(Debug, Default)]
pub(crate) struct ReadBudgets {
    usage: Mutex<HashMap<LogId, ReadUsage>>,
}

impl ReadBudgets {
    /// Counts a read call. Returns false if the shard has reached its call or byte limit.
    pub(crate) fn try_count_read(&self, log: LogId, at: Timestamp) -> bool {
        let second = at.as_millis() / 1_000;
        let mut all = self.usage.lock().unwrap_or_else(|e| e.into_inner());
        if all.len() >= TRACKED_SHARDS_MAX && !all.contains_key(&log) {
            all.retain(|_, usage| {
                usage.advance_to(second);
                usage.calls > 0 || usage.bytes > 0
            });
            if all.len() >= TRACKED_SHARDS_MAX {
                return false;
            }
        }
        let usage = all.entry(log).or_default();
        usage.advance_to(second);
        let is_allowed = usage.calls < SHARD_READS_PER_S && usage.bytes < SHARD_READ_BYTES_PER_S;
        usage.calls += u32::from(is_allowed);
        is_allowed
    }

    /// Counts the bytes of a response.
    pub(crate) fn count_bytes(&self, log: LogId, bytes: u64) {
        let mut all = self.usage.lock().unwrap_or_else(|e| e.into_inner());
        if let Some(usage) = all.get_mut(&log) {
            usage.bytes += bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use levada_types::QueueId;

    use super::*;

    #[test]
    fn reads_beyond_shard_call_or_byte_limit_are_throttled() {
        let budgets = ReadBudgets::default();
        let admits = |log, ms| budgets.try_count_read(QueueId(log), Timestamp::from_millis(ms));
        let five: Vec<bool> = (0..7).map(|_| admits(1, 1_000)).collect();
        assert_eq!(five, [true, true, true, true, true, false, false]);
        assert!(admits(2, 1_000), "each shard has a separate budget");
        assert!(admits(1, 2_000));
        // As in Kinesis, reads are throttled for five seconds after a 10 MiB response.
        budgets.count_bytes(QueueId(1), 5 * SHARD_READ_BYTES_PER_S);
        assert!(!admits(1, 2_100));
        assert!(!admits(1, 6_999));
        assert!(admits(1, 7_000));
        assert!(
            admits(1, 1_000),
            "a clock that moves backwards does not reduce the budget"
        );
    }
}
