//! Read access to this node's replica of the catalog.

use std::sync::Arc;

use levada_engine::Catalog;
use levada_replica::{Group, RowChanges};
use levada_types::{NodeId, PartitionId, ResourceId};

/// This node's replica of the catalog. It may be stale: see [`crate::Router::catch_up_catalog`].
pub struct LocalCatalog {
    group: Arc<Group>,
}

impl LocalCatalog {
    pub(crate) fn new(group: Arc<Group>) -> Self {
        Self { group }
    }

    /// The catalog's Raft group.
    #[inline]
    pub fn group(&self) -> &Arc<Group> {
        &self.group
    }

    /// A counter that increases with each change to the catalog.
    #[inline]
    pub fn generation(&self) -> u64 {
        self.group.events().catalog_generation()
    }

    /// The subscribers to changes of catalog rows.
    pub fn row_changes(&self) -> &Arc<RowChanges> {
        self.group.events().row_changes()
    }

    /// Reads the catalog. `read` runs under the catalog's lock, so it must be short and must not read the catalog
    /// again.
    #[inline]
    pub fn read<T: Default>(&self, read: impl FnOnce(&Catalog) -> T) -> T {
        self.group
            .read(|partition| partition.catalog().map(read).unwrap_or_default())
    }

    /// Whether the queue, stream, table or topic with this ID is known to be deleted. Returns false for an ID that the
    /// local catalog has not seen yet.
    pub fn is_deleted(&self, id: ResourceId) -> bool {
        self.read(|catalog| catalog.is_deleted(id))
    }

    /// Whether the ID was allocated after the last entry that the local catalog has applied, so that it cannot be
    /// resolved yet.
    pub fn is_not_yet_known(&self, id: ResourceId) -> bool {
        self.read(|catalog| catalog.next_queue_id() <= id.assigned())
    }

    /// A member's HTTP address for clients; empty if the member has not reported it.
    pub fn http_address_of(&self, node: NodeId) -> String {
        self.read(|c| c.member(node).map(|m| m.http_address.clone()))
            .unwrap_or_default()
    }

    /// A member's zone (failure domain); empty if the member has not reported it.
    pub fn zone_of(&self, node: NodeId) -> String {
        self.read(|c| c.member(node).map(|m| m.zone.clone()))
            .unwrap_or_default()
    }

    /// The members that should have a replica of a partition, if the catalog has a placement row for it.
    pub fn assigned_nodes(&self, partition: PartitionId) -> Option<Vec<NodeId>> {
        self.read(|c| {
            let row = c.placement_of(partition)?;
            Some(row.nodes.iter().copied().map(NodeId).collect())
        })
    }
}
