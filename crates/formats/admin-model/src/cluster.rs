//! The results of cluster operations.

use serde::{Deserialize, Serialize};

/// `cluster/transfer`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Transfer {
    pub partition: u32,
    pub leader: String,
}

/// `cluster/drain`, `undrain`, `remove` and `replace`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AffectedNode {
    pub node: String,
}

/// `cluster/step-down`: the number of leaderships transferred.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StepDown {
    pub handed_over: usize,
}

/// `cluster/add`: the existing members.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerAddresses {
    pub members: Vec<String>,
}

/// `cluster/partitions`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionCount {
    pub before: u32,
    pub partitions: u32,
}
