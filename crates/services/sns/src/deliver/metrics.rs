//! This node's delivery metrics. They are per protocol, because there can be a million subscriptions.

use std::fmt::Display;
use std::sync::Arc;

use levada_host::prometheus::Page;

use crate::codec::SubscriptionProtocol;
use crate::deliver::stats::{DeliveryStats, StatsSnapshot};

/// Counts of all deliveries of this node since its start.
#[derive(Debug)]
pub(super) struct StatsByProtocol(Vec<(SubscriptionProtocol, Arc<DeliveryStats>)>);

impl Default for StatsByProtocol {
    fn default() -> Self {
        let all = SubscriptionProtocol::ALL.iter();
        Self(all.map(|protocol| (*protocol, Arc::default())).collect())
    }
}

impl StatsByProtocol {
    /// Returns the counters of a protocol. An unknown protocol gets counters that are never reported.
    pub(super) fn for_protocol(&self, protocol: &str) -> Arc<DeliveryStats> {
        let mut all = self.0.iter();
        let found = all.find(|(known, _)| known.as_str() == protocol);
        found.map_or_else(Arc::default, |(_, status)| Arc::clone(status))
    }

    /// The current counters of each protocol that is pushed.
    fn snapshots(&self) -> impl Iterator<Item = (&'static str, StatsSnapshot)> {
        let pushed = self
            .0
            .iter()
            .filter(|(p, _)| *p != SubscriptionProtocol::Sqs);
        pushed.map(|(protocol, status)| (protocol.as_str(), status.snapshot()))
    }
}

pub(super) fn write_metrics(page: &mut Page, deliveries: &StatsByProtocol) {
    const TOTAL: &str = "levada_deliveries_total";
    const IN_FLIGHT: &str = "levada_deliveries_under_way";
    let all: Vec<_> = deliveries.snapshots().collect();
    page.family(
        TOTAL,
        "counter",
        "SNS delivery attempts and abandoned messages, by protocol and result",
    );
    for (protocol, status) in &all {
        for (result, count) in [
            ("delivered", status.delivered),
            ("failed", status.failed),
            ("not_tried", status.not_tried),
            ("given_up", status.given_up),
        ] {
            page.line(TOTAL, &[("protocol", protocol), ("result", &result)], count);
        }
    }
    page.family(
        "levada_delivery_dwell_seconds",
        "summary",
        "Time from publish to successful delivery, in seconds",
    );
    for (protocol, status) in &all {
        let labels: [(&str, &dyn Display); 1] = [("protocol", protocol)];
        let seconds = status.dwell_ms_sum as f64 / 1e3;
        page.line("levada_delivery_dwell_seconds_sum", &labels, seconds);
        let delivered = status.delivered;
        page.line("levada_delivery_dwell_seconds_count", &labels, delivered);
    }
    page.family(IN_FLIGHT, "gauge", "SNS delivery attempts in flight");
    for (protocol, status) in &all {
        page.line(IN_FLIGHT, &[("protocol", protocol)], status.in_flight);
    }
}
