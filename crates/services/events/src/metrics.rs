//! The `AWS/Events` metrics of rules. Counts are buffered, because recording a metric costs as much as matching an event.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::{Arc, Mutex, PoisonError};

use levada_host::Host;
use levada_host::ports::Metric;

use crate::model::RuleKey;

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

/// The counts since the last flush, by rule ARN.
#[derive(Default)]
pub(crate) struct Counters(Mutex<BTreeMap<(Counter, Arc<str>), f64>>);

impl Counters {
    pub(crate) fn increment(&self, counter: Counter, rule_arn: &Arc<str>) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((counter, Arc::clone(rule_arn))).or_default() += 1.0;
    }

    pub(crate) fn flush(&self, host: &Host) {
        let counts = take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        for ((counter, arn), count) in counts {
            let (Some(rule), Some(metrics)) = (RuleKey::from_arn(&arn), &host.ports.metrics) else {
                continue;
            };
            for &name in counter.metric_names() {
                let metric = Metric {
                    account: rule.bus.account,
                    region: &rule.bus.region,
                    namespace: "AWS/Events",
                    name,
                    unit: "Count",
                    dimension: ("RuleName", &rule.name),
                };
                metrics.record(metric, 1.0, count);
            }
        }
    }
}
