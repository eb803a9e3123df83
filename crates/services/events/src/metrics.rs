//! The `AWS/Events` metrics of rules and buses. Counts are buffered, because recording a metric costs as much as matching an event.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use levada_host::Host;
use levada_host::ports::Metric;

use crate::model::{BusKey, RuleKey};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Counter {
    Triggered,
    Delivered,
    Retried,
    Dropped,
    DeadLettered,
    DeadLetterFailed,
}

impl Counter {
    const fn metric_names(self) -> &'static [&'static str] {
        match self {
            Self::Triggered => &["MatchedEvents", "TriggeredRules"],
            Self::Delivered => &["Invocations", "SuccessfulInvocationAttempts"],
            Self::Retried => &["RetryInvocationAttempts"],
            Self::Dropped => &["Invocations", "FailedInvocations"],
            Self::DeadLettered => &["Invocations", "FailedInvocations", "InvocationsSentToDlq"],
            Self::DeadLetterFailed => &["InvocationsFailedToBeSentToDlq"],
        }
    }
}

/// The metrics of a bus. `UnmatchedEvents` is an extension that AWS does not have.
const BUS_METRICS: [&str; 2] = ["UnmatchedEvents", "MatchedEvents"];

/// The counts since the last flush.
#[derive(Default)]
pub(crate) struct Counters(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    /// By rule ARN.
    rules: BTreeMap<(Counter, Arc<str>), f64>,
    /// In the order of [`BUS_METRICS`].
    buses: HashMap<BusKey, [f64; 2]>,
}

impl Counters {
    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn increment(&self, counter: Counter, rule_arn: &Arc<str>) {
        *self
            .lock()
            .rules
            .entry((counter, Arc::clone(rule_arn)))
            .or_default() += 1.0;
    }

    pub(crate) fn count_event(&self, bus: &BusKey, is_matched: bool) {
        self.lock().buses.entry(bus.clone()).or_default()[usize::from(is_matched)] += 1.0;
    }

    pub(crate) fn flush(&self, host: &Host) {
        let Counts { rules, buses } = take(&mut *self.lock());
        let Some(metrics) = &host.ports.metrics else {
            return;
        };
        let record = |bus: &BusKey, dimension: (&'static str, &str), name, count| {
            metrics.record(
                Metric {
                    account: bus.account,
                    region: &bus.region,
                    namespace: "AWS/Events",
                    name,
                    unit: "Count",
                    dimension,
                },
                1.0,
                count,
            )
        };
        for ((counter, arn), count) in rules {
            let Some(rule) = RuleKey::from_arn(&arn) else {
                continue;
            };
            for &name in counter.metric_names() {
                record(&rule.bus, ("RuleName", &rule.name), name, count);
            }
        }
        for (bus, counts) in buses {
            for (name, count) in BUS_METRICS
                .into_iter()
                .zip(counts)
                .filter(|(_, count)| *count > 0.0)
            {
                record(&bus, ("EventBusName", &bus.name), name, count);
            }
        }
    }
}
