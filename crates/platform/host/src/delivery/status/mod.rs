//! Counts delivery attempts, and shares the last error of each route with all nodes.
//!
//! Any node can deliver on a route, so a success on one node must clear a failure on another. Only failures and recoveries are
//! broadcast. For a healthy route, a node records only the time of its last success.

mod table;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_broker::{Broker, Channel};
use levada_outbound::EndpointHealth;
use levada_outbound::limits::DETAIL_BYTES_MAX;
use levada_types::{AccountId, boxed};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::info;

use self::table::{Entry, Origin, Table};
use super::error::{DeliveryError, ErrorKind};
use super::route::Route;
use crate::prometheus::Page;

const REPORT_INTERVAL_MIN: Duration = Duration::from_millis(200);
/// How often a node repeats its entries, for peers that restarted or missed a report.
const FULL_REPORT_INTERVAL: Duration = Duration::from_secs(10);
const REPORT_ENTRIES_MAX: usize = 256;
/// A longer ARN or URL is identified by its prefix.
const KEY_BYTES_MAX: usize = 640;

/// The target under which a function records the results of its own asynchronous invocations.
pub const INVOCATION: &str = "invocation";

/// The last delivery on a route, which failed.
#[derive(Clone, Debug)]
pub struct RouteFailure {
    /// When it failed.
    pub at_ms: u64,
    /// The error message.
    pub message: String,
}

/// The delivery status of all routes.
pub struct Status {
    broker: Broker,
    state: Arc<Mutex<State>>,
    changed: Arc<Notify>,
}

#[derive(Default)]
struct State {
    table: Table,
    /// By the kinds of source and target, and by result.
    attempts: BTreeMap<[&'static str; 3], u64>,
}

/// A log group's ARN can end in `:*`.
fn key(arn: &str) -> &str {
    arn[..arn.floor_char_boundary(KEY_BYTES_MAX)].trim_end_matches(":*")
}

impl Status {
    pub(crate) fn new(broker: &Broker) -> Self {
        let status = Self {
            broker: broker.clone(),
            state: Arc::default(),
            changed: Arc::default(),
        };
        let (state, changed) = (Arc::clone(&status.state), Arc::clone(&status.changed));
        let merge = move |_, report: &[u8]| {
            let entries: Vec<Entry> = serde_json::from_slice(report).unwrap_or_default();
            let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
            entries
                .into_iter()
                .for_each(|entry| state.table.merge(entry));
            changed.notify_one();
        };
        broker
            .peers()
            .on_broadcast(Channel::DeliveryStatus, Box::new(merge));
        status
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an attempt to deliver `records` to a target of this kind. [`Host::deliver`](crate::Host::deliver) calls it itself.
    pub fn record(
        &self,
        route: &Route<'_>,
        target_kind: &'static str,
        error: Option<&DeliveryError>,
        records: usize,
    ) {
        self.count(
            route.sender.service,
            target_kind,
            error.map(|error| error.kind),
            records,
        );
        self.set(route, error.map(|error| error.message.as_str()));
    }

    /// Updates only the metric.
    pub fn count(
        &self,
        source_kind: &'static str,
        target_kind: &'static str,
        error: Option<ErrorKind>,
        records: usize,
    ) {
        if records > 0 {
            let result = error.map_or("delivered", ErrorKind::name);
            *self
                .lock()
                .attempts
                .entry([source_kind, target_kind, result])
                .or_default() += records as u64;
        }
    }

    /// Updates only the route's last error.
    pub fn set(&self, route: &Route<'_>, error: Option<&str>) {
        let (source, target) = (key(route.source), key(route.target));
        let table = &mut self.lock().table;
        let known = table
            .targets(source)
            .and_then(|targets| targets.get(target));
        if error.is_none() && known.is_none_or(|entry| entry.error.is_none()) {
            return table.record_success(source, target, self.broker.now_ms());
        }
        let is_new = known.is_none();
        let error = error.map(|text| {
            text[..text.floor_char_boundary(DETAIL_BYTES_MAX)].replace(char::is_control, " ")
        });
        table.insert(Entry {
            account: route.account.number(),
            source: source.to_owned(),
            target: target.to_owned(),
            at_ms: self.broker.now_ms(),
            error,
            origin: Origin::Unreported,
        });
        // The table's limits also bound the log. Errors and URLs are omitted, because they can contain secrets.
        if is_new
            && table
                .targets(source)
                .is_some_and(|targets| targets.contains_key(target))
        {
            let target = if target.contains("://") {
                "an HTTP endpoint"
            } else {
                target
            };
            info!(
                source,
                target, "deliveries are failing; run `levada doctor` for the cause"
            );
        }
        self.changed.notify_one();
    }

    /// The failure of a route's last delivery on any node.
    pub fn failure(&self, source: &str, target: &str) -> Option<RouteFailure> {
        let state = self.lock();
        let entry = state.table.targets(key(source))?.get(key(target))?;
        Some(RouteFailure {
            at_ms: entry.at_ms,
            message: entry.error.clone()?,
        })
    }

    /// Which of the outbound client's connection budgets a route uses.
    pub fn endpoint_health(&self, route: &Route<'_>) -> EndpointHealth {
        self.failure(route.source, route.target)
            .map_or(EndpointHealth::Healthy, |_| EndpointHealth::Failing)
    }

    /// The source and target of each of an account's failing routes.
    pub fn failing_routes(&self, account: AccountId) -> Vec<(String, String)> {
        let state = self.lock();
        let failing = state
            .table
            .entries()
            .filter(|entry| entry.account == account.number() && entry.error.is_some());
        failing
            .map(|entry| (entry.source.clone(), entry.target.clone()))
            .collect()
    }

    /// Whether any route from `source` has failed recently.
    pub fn has_failures(&self, source: &str) -> bool {
        self.lock().table.targets(key(source)).is_some()
    }

    /// Reports this node's entries to its peers, and removes old ones.
    #[boxed]
    pub async fn run(&self) -> Infallible {
        let mut full_report_at = Instant::now();
        loop {
            if self.lock().table.is_empty() {
                self.changed.notified().await;
            } else {
                let _ = timeout_at(full_report_at, self.changed.notified()).await;
            }
            let is_full = Instant::now() >= full_report_at;
            if is_full {
                full_report_at = Instant::now() + FULL_REPORT_INTERVAL;
                self.lock().table.expire(self.broker.now_ms());
            }
            let entries = self.lock().table.report(is_full);
            for report in entries
                .chunks(REPORT_ENTRIES_MAX)
                .flat_map(serde_json::to_vec)
            {
                self.broker
                    .peers()
                    .broadcast(Channel::DeliveryStatus, &report.into());
            }
            sleep(REPORT_INTERVAL_MIN).await;
        }
    }

    /// Appends the Prometheus metric.
    pub fn write_metrics(&self, page: &mut Page) {
        const ATTEMPTS: &str = "levada_delivery_attempts_total";
        page.family(
            ATTEMPTS,
            "counter",
            "Attempts to deliver a record, by the services of its source and target, and by result",
        );
        for ([source, target, result], count) in &self.lock().attempts {
            page.line(
                ATTEMPTS,
                &[("source", source), ("target", target), ("result", result)],
                count,
            );
        }
    }
}
