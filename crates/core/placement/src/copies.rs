//! How many copies there are, and who should vote in a group.

use std::collections::BTreeSet;

use levada_types::NodeId;

/// Copies of a partition. A cluster with fewer members has one on each.
pub const COPIES: usize = 3;
/// Members that vote on the catalog: more would make each of its entries wait for more disks, and five survive
/// the loss of two.
pub const CATALOG_VOTERS_MAX: usize = 5;

/// Who should vote in a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Vote {
    /// Every member.
    All,
    /// The set that the partition's row in the catalog names.
    Only {
        /// The nodes of the set that are members.
        nodes: BTreeSet<NodeId>,
        /// The size of the set: more than `nodes` while it names a former member that was not replaced yet.
        copies: usize,
    },
    /// The partition has no row yet, and there are too many members for all to vote.
    Unsaid,
}
