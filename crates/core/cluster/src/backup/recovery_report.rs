//! The report of a recovery: how recent each partition is, and what may be missing.

use std::collections::BTreeSet;

use levada_engine::{Catalog, Inconsistency};
use levada_router::resource_name;
use levada_types::PartitionId;
use serde::Serialize;

/// The result of a recovery, and the output of `levada recover --json`.
#[derive(Clone, Debug, Serialize)]
pub struct RecoveryReport {
    /// The id of the lost cluster.
    pub old_cluster: String,
    /// The id of the new cluster.
    pub cluster: String,
    /// The id of the new cluster's only node.
    pub node: String,
    /// The number of users' queues.
    pub queues: usize,
    /// All partitions, starting with the catalog.
    pub partitions: Vec<RecoveredPartition>,
}

/// The last known role of the replica that a partition was recovered from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplicaRole {
    /// The replica was the leader.
    Leader,
    /// The replica was a follower, and may have lagged.
    Follower,
    /// No surviving node has a readable replica.
    #[default]
    Missing,
}

/// The recovery result of one partition.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RecoveredPartition {
    /// The partition's ID.
    pub partition: u32,
    /// The role of the replica that the partition was recovered from.
    pub replica: ReplicaRole,
    /// The data directory that the partition was recovered from.
    pub source: Option<String>,
    /// The index of the last recovered log entry.
    pub last_index: u64,
    /// The time of the last recovered write, in milliseconds since the epoch.
    pub last_write_ms: Option<u64>,
    /// The resources with data in this partition.
    pub resources: BTreeSet<String>,
    /// The number of objects that remain in tiered storage.
    pub tiered_objects: usize,
    /// Known losses and inconsistencies.
    pub warnings: Vec<String>,
}

pub(super) fn resources_in(partition: PartitionId, catalog: &Catalog) -> BTreeSet<String> {
    let ids = catalog.resource_ids_in(partition).into_iter();
    ids.map(|id| resource_name(id, catalog)).collect()
}

pub(super) fn describe_inconsistency(inconsistency: Inconsistency, catalog: &Catalog) -> String {
    match inconsistency {
        Inconsistency::TransfersLost { source, count } => format!(
            "up to {count} dead-lettered, moved or published messages from partition {} are missing",
            source.0
        ),
        Inconsistency::TransfersRepeated { source, count } => format!(
            "up to {count} dead-lettered or moved messages may also still be in partition {}",
            source.0
        ),
        Inconsistency::Orphaned(id) => format!(
            "dropped resource {}, which is newer than the recovered catalog; its name and account are unknown",
            id.0
        ),
        Inconsistency::Reverted(id) => format!(
            "{} was changed or deleted after the catalog's last write; repeat that change",
            resource_name(id, catalog)
        ),
    }
}
