//! This node's copy of the catalog, for reading.

use std::sync::Arc;

use levada_engine::Catalog;
use levada_replica::{Group, RowChanges};
use levada_types::{NodeId, PartitionId, QueueId};

/// This node's copy of the catalog. It may be behind: see [`crate::Router::catch_up_catalog`].
pub struct CatalogCopy {
    group: Arc<Group>,
}

impl CatalogCopy {
    pub(crate) fn new(group: Arc<Group>) -> Self {
        Self { group }
    }

    /// The catalog's partition.
    #[inline]
    pub fn group(&self) -> &Arc<Group> {
        &self.group
    }

    /// Rises with each change.
    #[inline]
    pub fn generation(&self) -> u64 {
        self.group.events().catalog_generation()
    }

    /// The subscribers to the changes of its rows.
    pub fn row_changes(&self) -> &Arc<RowChanges> {
        self.group.events().row_changes()
    }

    /// Reads the catalog. `read` holds its lock: it must be short, and must not read the catalog again.
    #[inline]
    pub fn read<T: Default>(&self, read: impl FnOnce(&Catalog) -> T) -> T {
        self.group
            .read(|partition| partition.catalog().map(read).unwrap_or_default())
    }

    /// Whether this copy knows that the queue, stream, table or topic with this number was deleted. A number that it
    /// has yet to learn of is not gone.
    pub fn is_gone(&self, number: QueueId) -> bool {
        self.read(|catalog| catalog.is_gone(number))
    }

    /// Whether the number was given after what this copy has applied, so that the copy can't tell what it stands for.
    pub fn is_unheard_of(&self, number: QueueId) -> bool {
        self.read(|catalog| catalog.next_queue_id() <= number.assigned())
    }

    /// Where clients reach a member; empty if the member has not reported it.
    pub fn http_address_of(&self, node: NodeId) -> String {
        self.read(|c| c.member(node).map(|m| m.http_address.clone()))
            .unwrap_or_default()
    }

    /// The zone of a member, whose nodes may fail together; empty if the member has not reported it.
    pub fn zone_of(&self, node: NodeId) -> String {
        self.read(|c| c.member(node).map(|m| m.zone.clone()))
            .unwrap_or_default()
    }

    /// The members that should have a copy of a partition, if the catalog names them.
    pub fn nodes_of(&self, partition: PartitionId) -> Option<Vec<NodeId>> {
        self.read(|c| {
            let row = c.placed(partition)?;
            Some(row.nodes.iter().copied().map(NodeId).collect())
        })
    }
}
