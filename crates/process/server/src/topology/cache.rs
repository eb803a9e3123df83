//! Shares snapshots between callers. At most one is collected per account at a time, and only on request.

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use levada_broker::RouteError;
use levada_host::Host;
use levada_host::delivery::{INVOCATION, RECURSION, unqualified};
use levada_host::topology::{Graph, Kind, Topology};
use levada_types::AccountId;
use tokio::time::timeout;

use super::snapshot::Snapshot;

/// The number of cached accounts. The least recently used one is evicted.
const ACCOUNTS_MAX: usize = 8;
/// From this number of resources, a snapshot is reused for one millisecond per resource.
const LARGE_NODES: usize = 500;
/// The age up to which a snapshot is served while its successor is collected.
const STALE_MS_MAX: u64 = 60_000;
/// A service that takes longer is reported as unavailable. It exceeds the timeout of a request to a partition.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(12);
/// How long a request that accepts the previous snapshot waits for a new one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// How recent a snapshot must be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// Collected after the request arrived.
    Current,
    /// Like `Current`, except in a large account, or if a service responds slowly.
    Recent,
    /// Counts can have any age.
    Names,
}

#[derive(Default)]
pub(super) struct Cache(Mutex<VecDeque<(AccountId, Arc<Entry>)>>);

#[derive(Default)]
struct Entry {
    /// With the catalog generation that it was collected from.
    latest: Mutex<Option<(u64, Arc<Snapshot>)>>,
    collecting: Arc<tokio::sync::Mutex<()>>,
}

impl Cache {
    pub(super) async fn get(
        &self,
        host: &Host,
        account: AccountId,
        freshness: Freshness,
    ) -> Result<Arc<Snapshot>, RouteError> {
        let entry = self.entry(account);
        let host = host.handle().upgrade().ok_or(RouteError::Unavailable)?;
        let Some((generation, latest)) = entry.latest().filter(|_| freshness != Freshness::Current)
        else {
            return entry.refresh(host, account).await;
        };
        let is_names = freshness == Freshness::Names;
        if is_names && generation == host.broker().catalog().generation() {
            return Ok(latest);
        }
        let (size, age_ms) = (
            latest.vertices.len(),
            host.now_ms().saturating_sub(latest.at_ms),
        );
        if !is_names && age_ms >= STALE_MS_MAX {
            return entry.refresh(host, account).await;
        }
        if size >= LARGE_NODES {
            if age_ms > size as u64 && entry.collecting.try_lock().is_ok() {
                tokio::spawn(entry.refresh(host, account));
            }
            return Ok(latest);
        }
        timeout(REFRESH_TIMEOUT, entry.refresh(host, account))
            .await
            .unwrap_or(Ok(latest))
    }

    fn entry(&self, account: AccountId) -> Arc<Entry> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let index = entries.iter().position(|(id, _)| *id == account);
        let entry = index
            .and_then(|index| entries.remove(index))
            .map(|(_, entry)| entry)
            .unwrap_or_default();
        entries.push_front((account, Arc::clone(&entry)));
        entries.truncate(ACCOUNTS_MAX);
        entry
    }
}

impl Entry {
    fn latest(&self) -> Option<(u64, Arc<Snapshot>)> {
        self.latest
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    async fn refresh(
        self: Arc<Self>,
        host: Arc<Host>,
        account: AccountId,
    ) -> Result<Arc<Snapshot>, RouteError> {
        let requested_ms = host.now_ms();
        let guard = Arc::clone(&self.collecting).lock_owned().await;
        let previous = self.latest().map(|(_, snapshot)| snapshot);
        if let Some(snapshot) = previous
            .clone()
            .filter(|snapshot| snapshot.at_ms > requested_ms)
        {
            return Ok(snapshot);
        }
        // A separate task finishes even if the request times out, so that the next request can use its result.
        let task = tokio::spawn(async move {
            let _guard = guard;
            let at_ms = host.now_ms();
            host.broker().catch_up_catalog().await?;
            let generation = host.broker().catalog().generation();
            let mut requests = Vec::new();
            for service in host.services() {
                requests.extend(
                    service
                        .topology()
                        .map(|source| collect(source, &host, account)),
                );
            }
            let lag = timeout(SERVICE_TIMEOUT, crate::lag::findings(&host, account));
            let (graphs, lag) = tokio::join!(join_all(requests), lag);
            let mut snapshot = Snapshot::new(account, at_ms, graphs);
            snapshot.measure_rates(previous.as_deref());
            snapshot.add_lag(lag.ok());
            let snapshot = Arc::new(snapshot);
            *self.latest.lock().unwrap_or_else(PoisonError::into_inner) =
                Some((generation, Arc::clone(&snapshot)));
            Ok::<_, RouteError>(snapshot)
        });
        task.await.unwrap_or(Err(RouteError::Unavailable))
    }
}

async fn collect(
    source: &dyn Topology,
    host: &Host,
    account: AccountId,
) -> (&'static str, Option<Graph>) {
    let graph = timeout(SERVICE_TIMEOUT, source.graph(host, account)).await;
    let graph = graph
        .ok()
        .and_then(Result::ok)
        .map(|graph| with_failures(host, account, graph));
    (source.list_action(), graph)
}

/// Adds the delivery errors that the service has not reported itself.
fn with_failures(host: &Host, account: AccountId, mut graph: Graph) -> Graph {
    let (status, account) = (&host.deliveries, account.to_string());
    let mut sources = HashSet::new();
    for node in &mut graph.nodes {
        // A function reports its own loops, unless it allows them.
        let looped = || {
            status
                .failure(&node.id, RECURSION)
                .filter(|_| node.kind != Kind::Function)
        };
        if let Some(failure) = status.failure(&node.id, INVOCATION).or_else(looped) {
            node.error.get_or_insert(failure.message);
        }
        sources.insert(node.id.as_str());
    }
    for edge in graph.edges.iter_mut().filter(|edge| {
        edge.error.is_none() && !edge.is_disabled && sources.contains(edge.from.as_str())
    }) {
        // The caller may not be allowed to see the function's own error.
        let function_fails = || {
            edge.to.split(':').nth(4) == Some(&account)
                && status.failure(unqualified(&edge.to), INVOCATION).is_some()
        };
        // The scheduler attributes the errors of a group's routes to its schedules.
        let failure = status
            .failure(&edge.from, &edge.to)
            .filter(|_| !edge.from.contains(":schedule-group/"));
        edge.error = failure.map(|failure| failure.message).or_else(|| function_fails().then(|| "The function receives the events, but its invocations fail. Check its last error and its log.".to_owned()));
    }
    graph
}
