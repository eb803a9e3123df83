//! Replica placement: the catalog rows that assign each partition's replicas to nodes.
//!
//! The catalog's leader writes them (`cluster/replica_placement.rs`), and each partition's leader reconciles its Raft
//! group with them. Invariants: a row's nodes are members when it is written; `started` never reverts to false;
//! partitions added after the cluster's creation have consecutive IDs.

use std::collections::BTreeMap;

use levada_types::PartitionId;

use crate::effects::Effects;
use crate::proto::{CatalogError, PartitionRow};

/// Maximum number of partitions in a cluster, including the catalog.
pub const PARTITIONS_MAX: u32 = 1_025;
/// Maximum number of replicas of one partition.
const REPLICAS_MAX: usize = 16;

/// The placement rows and their version.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Placement {
    rows: BTreeMap<u32, PartitionRow>,
    version: u64,
}

impl Placement {
    pub(super) fn rows(&self) -> impl Iterator<Item = &PartitionRow> {
        self.rows.values()
    }

    pub(super) fn row(&self, partition: PartitionId) -> Option<&PartitionRow> {
        self.rows.get(&partition.0)
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn load(&mut self, row: PartitionRow) {
        self.rows.insert(row.partition, row);
    }

    pub(super) fn load_version(&mut self, version: u64) {
        self.version = version;
    }

    /// Writes all of the rows, or none.
    pub(super) fn set(
        &mut self,
        rows: Vec<PartitionRow>,
        is_member: impl Fn(&u64) -> bool,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        let is_valid = |row: &PartitionRow| {
            row.partition < PARTITIONS_MAX && (1..=REPLICAS_MAX).contains(&row.nodes.len())
        };
        if !rows.iter().all(is_valid) {
            return Err(CatalogError::Unspecified);
        }
        if !rows.iter().all(|row| row.nodes.iter().all(&is_member)) {
            return Err(CatalogError::NoSuchMember);
        }
        for mut row in rows {
            row.nodes.sort_unstable();
            row.nodes.dedup();
            let old = self.rows.get(&row.partition);
            row.started |= old.is_some_and(|old| old.started);
            if old == Some(&row) {
                continue;
            }
            effects.add_changed_partition(PartitionId(row.partition));
            self.rows.insert(row.partition, row);
            self.version += 1;
        }
        Ok(())
    }

    /// Replaces node `old` with `new` in every row.
    pub(super) fn replace(&mut self, old: u64, new: u64) {
        for row in self.rows.values_mut() {
            if row.leader == old {
                row.leader = new;
            }
            if let Ok(index) = row.nodes.binary_search(&old) {
                row.nodes.remove(index);
                if let Err(index) = row.nodes.binary_search(&new) {
                    row.nodes.insert(index, new);
                }
                self.version += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(partition: u32, nodes: &[u64], started: bool) -> PartitionRow {
        PartitionRow {
            partition,
            nodes: nodes.to_vec(),
            leader: nodes[0],
            started,
        }
    }

    #[test]
    fn placement_update_rejects_invalid_rows_and_never_clears_the_started_flag() {
        let mut placement = Placement::default();
        let mut effects = Effects::default();
        let mut set = |placement: &mut Placement, row| {
            placement.set(vec![row], |node| *node <= 4, &mut effects)
        };
        set(&mut placement, row(1, &[3, 1, 3, 2], true)).unwrap();
        set(&mut placement, row(1, &[1, 2, 4], false)).unwrap();
        let stored = placement.row(PartitionId(1)).unwrap().clone();
        assert_eq!((stored.nodes, stored.started), (vec![1, 2, 4], true));
        let version = placement.version();
        set(&mut placement, row(1, &[1, 2, 4], true)).unwrap();
        assert_eq!(placement.version(), version, "nothing changed");
        for bad in [
            row(2, &[1, 5], true),
            row(PARTITIONS_MAX, &[1], true),
            row(2, &[1; REPLICAS_MAX + 1], true),
        ] {
            assert!(set(&mut placement, bad).is_err());
        }
        assert_eq!(placement.rows().count(), 1);
        assert_eq!(effects.catalog_partitions, [PartitionId(1)]);
    }

    #[test]
    fn replacement_node_inherits_replicas_and_leadership() {
        let mut placement = Placement::default();
        placement.load(row(1, &[1, 2, 3], true));
        placement.load(row(2, &[1, 2, 4], true));
        placement.replace(1, 9);
        let nodes = |p| placement.row(PartitionId(p)).unwrap().nodes.clone();
        assert_eq!((nodes(1), nodes(2)), (vec![2, 3, 9], vec![2, 4, 9]));
        assert_eq!(placement.row(PartitionId(1)).unwrap().leader, 9);
        placement.replace(7, 8);
        assert_eq!(placement.version(), 2);
    }
}
