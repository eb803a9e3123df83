//! The cluster as one node sees it. Node and cluster ids are strings, because JSON readers round 64-bit numbers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::node_names::{NodeNames, host_of};

/// Whether a node serves requests. Until it has joined a cluster, this is its whole status.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Readiness {
    pub ready: bool,
    pub reason: Option<String>,
}

/// `status`. `cluster` and `node` are None until the node has joined a cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    #[serde(flatten)]
    pub readiness: Readiness,
    pub version: String,
    pub cluster: Option<String>,
    pub node: Option<String>,
    pub encrypted: bool,
    pub auth: String,
    /// Whether the peer port accepts connections without TLS from other machines.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub plaintext_peers: bool,
    pub members: Vec<Member>,
    pub members_version: u64,
    pub change: Option<Change>,
    pub repair_after_secs: u64,
    pub partitions: Vec<Partition>,
}

/// A member, with the numbers of partitions that it leads and replicates.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    pub node: String,
    pub peer_address: String,
    pub http_address: String,
    pub state: String,
    pub leads: u32,
    pub zone: String,
    #[serde(rename = "copies")]
    pub replicas: u32,
    pub draining: bool,
    pub leaving: bool,
    pub dead: bool,
    pub disk_full: bool,
    /// Why it has been unready for several seconds, by its own report.
    pub unready_reason: Option<String>,
    /// Whether the reporting node reaches it only through another member.
    pub relayed: bool,
}

/// A membership change in progress: `add`, `remove` or `replace`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Change {
    pub kind: String,
    pub address: String,
    pub node: Option<String>,
    pub since_ms: u64,
}

/// A partition. Its Raft state is None if this node has no replica. `lag` counts log entries by member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Partition {
    pub partition: u32,
    pub leader: Option<String>,
    pub preferred: Option<String>,
    #[serde(rename = "spread")]
    pub default_leader: Option<String>,
    #[serde(rename = "set")]
    pub replica_set: Vec<String>,
    pub placed: bool,
    pub under_replicated: bool,
    pub term: Option<u64>,
    pub last_log_index: Option<u64>,
    pub applied_index: Option<u64>,
    pub voters: Option<Vec<String>>,
    pub raft: Option<String>,
    pub lag: BTreeMap<String, u64>,
}

impl Status {
    /// The names of the members.
    pub fn names(&self) -> NodeNames {
        NodeNames::new(self.members.iter().map(|m| (&m.node, &m.peer_address)))
    }

    /// The number of under-replicated partitions and the state of their repair; `None` if there are none.
    pub fn repair_summary(&self) -> Option<String> {
        let count = self
            .partitions
            .iter()
            .filter(|p| p.under_replicated)
            .count();
        let live = self.members.iter().filter(|m| m.is_up()).count();
        let state = if live == self.members.len() {
            "replicas are catching up".to_owned()
        } else if self.repair_after_secs == 0 {
            "automatic repair is disabled (peers.repair_after_secs = 0)".to_owned()
        } else if live < 3 || 2 * live <= self.members.len() {
            "automatic repair needs three live nodes and a majority of the members".to_owned()
        } else if self.members.iter().all(|m| m.is_up() || m.dead) {
            "automatic repair is active".to_owned()
        } else {
            let secs = self.repair_after_secs;
            format!("automatic repair starts when a node has been unreachable for {secs} s")
        };
        let total = self.partitions.len();
        (count > 0).then(|| format!("{count} of {total} partitions are under-replicated; {state}"))
    }
}

impl Member {
    /// `http_address`, with a wildcard such as `0.0.0.0` replaced by the host of the peer address.
    pub fn client_address(&self) -> String {
        match self.http_address.parse::<SocketAddr>() {
            Ok(listen) if listen.ip().is_unspecified() && !self.peer_address.is_empty() => {
                format!("{}:{}", host_of(&self.peer_address), listen.port())
            }
            _ => self.http_address.clone(),
        }
    }

    /// Whether the reporting node can reach this member.
    pub fn is_up(&self) -> bool {
        matches!(self.state.as_str(), "self" | "up")
    }
}

impl Partition {
    /// Whether it has a preferred leader that does not lead it.
    pub fn is_misplaced(&self) -> bool {
        self.preferred.is_some() && self.leader != self.preferred
    }
}
