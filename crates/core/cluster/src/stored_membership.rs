//! The cluster membership that is stored in `node.json`.

use std::collections::BTreeMap;
use std::path::Path;

use levada_storage::{DataDir, NodeFile};
use levada_types::NodeId;
use serde::{Deserialize, Serialize};

/// A node's stored cluster membership.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Membership {
    /// The number of partitions, including the catalog.
    pub partitions: u32,
    /// Peer addresses by node ID.
    pub members: BTreeMap<u64, String>,
    /// This node founded the cluster, and initializes each group that is not initialized yet.
    pub founder: bool,
    /// This node joined an existing cluster, so it has replicas only of the partitions that the catalog assigns to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joined: bool,
    /// When the node was removed from the cluster, in milliseconds since the epoch. It never participates again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_at: Option<u64>,
    /// The newest partition format that all initial members support. Versions before 0.3.0 do not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_format: Option<u32>,
    /// The addresses that an operator has changed, by node ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moved: BTreeMap<u64, String>,
    /// Set once the node has learned that its data is outdated or conflicts with the cluster's. It never participates
    /// with this data again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fenced: Option<Fenced>,
}

/// Why a node was fenced, and which of its data the cluster lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fenced {
    /// The reason, for the operator.
    pub reason: String,
    /// True if this node's data directory was reverted to an older state; false if the other members' directories were.
    pub is_reverted: bool,
    /// The partitions whose leaders lack entries that this node had committed.
    pub lost: Vec<u32>,
    /// The partitions for which it is unknown whether the leader has all entries that this node had committed.
    pub unverified: Vec<u32>,
}

impl Membership {
    /// Peer addresses by node.
    pub fn members(&self) -> BTreeMap<NodeId, String> {
        by_node(&self.members)
    }

    /// The addresses that an operator has changed, by node.
    pub fn moved(&self) -> BTreeMap<NodeId, String> {
        by_node(&self.moved)
    }

    /// Parses the cluster ID and the membership from `node.json`; `None` if the node has not joined a cluster.
    pub fn from_node_file(file: &NodeFile) -> Result<Option<(u64, Self)>, String> {
        let parse = |cluster| Ok((cluster, serde_json::from_str(&file.members)?));
        let parsed = file.cluster_id.map(parse).transpose();
        parsed.map_err(|e: serde_json::Error| format!("invalid member list in node.json: {e}"))
    }

    /// Reads the membership of a data directory without locking it; `None` if the node has not joined a cluster.
    pub fn peek(data_dir: &Path) -> Result<Option<Self>, String> {
        let file = DataDir::peek(data_dir).map_err(|e| e.to_string())?;
        let stored = file.as_ref().map(Self::from_node_file).transpose()?;
        Ok(stored.flatten().map(|(_, membership)| membership))
    }

    /// Stores the membership durably.
    pub fn store(&self, cluster: u64, dir: &mut DataDir) -> Result<(), String> {
        let text = serde_json::to_string(self).map_err(|e| e.to_string())?;
        dir.set_cluster(cluster, &text).map_err(|e| e.to_string())
    }
}

fn by_node(addresses: &BTreeMap<u64, String>) -> BTreeMap<NodeId, String> {
    let addresses = addresses.iter();
    addresses
        .map(|(id, at)| (NodeId(*id), at.clone()))
        .collect()
}
