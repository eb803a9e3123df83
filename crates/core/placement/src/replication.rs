//! The replication factor, and the desired voters of a Raft group.

use std::collections::BTreeSet;

use levada_types::NodeId;

/// The number of replicas of a partition. A cluster with fewer members has one replica on each.
pub const REPLICATION_FACTOR: usize = 3;
/// Maximum number of voters in the catalog's Raft group. Five voters tolerate two failures; more would make each commit
/// wait for more disks.
pub const CATALOG_VOTERS_MAX: usize = 5;

/// The nodes that should be voters in a Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DesiredVoters {
    /// Every member.
    All,
    /// The replica set in the partition's catalog row.
    Only {
        /// The nodes of the set that are members.
        nodes: BTreeSet<NodeId>,
        /// The size of the replica set. It exceeds the size of `nodes` while the set includes a former member that has
        /// not been replaced yet.
        replica_count: usize,
    },
    /// The partition has no catalog row yet, and there are too many members for all to vote.
    Undecided,
}
