//! Tiered storage.

use serde::{Deserialize, Serialize};

/// `tiering/status`. The totals omit partitions whose leader did not respond.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Tiering {
    pub objects: u64,
    pub object_bytes: u64,
    /// Objects of the cluster that this one was recovered from.
    pub inherited_objects: u64,
    pub pending_deletes: u64,
    pub nodes: Vec<NodeTiering>,
}

/// The tiering state of one node. `url` is absent if the node has no tiered storage, or did not respond.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeTiering {
    pub node: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    pub reachable: bool,
    pub url: Option<String>,
    pub local_bytes: u64,
    pub local_bytes_limit: Option<u64>,
    /// Why uploads or deletions are failing.
    pub error: Option<String>,
    /// A read of a missing, truncated or corrupt object within the last hour.
    pub damage: Option<String>,
}

impl NodeTiering {
    /// The node's host name, or else its ID.
    pub fn label(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.node)
    }
}

impl Tiering {
    /// Whether any node is configured for tiered storage, or needs to be.
    pub fn is_in_use(&self) -> bool {
        self.objects + self.pending_deletes > 0 || self.nodes.iter().any(|node| node.url.is_some())
    }
}
