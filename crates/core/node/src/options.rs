//! A node's startup options.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use levada_cluster::UpgradeOptions;
use levada_engine::proto::ValueWrite;
use levada_maintenance::scrub::ScrubOptions;

/// A node's startup options.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The data directory.
    pub data_dir: PathBuf,
    /// The address on which to listen for peers; `None` for a single node.
    pub peers_listen: Option<SocketAddr>,
    /// The addresses of all initial members, including this node; empty for a single node.
    pub members: Vec<String>,
    /// This node's address, exactly as it appears in `members`.
    pub peers_address: String,
    /// The HTTP address, which is shown in the cluster's status.
    pub http_address: String,
    /// The zone (failure domain), such as a rack or a site; empty if not configured.
    pub zone: String,
    /// The number of partitions, if this node creates a new cluster.
    pub partitions: u32,
    /// The key-value entries, such as the auth mode, that a new cluster's catalog starts with.
    pub initial_values: Vec<ValueWrite>,
    /// How long the load of a stream in on-demand mode is measured before its shards are split or merged.
    pub on_demand_window: Duration,
    /// The settings of automatic replica repair.
    pub repair: RepairOptions,
    /// The settings of scrubbing, which verifies stored data in the background.
    pub scrub: ScrubOptions,
    /// When an upgrade becomes final.
    pub upgrade: UpgradeOptions,
}

/// The settings of automatic repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairOptions {
    /// How long a member may be unreachable before its replicas are rebuilt on other nodes; 0 disables repair.
    pub after_secs: u32,
    /// The maximum rate at which a running node receives replicas that move to it.
    pub mib_per_sec: u32,
}

impl Default for RepairOptions {
    fn default() -> Self {
        Self {
            after_secs: 600,
            mib_per_sec: 32,
        }
    }
}

impl RepairOptions {
    pub(crate) fn delay(self) -> Option<Duration> {
        (self.after_secs > 0).then(|| Duration::from_secs(self.after_secs.into()))
    }
}

impl NodeOptions {
    /// The options of a node without peers, zone or HTTP address.
    pub fn single_node(data_dir: impl Into<PathBuf>, partitions: u32) -> Self {
        Self {
            data_dir: data_dir.into(),
            peers_listen: None,
            members: Vec::new(),
            peers_address: String::new(),
            http_address: String::new(),
            zone: String::new(),
            partitions,
            initial_values: Vec::new(),
            on_demand_window: ON_DEMAND_WINDOW_DEFAULT,
            repair: RepairOptions::default(),
            scrub: ScrubOptions::default(),
            upgrade: UpgradeOptions::default(),
        }
    }
}

/// The default of [`NodeOptions::on_demand_window`].
pub const ON_DEMAND_WINDOW_DEFAULT: Duration = Duration::from_secs(60);
