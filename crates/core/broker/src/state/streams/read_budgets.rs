//! Enforces AWS's read limits of a shard, five calls and 2 MiB per second, for callers that opt in. The leader counts
//! in memory, so a new leader starts with full budgets.

use std::collections::HashMap;
use std::sync::Mutex;

use levada_types::limits::{SHARD_READ_BYTES_PER_S, SHARD_READS_PER_S};
use levada_types::{RateLimiter, ResourceId};
use tokio::time::Instant;

/// Maximum number of tracked shards. At the limit, shards without outstanding usage are evicted.
const TRACKED_SHARDS_MAX: usize = 16_384;

/// The budgets of one shard. A response can exceed the byte limit. Reads are then throttled until the excess is repaid.
#[derive(Debug)]
struct ReadUsage {
    calls: RateLimiter,
    bytes: RateLimiter,
}

/// The read usage of the shards that this node leads.
#[derive(Debug, Default)]
pub(crate) struct ReadBudgets {
    usage: Mutex<HashMap<ResourceId, ReadUsage>>,
}

impl ReadBudgets {
    /// Counts a read call. Returns false if the shard has reached its call or byte limit.
    pub(crate) fn try_count_read(&self, log: ResourceId, now: Instant) -> bool {
        let mut all = self.usage.lock().unwrap_or_else(|e| e.into_inner());
        if all.len() >= TRACKED_SHARDS_MAX && !all.contains_key(&log) {
            all.retain(|_, usage| !usage.calls.is_full(now) || !usage.bytes.is_full(now));
            if all.len() >= TRACKED_SHARDS_MAX {
                return false;
            }
        }
        let per_second = |rate| RateLimiter::new(rate, rate, now);
        let usage = all.entry(log).or_insert_with(|| ReadUsage {
            calls: per_second(SHARD_READS_PER_S.into()),
            bytes: per_second(SHARD_READ_BYTES_PER_S),
        });
        let is_allowed = usage.calls.available(now) > 0 && usage.bytes.available(now) > 0;
        usage.calls.spend(is_allowed.into(), now);
        is_allowed
    }

    /// Counts the bytes of a response.
    pub(crate) fn count_bytes(&self, log: ResourceId, bytes: u64, now: Instant) {
        let all = self.usage.lock().unwrap_or_else(|e| e.into_inner());
        if let Some(usage) = all.get(&log) {
            usage.bytes.spend(bytes, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use levada_types::ResourceId;

    use super::*;

    #[test]
    fn reads_beyond_shard_call_or_byte_limit_are_throttled() {
        let budgets = ReadBudgets::default();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let admits = |log, ms| budgets.try_count_read(ResourceId(log), at(ms));
        let five: Vec<bool> = (0..7).map(|_| admits(1, 1_000)).collect();
        assert_eq!(five, [true, true, true, true, true, false, false]);
        assert!(admits(2, 1_000), "each shard has a separate budget");
        assert!(admits(1, 2_000));
        // A 10 MiB response exceeds one second's budget by that of four more seconds.
        budgets.count_bytes(ResourceId(1), 5 * SHARD_READ_BYTES_PER_S, at(2_000));
        assert!(!admits(1, 2_100));
        assert!(!admits(1, 5_999));
        assert!(admits(1, 6_001));
    }
}
