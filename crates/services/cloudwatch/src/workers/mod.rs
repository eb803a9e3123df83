//! Periodic work. Every node flushes its buffered points once a minute. The owner of the store also samples queues and streams,
//! evaluates alarms and compacts.

mod collector;
mod counters;

use std::convert::Infallible;
use std::time::Duration;

use levada_host::Host;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::alarms::composite::{self, Selection};
use crate::alarms::{Alarms, scopes, threshold};
use crate::limits::{EVALUATION_DELAY, HIGH_RESOLUTION_INTERVAL_MS, MINUTE_MS, TAKEOVER_WINDOW};
use crate::shapes::AlarmType;
use crate::store::Metrics;
use collector::Totals;

struct Workers<'a> {
    host: &'a Host,
    metrics: &'a Metrics,
    /// Signalled after each evaluation pass over the metric alarms.
    evaluated: Notify,
}

pub(crate) async fn run(host: &Host, metrics: &Metrics) -> Infallible {
    let workers = Workers {
        host,
        metrics,
        evaluated: Notify::new(),
    };
    tokio::select! {
        biased;
        never = workers.run_every_minute() => never,
        never = workers.run_high_resolution_alarms() => never,
        never = workers.run_composite() => never,
    }
}

impl Workers<'_> {
    /// Sleeps until the next multiple of `interval_ms`, and returns the time.
    async fn tick(&self, interval_ms: u64) -> u64 {
        let remaining_ms = interval_ms - self.host.now_ms() % interval_ms;
        sleep(Duration::from_millis(remaining_ms)).await;
        self.host.now_ms()
    }

    async fn run_every_minute(&self) -> Infallible {
        let metrics = self.metrics;
        let mut totals = Totals::default();
        // A separate task, because rolling up a day can take longer than a minute.
        let mut compaction = JoinSet::new();
        loop {
            let now_ms = self.tick(MINUTE_MS).await;
            let minute = (now_ms / MINUTE_MS).saturating_sub(1);
            let delay = sleep(EVALUATION_DELAY);
            for (series, point) in counters::take(&metrics.broker) {
                metrics.record(&series, minute * MINUTE_MS, &point);
            }
            if let Err(error) = metrics.flush().await {
                tracing::debug!(%error, "failed to flush metrics; they stay buffered");
            }
            if !metrics.is_owner() {
                compaction.abort_all();
                metrics.unload();
                totals = Totals::default();
                if !metrics.becomes_owner(TAKEOVER_WINDOW).await {
                    continue;
                }
            }
            if let Err(error) = collector::sample_minute(metrics, &mut totals, minute).await {
                tracing::warn!(%error, "failed to sample built-in metrics");
            }
            delay.await;
            self.evaluate_alarms(|period| period >= 60, now_ms).await;
            while compaction.try_join_next().is_some() {}
            if compaction.is_empty() {
                let metrics = metrics.clone();
                compaction.spawn(async move {
                    if let Err(error) = metrics.compact(now_ms).await {
                        tracing::warn!(%error, "failed to compact metrics; retrying in a minute");
                    }
                });
            }
        }
    }

    async fn run_high_resolution_alarms(&self) -> Infallible {
        loop {
            let now_ms = self.tick(HIGH_RESOLUTION_INTERVAL_MS).await;
            let delay = sleep(EVALUATION_DELAY);
            if self.metrics.becomes_owner(TAKEOVER_WINDOW).await {
                delay.await;
                self.evaluate_alarms(|period| period < 60, now_ms).await;
            }
        }
    }

    /// Evaluates the metric alarms whose period in seconds satisfies `is_due`.
    async fn evaluate_alarms(&self, is_due: fn(u32) -> bool, now_ms: u64) {
        let Self { host, metrics, .. } = *self;
        for (account, region) in scopes(host.broker(), AlarmType::MetricAlarm) {
            let alarms = Alarms::new(host.broker(), account, &region);
            for alarm in alarms.of_type(AlarmType::MetricAlarm) {
                if is_due(alarm.settings.effective_period_secs())
                    && let Err(error) =
                        threshold::evaluate(host, metrics, alarms, &alarm, now_ms).await
                {
                    let alarm = alarms.arn(&alarm.name);
                    tracing::warn!(?error, alarm, "failed to evaluate an alarm");
                }
            }
        }
        self.evaluated.notify_one();
    }

    /// One loop runs after both standard and high-resolution evaluations, so that no action is executed twice
    /// concurrently.
    async fn run_composite(&self) -> Infallible {
        let broker = self.host.broker();
        loop {
            self.evaluated.notified().await;
            for (account, region) in scopes(broker, AlarmType::CompositeAlarm) {
                let alarms = Alarms::new(broker, account, &region);
                composite::evaluate(self.host, alarms, Selection::All).await;
            }
        }
    }
}
