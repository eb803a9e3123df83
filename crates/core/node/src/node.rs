//! One node of a cluster, from its data directory to the broker that it offers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use levada_broker::Broker;
use levada_cluster::{Bootstrap, Cluster, Operator, StartError, hand_all_over};
use levada_replica::{GroupStatus, Replicas};
use levada_router::{Route, Router};
use levada_storage::{BlockStore, LogStore};
use levada_types::{NodeId, PartitionId, boxed};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::background::missing_replicas;
use crate::environment::Environment;
use crate::options::NodeOptions;
use crate::start;

const DISK_STALLED: &str = "this node's disk has stalled; check the device and the kernel log";

/// A running node.
pub struct Node {
    pub(crate) router: Router,
    pub(crate) broker: Broker,
    pub(crate) cluster: Cluster,
    pub(crate) bootstrap: Arc<Bootstrap>,
    pub(crate) storage: Storage,
    /// Whether this node has caught up with the leader of every partition since its start.
    pub(crate) caught_up: Arc<AtomicBool>,
    pub(crate) stop: CancellationToken,
    pub(crate) server: JoinHandle<()>,
}

/// What the node keeps on its disk.
pub(crate) struct Storage {
    pub(crate) log: Arc<LogStore>,
    pub(crate) blocks: Arc<BlockStore>,
}

impl Node {
    /// Opens the data directory, waits until this node belongs to a cluster, and starts every replica.
    /// [`Node::wait_ready`] then waits for the leaders.
    #[boxed]
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Self::start_in(Environment::default(), options).await
    }

    /// As [`Node::start`], in another environment than this process's machine.
    #[boxed]
    pub async fn start_in(
        environment: Environment,
        options: NodeOptions,
    ) -> Result<Self, StartError> {
        start::start(&environment, options).await
    }

    /// This node's replicas, for tests and tools that watch them.
    pub fn replicas(&self) -> &Replicas {
        self.router.replicas()
    }

    /// A handle on queues, streams, tables and topics.
    pub fn broker(&self) -> Broker {
        self.broker.clone()
    }

    /// Includes the utilization of the signing threads in this node's reports.
    pub fn report_signing_percent(&self, read: impl Fn() -> u32 + Send + Sync + 'static) {
        self.cluster.report_signing_percent(read);
    }

    /// Includes in this node's reports that its service workers are paused.
    pub fn report_workers_paused(&self) {
        self.cluster.report_workers_paused();
    }

    /// A handle to operate the cluster.
    pub fn operator(&self) -> Operator {
        Operator::new(self.cluster.clone(), self.bootstrap.clone())
    }

    /// Resolves with a text for the operator when the node was taken out of its cluster. The node has stored that and
    /// should be shut down.
    pub fn removed(&self) -> impl Future<Output = String> + Send + 'static {
        self.cluster.removed()
    }

    /// Whether this node leads a partition of whose voters no majority is alive. It stays the leader then, but commits
    /// nothing.
    fn leads_a_minority(&self, route: &Route) -> bool {
        let led = route.led_group();
        led.is_some_and(|group| !self.router.has_majority(&group.status().voters))
    }

    /// Whether clients can be served, and another node could be lost together with its disk: every partition has a live
    /// leader; this node has caught up since its start, and votes in each partition by a committed change; and no
    /// partition counts a voter that was replaced or is no member. Else why not.
    pub fn ready(&self) -> Result<(), String> {
        let routes = self.router.routes();
        let leaderless = routes
            .iter()
            .filter(|r| !r.is_healthy() || self.leads_a_minority(r));
        let leaderless: Vec<PartitionId> = leaderless.map(|r| r.partition()).collect();
        if self.router.is_leaving() {
            return Err("this node is shutting down".into());
        }
        if self.router.is_disk_stalled() {
            return Err(DISK_STALLED.into());
        }
        self.check_replication()?;
        if !leaderless.is_empty() {
            return Err(format!(
                "{} of {} partitions have no reachable leader: {}",
                leaderless.len(),
                routes.len(),
                names(&leaderless)
            ));
        }
        if !self.replicas().clock().is_known() {
            return Err("waiting for a majority of members whose clocks agree; check NTP, and start the members that are down".into());
        }
        // A replica that moves here later does not make the node unready: it is a learner, and serves no request.
        if !self.caught_up.load(Ordering::Relaxed) {
            return Err(match missing_replicas(&self.router) {
                0 => "this node is still catching up with the cluster after starting".into(),
                missing => format!("this node is waiting for its replicas of {missing} partitions"),
            });
        }
        // Until it has caught up, a moved replica has no membership, or an outdated one from the log that it replays.
        let groups: Vec<GroupStatus> = routes
            .iter()
            .filter_map(|route| Some(route.serving_group()?.status()))
            .filter(|status| !status.voters.is_empty())
            .collect();
        let members: BTreeSet<NodeId> = self
            .router
            .catalog()
            .read(|catalog| catalog.members().map(|m| NodeId(m.node)).collect());
        // An uncommitted change may be undone by an election, and until a change of members is finished it needs the
        // majority of the old voters, too. A voter that was replaced, or is no member, counts towards the majority but
        // never answers.
        let changing = |s: &&GroupStatus| {
            !s.settled || s.has_replaced_voter() || !s.voters.is_subset(&members)
        };
        let changing = groups.iter().filter(changing);
        let changing: Vec<PartitionId> = changing.map(|s| s.partition).collect();
        if !changing.is_empty() {
            return Err(format!(
                "the membership of {} partitions is changing: {}",
                changing.len(),
                names(&changing)
            ));
        }
        Ok(())
    }

    /// Whether this node can serve the partitions that are available, even if others are not.
    pub fn serving(&self) -> Result<(), String> {
        if self.router.is_disk_stalled() {
            return Err(DISK_STALLED.into());
        }
        let members = self.router.members().all().into_keys().collect();
        if !self.router.has_majority(&members) || !self.replicas().clock().is_known() {
            return Err("this node cannot reach a majority of the members".into());
        }
        if !self.router.routes().iter().any(|route| route.is_healthy()) {
            return Err("no partition has a reachable leader".into());
        }
        Ok(())
    }

    /// Fails while this node lacks data because its disk is or was full.
    pub fn check_replication(&self) -> Result<(), String> {
        match (
            self.router.is_replication_paused(),
            self.router.is_disk_full(),
        ) {
            (true, true) => Err("this node's disk is full, so it has stopped replicating; \
                free some space or enlarge the disk"
                .into()),
            (true, false) => Err("this node is catching up after its disk was full".into()),
            (false, _) => Ok(()),
        }
    }

    /// Resolves when every partition has had a leader, and this node's catalog is current.
    #[boxed]
    pub async fn wait_ready(&self) {
        for route in self.router.routes() {
            // Can't fail: the route holds the sender.
            let _ = route.health().wait_for(|healthy| *healthy).await;
        }
        self.replicas().clock().wait_until_known().await;
        self.broker.wait_created().await;
        while self.router.catch_up_catalog().await.is_err() {
            tracing::info!("waiting for the metadata partition (catalog) to have a leader");
        }
    }

    /// Stops the services' workers from taking new work, and waits for the work in flight. The node keeps serving requests.
    pub fn finish_work(&self) -> impl Future<Output = ()> + Send + use<> {
        let (broker, router) = (self.broker(), self.router.clone());
        async move {
            router.members().set_stopping(router.node(), true);
            broker
                .shutdown()
                .run(async {
                    hand_all_over(&router).await;
                })
                .await;
        }
    }

    /// Transfers leadership to other nodes, then stops. What was acknowledged is on disk already.
    #[boxed]
    pub async fn shutdown(self) {
        self.router.leave();
        self.router.waiters().wake_all();
        hand_all_over(&self.router).await;
        self.router.replicas().shutdown().await;
        self.stop.cancel();
        self.router.tasks_ended().await;
        if self.server.await.is_err() {
            tracing::warn!("the peer listener did not stop cleanly");
        }
    }
}

/// The names of the first few, for a line of text.
fn names(partitions: &[PartitionId]) -> String {
    const NAMED_MAX: usize = 8;
    let named = partitions.iter().take(NAMED_MAX).map(ToString::to_string);
    let mut text = named.collect::<Vec<_>>().join(", ");
    if partitions.len() > NAMED_MAX {
        text += ", ...";
    }
    text
}
