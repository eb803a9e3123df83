//! The CloudWatch metrics of a function.

use levada_host::Host;

use crate::model::name::ResourceKey;

/// A metric's name and unit.
#[derive(Clone, Copy)]
pub(crate) struct Metric(&'static str, &'static str);

impl Metric {
    pub(crate) const CONCURRENT_EXECUTIONS: Self = Self("ConcurrentExecutions", "Count");
    pub(crate) const DEAD_LETTER_ERRORS: Self = Self("DeadLetterErrors", "Count");
    pub(crate) const DESTINATION_FAILURES: Self = Self("DestinationDeliveryFailures", "Count");
    pub(crate) const DURATION: Self = Self("Duration", "Milliseconds");
    pub(crate) const ERRORS: Self = Self("Errors", "Count");
    pub(crate) const FILTERED_OUT: Self = Self("FilteredOutEventCount", "Count");
    pub(crate) const INVOCATIONS: Self = Self("Invocations", "Count");
    pub(crate) const ITERATOR_AGE: Self = Self("IteratorAge", "Milliseconds");
    pub(crate) const RECURSIVE_INVOCATIONS_DROPPED: Self =
        Self("RecursiveInvocationsDropped", "Count");
    pub(crate) const THROTTLES: Self = Self("Throttles", "Count");

    pub(crate) fn record(self, host: &Host, function: &ResourceKey, value: u64) {
        self.record_mean(host, function, value, 1);
    }

    /// Records `count` equal samples that add up to `sum`.
    pub(crate) fn record_mean(self, host: &Host, function: &ResourceKey, sum: u64, count: u64) {
        self.record_by(host, function, ("FunctionName", &function.name), sum, count);
    }

    /// Records a mapping's metric under AWS's dimension, and also for its function.
    pub(crate) fn record_for_mapping(
        self,
        host: &Host,
        function: &ResourceKey,
        uuid: &str,
        value: u64,
    ) {
        self.record(host, function, value);
        self.record_by(host, function, ("EventSourceMappingUUID", uuid), value, 1);
    }

    fn record_by(
        self,
        host: &Host,
        function: &ResourceKey,
        dimension: (&'static str, &str),
        sum: u64,
        count: u64,
    ) {
        let Self(name, unit) = self;
        let metric = levada_host::ports::Metric {
            account: function.account,
            region: &function.region,
            namespace: "AWS/Lambda",
            name,
            unit,
            dimension,
        };
        if let Ok(metrics) = host.ports.metrics() {
            metrics.record(metric, sum as f64 / count as f64, count as f64);
        }
    }
}
