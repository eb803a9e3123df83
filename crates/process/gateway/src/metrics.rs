//! Requests by action and result, with latency histograms. Atomics only: counting never waits.
//!
//! The gateway updates the counters, and the server reads them for `/metrics`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use levada_wire::Api;

/// Upper bounds of the histograms' buckets, in microseconds. A final bucket is unbounded. The large bounds are for long
/// polls.
pub const LATENCY_BOUNDS_MICROS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 5_000_000, 10_000_000, 30_000_000,
];

const BUCKETS: usize = LATENCY_BOUNDS_MICROS.len() + 1;
/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request succeeded.
    Ok,
    /// The request was rejected with a client error.
    Rejected,
    /// A limit was reached, and the caller should slow down.
    Throttled,
    /// The request failed with a server error.
    Failed,
}

impl Outcome {
    /// Every outcome.
    pub const ALL: [Self; 4] = [Self::Ok, Self::Rejected, Self::Throttled, Self::Failed];

    /// The value of the `result` label.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Rejected => "refused",
            Self::Throttled => "throttled",
            Self::Failed => "failed",
        }
    }
}

#[derive(Debug, Default)]
struct PerAction {
    outcomes: [AtomicU64; Outcome::ALL.len()],
    buckets: [AtomicU64; BUCKETS],
    micros_sum: AtomicU64,
}

/// A snapshot of one action's metrics.
#[derive(Clone, Debug, Default)]
pub struct ActionMetrics {
    /// The action's name, or `unknown` for unrecognized requests.
    pub action: &'static str,
    /// Requests by outcome, in the order of [`Outcome::ALL`].
    pub outcomes: [u64; Outcome::ALL.len()],
    /// The non-cumulative count of each bucket of [`LATENCY_BOUNDS_MICROS`], followed by the unbounded bucket.
    pub buckets: [u64; BUCKETS],
    /// The sum of the latencies, in microseconds.
    pub micros_sum: u64,
}

/// All counters of the gateway.
#[derive(Debug, Default)]
pub struct RequestMetrics {
    services: Vec<(&'static Api, Vec<PerAction>)>,
    unknown: PerAction,
    connections: AtomicU64,
    connections_rejected: AtomicU64,
    connections_overdue: AtomicU64,
    handshakes_failed: AtomicU64,
    authentication_failures: AtomicU64,
}

impl RequestMetrics {
    /// Counters for the actions of these APIs.
    pub fn new(apis: &[&'static Api]) -> Self {
        let counters = |api: &Api| api.actions.iter().map(|_| PerAction::default()).collect();
        Self {
            services: apis.iter().map(|api| (*api, counters(api))).collect(),
            ..Self::default()
        }
    }

    /// Counts one request.
    pub(crate) fn count(
        &self,
        api: &Api,
        action: Option<usize>,
        outcome: Outcome,
        latency: Duration,
    ) {
        let service = self.services.iter().find(|service| service.0 == api);
        let of = service
            .and_then(|(_, actions)| actions.get(action?))
            .unwrap_or(&self.unknown);
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        let bucket = LATENCY_BOUNDS_MICROS.partition_point(|bound| *bound < micros);
        of.outcomes[outcome as usize].fetch_add(1, Ordering::Relaxed);
        of.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        of.micros_sum.fetch_add(micros, Ordering::Relaxed);
    }

    /// Counts an opened connection.
    pub(crate) fn connection_opened(&self) {
        self.connections.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a closed connection.
    pub(crate) fn connection_closed(&self) {
        self.connections.fetch_sub(1, Ordering::Relaxed);
    }

    /// Counts a connection that exceeded the limits.
    pub(crate) fn connection_rejected(&self) {
        self.connections_rejected.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a connection that timed out.
    pub(crate) fn connection_overdue(&self) {
        self.connections_overdue.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a TLS handshake that failed or timed out.
    pub(crate) fn handshake_failed(&self) {
        self.handshakes_failed.fetch_add(1, Ordering::Relaxed);
    }

    /// TLS handshakes that failed or took too long since the start.
    pub fn handshakes_failed(&self) -> u64 {
        self.handshakes_failed.load(Ordering::Relaxed)
    }

    /// Counts a call that failed authentication.
    pub(crate) fn count_authentication_failure(&self) {
        self.authentication_failures.fetch_add(1, Ordering::Relaxed);
    }

    /// The number of calls rejected for an invalid access key or signature since the start.
    pub fn authentication_failures(&self) -> u64 {
        self.authentication_failures.load(Ordering::Relaxed)
    }

    /// Connections that are open now.
    pub fn connections(&self) -> u64 {
        self.connections.load(Ordering::Relaxed)
    }

    /// The number of connections rejected by the connection limits since the start.
    pub fn connections_rejected(&self) -> u64 {
        self.connections_rejected.load(Ordering::Relaxed)
    }

    /// The number of slow or idle connections that have timed out since the start.
    pub fn connections_overdue(&self) -> u64 {
        self.connections_overdue.load(Ordering::Relaxed)
    }

    /// The counters of every action that was called. Actions of different services with the same name are added up, because
    /// the name is the only label.
    pub fn actions(&self) -> Vec<ActionMetrics> {
        let named = self
            .services
            .iter()
            .flat_map(|(api, actions)| api.actions.iter().copied().zip(actions));
        let mut by_name = BTreeMap::<_, ActionMetrics>::new();
        for (action, counters) in named.chain([("unknown", &self.unknown)]) {
            let sum = by_name.entry(action).or_default();
            sum.action = action;
            let outcomes = sum.outcomes.iter_mut().zip(&counters.outcomes);
            for (total, counter) in outcomes.chain(sum.buckets.iter_mut().zip(&counters.buckets)) {
                *total += counter.load(Ordering::Relaxed);
            }
            sum.micros_sum += counters.micros_sum.load(Ordering::Relaxed);
        }
        by_name
            .into_values()
            .filter(|sum| sum.outcomes.iter().any(|n| *n > 0))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static FIRST: Api = Api::new("first", &["Send", "Tag"]);
    static SECOND: Api = Api::new("second", &["Sign", "Tag"]);

    #[test]
    fn requests_are_counted_by_action_outcome_and_latency() {
        let metrics = RequestMetrics::new(&[&FIRST, &SECOND]);
        assert!(metrics.actions().is_empty());
        metrics.count(&FIRST, Some(0), Outcome::Ok, Duration::from_micros(100));
        metrics.count(
            &FIRST,
            Some(0),
            Outcome::Throttled,
            Duration::from_micros(101),
        );
        metrics.count(&SECOND, Some(0), Outcome::Ok, Duration::ZERO);
        metrics.count(&FIRST, None, Outcome::Rejected, Duration::from_secs(60));
        let actions = metrics.actions();
        let names: Vec<_> = actions.iter().map(|counters| counters.action).collect();
        assert_eq!(names, ["Send", "Sign", "unknown"]);
        assert_eq!(actions[0].outcomes, [1, 0, 1, 0]);
        assert_eq!(actions[0].buckets[..3], [1, 1, 0]);
        assert_eq!(actions[0].micros_sum, 201);
        assert_eq!(actions[2].buckets.last(), Some(&1));
    }

    #[test]
    fn services_share_the_series_of_an_action_name() {
        let metrics = RequestMetrics::new(&[&FIRST, &SECOND]);
        for api in [&FIRST, &SECOND] {
            metrics.count(api, Some(1), Outcome::Ok, Duration::ZERO);
        }
        let actions = metrics.actions();
        assert_eq!((actions.len(), actions[0].outcomes), (1, [2, 0, 0, 0]));
    }
}
