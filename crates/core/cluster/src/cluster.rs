//! This node's membership state, and the request handlers that it provides to other members.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use levada_router::proto::{Notice, TimeZoneDatabase};
use levada_router::{CatalogChange, DiskSpaceProbe, Hooks, Router, Watcher, method};
use levada_types::{NodeId, PartitionId};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::backup::{self, CutRegistry, incremental};
use crate::health::{Health, RepairStatus};
use crate::{leader_transfer, local_replicas, membership, rejoin, removal, report};

/// A callback that returns how long each account's message deliveries have waited for memory, in milliseconds.
pub type MemoryWaitsCallback = Box<dyn Fn() -> BTreeMap<u64, u64> + Send + Sync>;

/// A callback that describes the time zone database that the node uses.
pub type TimeZonesCallback = Box<dyn Fn() -> TimeZoneDatabase + Send + Sync>;

/// A callback that returns the conditions of the process that need an operator.
pub type NoticesCallback = Box<dyn Fn() -> Vec<Notice> + Send + Sync>;

/// A callback that describes how the node is deployed. The cluster layer does not parse the result.
pub type DeploymentCallback = Box<dyn Fn() -> Vec<u8> + Send + Sync>;

/// A node's settings for finalizing upgrades.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UpgradeOptions {
    /// Whether only an operator may finalize an upgrade.
    pub hold: bool,
    /// Without a hold, how long all members must have supported a newer format before the cluster switches to it.
    pub rollback_window_secs: u32,
}

impl Default for UpgradeOptions {
    fn default() -> Self {
        Self {
            hold: false,
            rollback_window_secs: 3_600,
        }
    }
}

/// A node's handle to its cluster; cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) router: Router,
    pub(crate) state: Arc<State>,
}

/// A node's in-memory cluster state. The router owns it through its hooks, so it must not hold a router itself.
pub struct State {
    /// Notified when the members change. [`crate::watch_members`] then stores them and watches their connections.
    pub(crate) members_changed: Notify,
    /// Notified when the replica placement changes.
    pub(crate) placement_changed: Notify,
    /// When this node was removed from the cluster, in milliseconds since the epoch.
    pub(crate) removed: watch::Sender<Option<u64>>,
    /// Cancelled once this node has been removed from the cluster, and has recorded that on disk.
    pub(crate) removal_stored: CancellationToken,
    /// The consistent cuts of backups.
    pub(crate) cuts: CutRegistry,
    /// The backups that use this node.
    pub(crate) backup_runs: incremental::BackupRuns,
    /// The node was started with its service workers paused.
    pub(crate) workers_paused: AtomicBool,
    /// A callback that returns the utilization of the node's SNS signing threads, in percent.
    pub(crate) signing_percent: OnceLock<Box<dyn Fn() -> u32 + Send + Sync>>,
    pub(crate) memory_waits: OnceLock<MemoryWaitsCallback>,
    pub(crate) time_zones: OnceLock<TimeZonesCallback>,
    pub(crate) notices: OnceLock<NoticesCallback>,
    pub(crate) deployment: OnceLock<DeploymentCallback>,
    /// The node's data directory.
    pub(crate) data_dir: PathBuf,
    /// Returns the free space of the data directory's file system.
    pub(crate) space: Arc<DiskSpaceProbe>,
    /// The health of the members.
    pub(crate) health: Health,
    pub(crate) upgrade: UpgradeOptions,
    /// On the catalog's leader: since when all members have supported a newer format than the cluster's.
    pub(crate) format_supported_since: watch::Sender<Option<Instant>>,
}

impl State {
    /// Creates the state of a node with this data directory.
    pub fn new(
        data_dir: PathBuf,
        space: Arc<DiskSpaceProbe>,
        repair_after: Option<Duration>,
        upgrade: UpgradeOptions,
    ) -> Self {
        Self {
            members_changed: Notify::new(),
            placement_changed: Notify::new(),
            removed: watch::Sender::new(None),
            removal_stored: CancellationToken::new(),
            cuts: CutRegistry::default(),
            backup_runs: incremental::BackupRuns::default(),
            workers_paused: AtomicBool::new(false),
            signing_percent: OnceLock::new(),
            memory_waits: OnceLock::new(),
            time_zones: OnceLock::new(),
            notices: OnceLock::new(),
            deployment: OnceLock::new(),
            data_dir,
            space,
            health: Health::new(repair_after),
            upgrade,
            format_supported_since: watch::Sender::new(None),
        }
    }

    /// The request handlers and the catalog watcher that every member runs.
    pub fn hooks(self: &Arc<Self>) -> Hooks {
        let mut hooks = Hooks::default();
        hooks.register_handler(
            method::MEMBER_REPORT,
            self,
            |router, state, request| async move {
                report::handle_request(&Cluster { router, state }, request.body)
            },
        );
        hooks.register_handler(
            method::RELEASE_REPLICA,
            self,
            |router, _, request| async move {
                local_replicas::handle_replica_release(&router, request).await
            },
        );
        hooks.register_handler(
            method::TRANSFER_LEADER,
            self,
            |router, _, request| async move {
                leader_transfer::handle_transfer_leader(&router, request).await
            },
        );
        hooks.register_handler(
            method::INCREMENTAL_BACKUP,
            self,
            |router, state, request| async move {
                incremental::handle_request(&Cluster { router, state }, request).await
            },
        );
        hooks.register_handler(
            method::BACKUP_CUT,
            self,
            |router, state, request| async move {
                backup::handle_cut_request(&Cluster { router, state }, request).await
            },
        );
        hooks.watchers.push(self.clone());
        hooks
    }
}

impl Watcher for State {
    fn catalog_changed(&self, router: &Router, change: CatalogChange) {
        if change.members {
            membership::sync_members_from_catalog(router, self);
        }
        if change.placement {
            self.placement_changed.notify_one();
        }
    }
}

impl Cluster {
    /// Creates the handle. `router` must have been created with the hooks of `state`.
    pub fn new(router: Router, state: Arc<State>) -> Self {
        Self { router, state }
    }

    /// Registers a callback for the utilization of the SNS signing threads, which `levada doctor` shows.
    pub fn report_signing_percent(&self, read: impl Fn() -> u32 + Send + Sync + 'static) {
        self.state.signing_percent.get_or_init(|| Box::new(read));
    }

    /// Registers a callback for how long each account's deliveries have waited for memory, which `levada doctor` shows.
    pub fn report_memory_waits(&self, read: MemoryWaitsCallback) {
        self.state.memory_waits.get_or_init(|| read);
    }

    /// Registers a callback that describes the time zone database, for `levada doctor`.
    pub fn report_time_zones(&self, read: TimeZonesCallback) {
        self.state.time_zones.get_or_init(|| read);
    }

    /// Registers a callback for conditions of the process, which `levada doctor` shows.
    pub fn report_notices(&self, read: NoticesCallback) {
        self.state.notices.get_or_init(|| read);
    }

    /// Registers a callback that describes how the node is deployed, for `levada doctor --production`.
    pub fn report_deployment(&self, read: DeploymentCallback) {
        self.state.deployment.get_or_init(|| read);
    }

    /// Records that this node's service workers are paused, for `levada doctor`.
    pub fn report_workers_paused(&self) {
        self.state.workers_paused.store(true, Ordering::Relaxed);
    }

    /// Resolves with a message for the operator once the node was removed from its cluster and has stored that fact.
    /// The node should then be shut down.
    pub fn removed(&self) -> impl Future<Output = String> + Send + 'static {
        let (node, state): (NodeId, _) = (self.router.node(), self.state.clone());
        async move {
            state.removal_stored.cancelled().await;
            removal::removal_message(node, state.removed.borrow().unwrap_or(0))
        }
    }

    /// Records the result of this node's periodic readiness check, so that a lasting failure is logged and gossiped.
    pub fn record_readiness(&self, result: Result<(), String>) {
        self.state.health.local_health().record_readiness(result);
    }

    /// Whether a local replica lacks entries that a peer applied several seconds ago.
    pub fn is_far_behind(&self) -> bool {
        self.state.health.local_health().is_far_behind
    }

    /// The partitions whose local replica is behind and makes no progress.
    pub fn stuck_replicas(&self) -> Vec<PartitionId> {
        self.state.health.local_health().stuck_replicas()
    }

    /// Scans for quarantined data directories with acknowledged writes that the cluster lacks or may lack. Returns
    /// whether there are any, or true if the scan fails. Blocks the thread.
    pub fn find_diverged_data(&self) -> bool {
        match rejoin::find_diverged_dirs(&self.state.data_dir) {
            Ok(diverged) => {
                let is_found = !diverged.is_empty();
                self.state.health.local_health().diverged = diverged;
                is_found
            }
            Err(error) => {
                tracing::warn!(%error, "failed to list the data directory; will retry");
                true
            }
        }
    }

    /// The state of automatic repair, from gossip that is up to a few seconds old. Sends no request.
    pub fn repair_status(&self) -> RepairStatus {
        self.state.health.repair_status(&self.router)
    }
}
