//! Measures a node's memory, and keeps its capacity report current.

use std::time::Duration;

use levada_capacity::Level;
use tokio::time::{Instant, sleep};

use crate::Router;

/// The interval at which the resident size is measured, once it is above half of the limit and otherwise.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const RELAXED_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The interval at which usage is attributed to accounts, while the node is nearly full and otherwise.
const FULL_USAGE_INTERVAL: Duration = Duration::from_secs(1);
const USAGE_INTERVAL: Duration = Duration::from_secs(10);
/// The minimum time between two log messages. A node at a threshold crosses it often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Monitors the node's memory until the node stops.
pub async fn watch_memory(router: Router) {
    let (mut measured, mut measured_levels) = (None::<Instant>, None);
    let (mut logged, mut logged_level) = (None::<Instant>, Level::Normal);
    loop {
        router.memory().refresh();
        let level = router.memory().level();
        let levels = [level, router.disk_level()];
        let is_nearly_full = levels != [Level::Normal; 2];
        let interval = if is_nearly_full {
            FULL_USAGE_INTERVAL
        } else {
            USAGE_INTERVAL
        };
        if Some(levels) != measured_levels || measured.is_none_or(|at| at.elapsed() >= interval) {
            let handle = router.clone();
            if let Ok(report) = router
                .records()
                .blocking
                .run(move || handle.measure_usage())
                .await
            {
                router
                    .shared
                    .capacity
                    .update(|reports| drop(reports.insert(router.node(), report)));
            }
            (measured, measured_levels) = (Some(Instant::now()), Some(levels));
        }
        if level != logged_level && logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            log_level(&router, level);
            (logged, logged_level) = (Some(Instant::now()), level);
        }
        let is_relaxed =
            !is_nearly_full && router.memory().resident() < router.memory().limit() / 2;
        sleep(if is_relaxed {
            RELAXED_CHECK_INTERVAL
        } else {
            CHECK_INTERVAL
        })
        .await;
    }
}

fn log_level(router: &Router, level: Level) {
    let report = router.capacity_report();
    let [state_mib, state_limit_mib, resident_mib] = [
        report.state_bytes,
        report.state_limit_bytes,
        report.resident_bytes,
    ]
    .map(|bytes| bytes >> 20);
    let effect = match level {
        Level::Normal => {
            return tracing::info!(state_mib, resident_mib, "memory is available again");
        }
        Level::Warning => "writes will be rejected if usage keeps growing",
        Level::Limited => "rejecting the writes of the accounts that use the most",
        Level::Full => "rejecting the writes of all accounts",
        Level::Exhausted => "rejecting all writes, and pausing deliveries",
    };
    tracing::warn!(
        state_mib,
        state_limit_mib,
        resident_mib,
        "memory is nearly full; {effect}. Run `levada doctor` to see what uses it"
    );
}
