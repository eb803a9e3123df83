//! The handle of a running node: startup, health checks, access to its broker, and shutdown.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use levada_broker::Broker;
use levada_cluster::{Bootstrap, Cluster, Operator, StartError, transfer_all_leadership};
use levada_maintenance::Maintenance;
use levada_replica::Replicas;
use levada_router::Router;
use levada_storage::{BlockStore, CheckpointStore, LogStore};
use levada_types::boxed;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::environment::Environment;
use crate::options::NodeOptions;
use crate::readiness::Readiness;
use crate::start;

/// A running node.
pub struct Node {
    pub(crate) router: Router,
    pub(crate) broker: Broker,
    pub(crate) cluster: Cluster,
    pub(crate) maintenance: Maintenance,
    pub(crate) bootstrap: Arc<Bootstrap>,
    pub(crate) storage: Storage,
    pub(crate) readiness: Readiness,
    pub(crate) stop: CancellationToken,
    pub(crate) server: JoinHandle<()>,
    pub(crate) is_first_run: bool,
}

/// The node's on-disk stores.
pub(crate) struct Storage {
    pub(crate) log: Arc<LogStore>,
    pub(crate) blocks: Arc<BlockStore>,
    pub(crate) checkpoints: Arc<CheckpointStore>,
}

impl Node {
    /// Opens the data directory, waits until this node belongs to a cluster, and starts every replica.
    /// [`Node::wait_ready`] then waits for the leaders.
    #[boxed]
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Self::start_in(Environment::default(), options).await
    }

    /// Like [`Node::start`], with injected dependencies.
    #[boxed]
    pub async fn start_in(
        environment: Environment,
        options: NodeOptions,
    ) -> Result<Self, StartError> {
        start::start(&environment, options).await
    }

    /// This node's replicas, for tests and tools that inspect them.
    pub fn replicas(&self) -> &Replicas {
        self.router.replicas()
    }

    /// Whether the cluster was created during this startup, so that no earlier process can have run as this node.
    pub const fn is_first_run(&self) -> bool {
        self.is_first_run
    }

    /// A handle on queues, streams, tables and topics.
    pub fn broker(&self) -> Broker {
        self.broker.clone()
    }

    /// A handle on the maintenance of the stored data.
    pub fn maintenance(&self) -> Maintenance {
        self.maintenance.clone()
    }

    /// Registers a callback for the utilization of the SNS signing threads, which `levada doctor` shows.
    pub fn report_signing_percent(&self, read: impl Fn() -> u32 + Send + Sync + 'static) {
        self.cluster.report_signing_percent(read);
    }

    /// Registers a callback for how long each account's deliveries have waited for memory, which `levada doctor` shows.
    pub fn report_memory_waits(&self, read: levada_cluster::MemoryWaitsCallback) {
        self.cluster.report_memory_waits(read);
    }

    /// Registers a callback that describes the time zone database, for `levada doctor`.
    pub fn report_time_zones(&self, read: levada_cluster::TimeZonesCallback) {
        self.cluster.report_time_zones(read);
    }

    /// Registers a callback for conditions of the process, which `levada doctor` shows.
    pub fn report_notices(&self, read: levada_cluster::NoticesCallback) {
        self.cluster.report_notices(read);
    }

    /// Registers a callback that describes how the node is deployed, for `levada doctor --production`. It receives the
    /// mean latency of the log's syncs.
    pub fn report_deployment(&self, read: impl Fn(Duration) -> Vec<u8> + Send + Sync + 'static) {
        let log = Arc::downgrade(&self.storage.log);
        self.cluster.report_deployment(Box::new(move || {
            let mean_us = log.upgrade().and_then(|log| {
                let stats = log.stats();
                stats
                    .sync_us_sum
                    .load(Relaxed)
                    .checked_div(stats.syncs.load(Relaxed))
            });
            read(Duration::from_micros(mean_us.unwrap_or(0)))
        }));
    }

    /// Records that this node's service workers are paused, for `levada doctor`.
    pub fn report_workers_paused(&self) {
        self.cluster.report_workers_paused();
    }

    /// A handle to operate the cluster.
    pub fn operator(&self) -> Operator {
        Operator::new(self.cluster.clone(), self.bootstrap.clone())
    }

    /// Resolves with a message for the operator once the node was removed from its cluster and has stored that fact.
    /// The node should then be shut down.
    pub fn removed(&self) -> impl Future<Output = String> + Send + 'static {
        self.cluster.removed()
    }

    /// Resolves once this node has learned that its data is outdated or conflicts with the cluster's, and has recorded
    /// that on disk. The process must then be restarted, without a graceful shutdown.
    pub fn fenced(&self) -> impl Future<Output = String> + Send + 'static {
        let roster = self.router.members().peers().roster().clone();
        let bootstrap = self.bootstrap.clone();
        async move {
            let reason = roster.fenced().await;
            if let Err(error) = bootstrap.record_fence(reason) {
                tracing::error!(error, "failed to record that this node is fenced");
            }
            reason.to_string()
        }
    }

    /// Checks that the node can serve clients, and that the cluster would survive the loss of another node and its
    /// disk. The error gives the reason why not.
    pub fn ready(&self) -> Result<(), String> {
        let result = self.readiness.ready();
        // Record the result now, so that other members do not report an earlier failure after a caller has seen a
        // success.
        self.cluster.record_readiness(result.clone());
        result
    }

    /// Checks that this node can serve requests for the available partitions, even if other partitions are unavailable.
    pub fn serving(&self) -> Result<(), String> {
        self.readiness.serving()
    }

    /// Fails while this node lacks data because its disk is or was full.
    pub fn check_replication(&self) -> Result<(), String> {
        self.readiness.check_replication()
    }

    /// Resolves when every partition has had a leader, and this node's catalog is current.
    #[boxed]
    pub async fn wait_ready(&self) {
        for route in self.router.routes() {
            // Can't fail: the route holds the sender.
            let _ = route.health().wait_for(|healthy| *healthy).await;
        }
        self.replicas().clock().wait_until_known().await;
        self.broker.catalog().wait_cluster_created().await;
        while self.router.catch_up_catalog().await.is_err() {
            tracing::info!("waiting for the metadata partition (catalog) to have a leader");
        }
    }

    /// Stops the services' workers from taking new work, and waits for the work in flight. The node continues to serve
    /// requests.
    pub fn finish_work(&self) -> impl Future<Output = ()> + Send + use<> {
        let (broker, router) = (self.broker(), self.router.clone());
        async move {
            router.members().set_stopping(router.node(), true);
            broker
                .shutdown()
                .run(async {
                    transfer_all_leadership(&router).await;
                })
                .await;
        }
    }

    /// Transfers leadership to other nodes, then stops. Acknowledged writes are already on disk.
    #[boxed]
    pub async fn shutdown(self) {
        self.router.begin_shutdown();
        self.router.waiters().wake_all();
        self.router.wait_for_claim_releases().await;
        transfer_all_leadership(&self.router).await;
        self.router.replicas().shutdown().await;
        self.stop.cancel();
        self.router.tasks_ended().await;
        if self.server.await.is_err() {
            tracing::warn!("the peer listener did not stop cleanly");
        }
    }
}
