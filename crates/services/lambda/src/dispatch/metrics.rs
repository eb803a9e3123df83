//! Publishes the statistics of local pools once a minute, so that an invocation only updates counters.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use levada_host::Host;

use crate::dispatch::dispatcher::Dispatcher;
use crate::dispatch::pool::{Pool, Stats};
use crate::metrics::Metric;
use crate::model::name::ResourceKey;

const MINUTE_MS: u64 = 60_000;
/// Metrics are published this long before a minute ends, so that they fall within it.
const PUBLISH_LEAD_MS: u64 = 500;

impl Dispatcher {
    pub(crate) async fn publish_metrics(&self, host: &Host) -> Infallible {
        let mut published = BTreeMap::new();
        loop {
            let delay_ms = MINUTE_MS - (host.now_ms() + PUBLISH_LEAD_MS) % MINUTE_MS;
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            let mut previous = std::mem::take(&mut published);
            for (key, pool) in self.local_pools() {
                let stats = publish(host, &key, &pool, previous.remove(&key).unwrap_or_default());
                published.insert(key, stats);
            }
        }
    }
}

/// Publishes the change since `previous`, and returns the current totals.
fn publish(host: &Host, key: &ResourceKey, pool: &Pool, previous: Stats) -> Stats {
    let (stats, peak) = (pool.stats(), pool.take_peak_concurrency());
    if peak > 0 {
        Metric::CONCURRENT_EXECUTIONS.record(host, key, peak);
    }
    let invocations = stats.invocations.saturating_sub(previous.invocations);
    if invocations > 0 {
        let duration_ms = stats.duration_ms.saturating_sub(previous.duration_ms);
        Metric::INVOCATIONS.record(host, key, invocations);
        Metric::ERRORS.record(host, key, stats.errors.saturating_sub(previous.errors));
        Metric::DURATION.record_mean(host, key, duration_ms, invocations);
        // Gives alarms a data point in minutes without throttles.
        Metric::THROTTLES.record(host, key, 0);
    }
    stats
}
