//! The [`Router`]: a node's handle for locating and writing to every partition, and for reading the local catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock, RwLockReadGuard};
use std::time::Duration;

use futures::future::BoxFuture;
use levada_engine::EncodedCommand;
use levada_engine::proto::{
    Catalog, CatalogError, Outcome, catalog, catalog_outcome, command, outcome,
};
use levada_replica::{Group, Replicas};
use levada_rpc::PeerState;
use levada_types::{NodeId, OpaqueArc, PartitionId, boxed};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::capacity::Capacity;
use crate::catalog::LocalCatalog;
use crate::dropped::DropCounters;
use crate::hooks::{Hooks, Watcher};
use crate::leader_tracker::LeaderTracker;
use crate::loads::Loads;
use crate::members::Members;
use crate::pending_receives::PendingReceives;
use crate::proposer::Proposer;
use crate::records::Records;
use crate::resolver::Resolver;
use crate::route::PartitionRoute;
use crate::waiters::Waiters;
use crate::{ReplicaTask, RouteError, Supervisor};

/// The result of a catalog change. The outer error is a routing failure; the inner error is the catalog's rejection.
pub type CatalogResult<T> = Result<Result<T, CatalogError>, RouteError>;

/// How long a request may take, leaving time for an election and a second try before an SDK gives up.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of requesting the leader's read index.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay before retrying a leader that did not respond, unless a new leader becomes known first.
const LEADER_RETRY_DELAY: Duration = Duration::from_millis(50);

/// How long a stopping node waits for the release of undelivered messages: long enough for an election.
const RELEASE_WAIT_MAX: Duration = Duration::from_secs(2);

/// A node's routes to every partition; cheap to clone.
#[derive(Clone)]
pub struct Router {
    pub(crate) shared: OpaqueArc<Shared>,
}

/// The components from which a [`Router`] is built.
pub struct RouterComponents {
    /// This node.
    pub node: NodeId,
    /// This node's view of the cluster's members.
    pub members: Arc<Members>,
    /// This node's replicas.
    pub replicas: Arc<Replicas>,
    /// Reads stored messages.
    pub records: Arc<Records>,
    /// This node's replica of the catalog.
    pub catalog: Arc<Group>,
    /// Cancels the node's tasks.
    pub stop: CancellationToken,
    /// The hooks that higher-level crates have registered.
    pub hooks: Hooks,
}

/// The state that all clones of a router share.
pub(crate) struct Shared {
    node: NodeId,
    members: Arc<Members>,
    replicas: Arc<Replicas>,
    records: Arc<Records>,
    waiters: Waiters,
    pending_receives: Arc<PendingReceives>,
    catalog: LocalCatalog,
    /// The route to every partition, whether or not it has a local replica. Entries are never removed.
    partitions: RwLock<BTreeMap<PartitionId, Arc<PartitionRoute>>>,
    loads: Loads,
    dropped: DropCounters,
    pub(crate) capacity: Capacity,
    /// The node is shutting down, and must not regain any leadership.
    shutting_down: AtomicBool,
    stop: CancellationToken,
    tasks: TaskTracker,
    /// Counts the receives in flight and the releases of their claims.
    releases: TaskTracker,
    supervisor: Supervisor,
    /// The catalog's change counter, for tasks that act on catalog changes.
    pub(crate) catalog_generation: watch::Sender<u64>,
    /// Changes whenever this node gains or loses the leadership of a partition.
    pub(crate) leadership: watch::Sender<u64>,
    /// Some partition has no local replica, or should not have one, so its leader must be discovered through
    /// [`crate::leader_gossip`].
    needs_gossip: watch::Sender<bool>,
    pub(crate) hooks: Hooks,
}

impl Router {
    /// Creates a router without routes; see [`Router::add_route`].
    pub fn new(components: RouterComponents) -> Self {
        let shared = Shared {
            capacity: Capacity::new(components.replicas.memory()),
            node: components.node,
            members: components.members,
            replicas: components.replicas,
            records: components.records,
            waiters: Waiters::default(),
            pending_receives: Arc::default(),
            catalog: LocalCatalog::new(components.catalog),
            partitions: RwLock::default(),
            loads: Loads::default(),
            dropped: DropCounters::default(),
            shutting_down: AtomicBool::new(false),
            stop: components.stop,
            tasks: TaskTracker::new(),
            releases: TaskTracker::new(),
            supervisor: Supervisor::default(),
            catalog_generation: watch::Sender::new(0),
            // The counter starts at a random value, because a peer may remember one from before this node restarted.
            // It never starts at 0, which a peer sends when it has no value.
            leadership: watch::Sender::new(rand::random::<u64>() | 1),
            needs_gossip: watch::Sender::new(false),
            hooks: components.hooks,
        };
        Self {
            shared: OpaqueArc::new(shared),
        }
    }

    /// This node.
    #[inline]
    pub fn node(&self) -> NodeId {
        self.shared.node
    }

    /// This node's view of the members.
    #[inline]
    pub fn members(&self) -> &Members {
        &self.shared.members
    }

    /// This node's replicas.
    #[inline]
    pub fn replicas(&self) -> &Replicas {
        &self.shared.replicas
    }

    /// Reads stored messages.
    #[inline]
    pub fn records(&self) -> &Arc<Records> {
        &self.shared.records
    }

    /// Long polls that are parked on this node.
    #[inline]
    pub fn waiters(&self) -> &Waiters {
        &self.shared.waiters
    }

    /// The receives of waiting long polls, which can share a log entry with this node's sends.
    #[inline]
    pub fn pending_receives(&self) -> &PendingReceives {
        &self.shared.pending_receives
    }

    /// This node's replica of the catalog.
    #[inline]
    pub fn catalog(&self) -> &LocalCatalog {
        &self.shared.catalog
    }

    /// The write load of each partition.
    #[inline]
    pub fn loads(&self) -> &Loads {
        &self.shared.loads
    }

    /// The counts of records that this node discarded.
    pub fn dropped(&self) -> &DropCounters {
        &self.shared.dropped
    }

    /// The route to a partition.
    #[inline]
    pub fn route(&self, partition: PartitionId) -> Option<Arc<PartitionRoute>> {
        self.all_routes().get(&partition).cloned()
    }

    /// The routes to all partitions, ordered by ID.
    pub fn routes(&self) -> Vec<Arc<PartitionRoute>> {
        self.all_routes().values().cloned().collect()
    }

    /// The Raft groups of which this node has a replica.
    pub fn local_groups(&self) -> Vec<Arc<Group>> {
        self.all_routes()
            .values()
            .filter_map(|route| route.group())
            .collect()
    }

    /// The number of partitions, including the catalog.
    pub fn partition_count(&self) -> usize {
        self.all_routes().len()
    }

    fn all_routes(&self) -> RwLockReadGuard<'_, BTreeMap<PartitionId, Arc<PartitionRoute>>> {
        let partitions = &self.shared.partitions;
        partitions.read().unwrap_or_else(|e| e.into_inner())
    }

    /// Returns the route to a partition, creating it if necessary. A new route is attached to the local replica if one
    /// is open.
    pub fn add_route(&self, partition: PartitionId) -> Arc<PartitionRoute> {
        let proposer = Proposer {
            node: self.node(),
            tracker: Arc::new(LeaderTracker::new(
                partition,
                self.replicas().group(partition),
            )),
            members: self.shared.members.clone(),
            records: self.shared.records.clone(),
            pending_receives: self.shared.pending_receives.clone(),
        };
        let partitions = &self.shared.partitions;
        let mut routes = partitions.write().unwrap_or_else(|e| e.into_inner());
        routes
            .entry(partition)
            .or_insert_with(|| {
                let proposer = Arc::new(proposer);
                let (resolver, task) =
                    Resolver::new(proposer.clone(), self.shared.releases.clone());
                self.spawn(task);
                // Resources are assigned to owner nodes by hashing over the partitions, so a new partition can change
                // any owner.
                self.catalog().row_changes().request_rescan();
                Arc::new(PartitionRoute::new(proposer, resolver))
            })
            .clone()
    }

    /// Returns a partition's group if this node is its leader. Tasks that wake on [`Self::leadership_changes`] must use
    /// this instead of `Group::is_leader`, which can lag behind that channel and would make them skip the partition.
    pub fn leader_group_by_watch(&self, partition: PartitionId) -> Option<Arc<Group>> {
        let group = self.route(partition)?.group()?;
        (group.leader() == Some(self.node())).then_some(group)
    }

    /// Whether `leader` is known and reachable from this node.
    pub fn is_healthy(&self, leader: Option<NodeId>) -> bool {
        match leader {
            None => false,
            Some(leader) if leader == self.node() => true,
            Some(leader) => self.members().state(leader) == Some(PeerState::Up),
        }
    }

    /// Whether a majority of `voters` is reachable from this node and can store entries.
    pub fn has_majority(&self, voters: &BTreeSet<NodeId>) -> bool {
        let stalled = self.members().stalled();
        let alive = voters
            .difference(&stalled)
            .filter(|node| self.is_healthy(Some(**node)));
        2 * alive.count() > voters.len()
    }

    /// Checks every partition's health again: a member was added, was removed, or changed its state.
    pub fn recheck_health(&self) {
        for route in self.routes() {
            route.recheck.notify_one();
        }
    }

    /// Subscribes to a counter that increases with each change to the catalog.
    pub fn catalog_changes(&self) -> watch::Receiver<u64> {
        self.shared.catalog_generation.subscribe()
    }

    /// Whether this node has applied the catalog entry that created the cluster.
    pub fn is_cluster_created(&self) -> bool {
        self.catalog().read(|c| c.members().next().is_some())
    }

    /// Waits until the catalog's change counter differs from `previous`.
    #[boxed]
    pub async fn catalog_changed(&self, previous: u64) {
        // Cannot fail: `self` owns the sender.
        let _ = self
            .catalog_changes()
            .wait_for(|generation| *generation != previous)
            .await;
    }

    /// Subscribes to a counter that changes whenever this node gains or loses the leadership of a partition.
    pub fn leadership_changes(&self) -> watch::Receiver<u64> {
        self.shared.leadership.subscribe()
    }

    /// Whether this node's disk has stalled.
    pub fn is_disk_stalled(&self) -> bool {
        self.members().disk(self.node()) == crate::DiskHealth::Stalled
    }

    /// Whether this node must learn leaders from its peers: some partition has no replica here or should have none, or
    /// the replicas cannot store votes.
    pub fn needs_leader_gossip(&self) -> watch::Receiver<bool> {
        self.shared.needs_gossip.subscribe()
    }

    /// Recomputes whether this node must learn leaders from its peers; see [`Self::needs_leader_gossip`].
    pub fn update_needs_gossip(&self) {
        self.shared.needs_gossip.send_if_modified(|needs_gossip| {
            let was = std::mem::replace(
                needs_gossip,
                !self.has_all_replicas() || self.is_disk_stalled(),
            );
            was != *needs_gossip
        });
    }

    /// Marks the node as shutting down.
    pub fn begin_shutdown(&self) {
        self.shared.shutting_down.store(true, Ordering::Relaxed);
    }

    /// Waits briefly until the messages of cancelled receives are released.
    #[boxed]
    pub async fn wait_for_claim_releases(&self) {
        self.shared.releases.close();
        let finished = tokio::time::timeout(RELEASE_WAIT_MAX, self.shared.releases.wait());
        if finished.await.is_err() {
            tracing::warn!(
                "stopping before all receives have finished; undelivered messages may count as received"
            );
        }
    }

    /// Whether the node is shutting down, and must not regain any leadership.
    pub fn is_shutting_down(&self) -> bool {
        self.shared.shutting_down.load(Ordering::Relaxed)
    }

    /// The token that cancels the node's tasks.
    pub fn stop(&self) -> &CancellationToken {
        &self.shared.stop
    }

    /// The supervisor that restarts this node's background tasks.
    pub fn supervisor(&self) -> &Supervisor {
        &self.shared.supervisor
    }

    /// Spawns a background task that is restarted after a panic, and cancelled when the node stops.
    pub fn supervise<I, F>(
        &self,
        name: &'static str,
        input: &I,
        task: impl Fn(I) -> F + Send + 'static,
    ) where
        I: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_until(
            self.stop(),
            self.supervisor().run(name, input.clone(), task),
        );
    }

    /// Spawns a short task that is cancelled when the node stops.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_until(self.stop(), Box::pin(task));
    }

    /// Spawns a task that is cancelled by `stop`, a child of [`Self::stop`].
    /// The task is boxed so that Tokio's task code is compiled only once.
    pub fn spawn_until(&self, stop: &CancellationToken, task: BoxFuture<'static, ()>) {
        let stop = stop.clone();
        self.shared.tasks.spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// Resolves when every task has ended. Nothing may be spawned after this call.
    #[boxed]
    pub async fn tasks_ended(&self) {
        self.shared.tasks.close();
        self.shared.tasks.wait().await;
    }

    /// The tasks that higher-level crates run for each local replica.
    pub fn replica_tasks(&self) -> &[ReplicaTask] {
        &self.shared.hooks.replica_tasks
    }

    pub(crate) fn watchers(&self) -> impl Iterator<Item = &dyn Watcher> {
        self.shared.hooks.watchers.iter().map(|watcher| &**watcher)
    }

    /// Submits a command to a partition. Returns its outcome, and the index that a replica must have applied to see its
    /// effect.
    pub fn write(
        &self,
        partition: PartitionId,
        command: impl Into<EncodedCommand>,
    ) -> BoxFuture<'_, Result<(Outcome, u64), RouteError>> {
        self.write_encoded(partition, command.into())
    }

    #[boxed]
    async fn write_encoded(
        &self,
        partition: PartitionId,
        command: EncodedCommand,
    ) -> Result<(Outcome, u64), RouteError> {
        let route = self.route(partition).ok_or(RouteError::Unavailable)?;
        let submit = |command| route.writes.submit(command, 0, REQUEST_TIMEOUT);
        let applied = self.admit(partition, command, submit).await?;
        Ok((applied.outcome, applied.index))
    }

    /// Like [`Self::write`], but idempotent; see [`PartitionRoute::write_once`].
    #[boxed]
    pub async fn write_once(
        &self,
        partition: PartitionId,
        key: (u64, u64),
        command: EncodedCommand,
    ) -> Result<Outcome, RouteError> {
        let route = self.route(partition).ok_or(RouteError::Unavailable)?;
        self.admit(partition, command, |command| {
            route.write_once(key, vec![command], REQUEST_TIMEOUT)
        })
        .await
    }

    /// Changes the catalog, and waits until the local catalog has applied the change.
    #[boxed]
    pub async fn change_catalog(
        &self,
        kind: catalog::Kind,
    ) -> CatalogResult<catalog_outcome::Kind> {
        let command = command::Kind::Catalog(Box::new(Catalog { kind: Some(kind) }));
        let (outcome, applied) = self.write(PartitionId::CATALOG, command).await?;
        let catalog = self.catalog().group();
        catalog.wait_applied(applied, REQUEST_TIMEOUT).await;
        let Some(outcome::Kind::Catalog(outcome)) = outcome.kind else {
            return Err(RouteError::Unavailable);
        };
        Ok(match outcome.kind.ok_or(RouteError::Unavailable)? {
            catalog_outcome::Kind::CommandError(r) => {
                Err(CatalogError::try_from(r).unwrap_or_default())
            }
            kind => Ok(kind),
        })
    }

    /// Changes the catalog like [`Self::change_catalog`], and discards the outcome if the change succeeds.
    #[boxed]
    pub async fn change_catalog_without_result(&self, kind: catalog::Kind) -> CatalogResult<()> {
        Ok(self.change_catalog(kind).await?.map(|_| ()))
    }

    /// Runs a lookup in the local catalog. On a miss, catches up with the leader and tries once more.
    pub async fn find_in_catalog<T>(
        &self,
        find: impl Fn() -> Option<T>,
    ) -> Result<Option<T>, RouteError> {
        if let Some(found) = find() {
            return Ok(Some(found));
        }
        self.catch_up_catalog().await?;
        Ok(find())
    }

    /// Waits until the local catalog has applied everything that was acknowledged before the call.
    #[boxed]
    pub async fn catch_up_catalog(&self) -> Result<(), RouteError> {
        self.catch_up(self.catalog().group()).await
    }

    /// Like [`Self::catch_up_catalog`], for the local replica of any partition.
    #[boxed]
    pub async fn catch_up(&self, group: &Group) -> Result<(), RouteError> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < deadline {
            let leader = group.leader();
            let index = match leader {
                Some(node) if node == self.node() => group.read_index().await.ok(),
                Some(node) => match self.members().address(node) {
                    Some(address) => self
                        .replicas()
                        .remote_read_index(&address, group.id(), READ_INDEX_TIMEOUT)
                        .await
                        .ok(),
                    None => None,
                },
                None => None,
            };
            if let Some(index) = index {
                let remaining = deadline.saturating_duration_since(Instant::now());
                return if group.wait_applied(index, remaining).await {
                    Ok(())
                } else {
                    Err(RouteError::Unavailable)
                };
            }
            let until = deadline.min(Instant::now() + LEADER_RETRY_DELAY);
            // After a timeout, the request is retried even if the leader is unchanged.
            let _ = tokio::time::timeout_at(until, group.leader_changed(leader)).await;
        }
        Err(RouteError::Unavailable)
    }
}

/// Handles a catalog outcome that the caller did not match. An error is passed through. Any other outcome has the wrong
/// type for the command, which is a bug, and is logged.
pub fn unexpected_outcome<T>(
    outcome: Result<catalog_outcome::Kind, CatalogError>,
) -> CatalogResult<T> {
    match outcome {
        Err(error) => Ok(Err(error)),
        Ok(kind) => {
            tracing::error!(
                ?kind,
                "a metadata change returned an unexpected result type"
            );
            Err(RouteError::Unavailable)
        }
    }
}
