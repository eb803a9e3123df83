//! Chooses each partition's preferred leader. The functions are pure, so all nodes with the same catalog agree.

use std::collections::BTreeSet;

use levada_types::{NodeId, PartitionId};

/// The preferred leader: the node that an operator chose, else round-robin over the members. The partitions of an
/// `ineligible` member are distributed round-robin over the rest; all other partitions retain their leaders.
pub fn preferred_leader(
    members: &[NodeId],
    ineligible: &BTreeSet<NodeId>,
    requested_leader: Option<NodeId>,
    partition: PartitionId,
) -> Option<NodeId> {
    let active: Vec<NodeId> = members
        .iter()
        .copied()
        .filter(|node| !ineligible.contains(node))
        .collect();
    if let Some(requested_leader) = requested_leader.filter(|node| active.contains(node)) {
        return Some(requested_leader);
    }
    let index = partition.0 as usize;
    let first = *members.get(index.checked_rem(members.len())?)?;
    if active.is_empty() || active.contains(&first) {
        return Some(first);
    }
    active.get(index / members.len() % active.len()).copied()
}

/// The preferred leader among a partition's replica set (`nodes`): the node that an operator chose, else the default
/// leader (`first`), else another eligible node.
pub fn preferred_leader_in_set(
    nodes: &[NodeId],
    first: NodeId,
    ineligible: &BTreeSet<NodeId>,
    requested_leader: Option<NodeId>,
    partition: PartitionId,
) -> Option<NodeId> {
    let is_active = |node: &NodeId| nodes.contains(node) && !ineligible.contains(node);
    if let Some(chosen) = requested_leader
        .filter(is_active)
        .or(Some(first))
        .filter(is_active)
    {
        return Some(chosen);
    }
    let active: Vec<NodeId> = nodes.iter().copied().filter(is_active).collect();
    let index = (partition.0 as usize).checked_rem(active.len());
    index
        .map(|index| active[index])
        .or_else(|| nodes.first().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(ineligible: &[u64]) -> Vec<u64> {
        let members = [1, 2, 3].map(NodeId);
        let ineligible = ineligible.iter().copied().map(NodeId).collect();
        let leader = |p| preferred_leader(&members, &ineligible, None, PartitionId(p));
        (0..12).filter_map(leader).map(|node| node.0).collect()
    }

    #[test]
    fn draining_a_node_does_not_move_leaderships_of_other_nodes() {
        assert_eq!(leaders(&[]), [1, 2, 3, 1, 2, 3, 1, 2, 3, 1, 2, 3]);
        assert_eq!(leaders(&[2]), [1, 1, 3, 1, 3, 3, 1, 1, 3, 1, 3, 3]);
        assert_eq!(leaders(&[2, 3]), [1; 12]);
        assert_eq!(leaders(&[1, 2, 3]), leaders(&[]));
    }

    #[test]
    fn replica_set_uses_its_default_leader_unless_overridden_or_ineligible() {
        let nodes = [1, 2, 3].map(NodeId);
        let leader = |ineligible: &[u64], requested_leader: Option<u64>| {
            let ineligible = ineligible.iter().copied().map(NodeId).collect();
            let leader = preferred_leader_in_set(
                &nodes,
                NodeId(2),
                &ineligible,
                requested_leader.map(NodeId),
                PartitionId(5),
            );
            leader.map(|node| node.0)
        };
        assert_eq!(leader(&[], None), Some(2));
        assert_eq!(leader(&[], Some(3)), Some(3));
        assert_eq!(leader(&[3], Some(3)), Some(2));
        assert_eq!(leader(&[2], Some(9)), Some(3), "round-robin over the rest");
        assert_eq!(leader(&[1, 2, 3], None), Some(1));
    }

    #[test]
    fn requested_leader_is_ignored_if_drained_or_removed() {
        let members = [1, 2, 3].map(NodeId);
        let requested_leader = |node, ineligible: &[u64]| {
            let ineligible = ineligible.iter().copied().map(NodeId).collect();
            preferred_leader(&members, &ineligible, Some(NodeId(node)), PartitionId(0))
        };
        assert_eq!(requested_leader(3, &[]), Some(NodeId(3)));
        assert_eq!(requested_leader(3, &[3]), Some(NodeId(1)));
        assert_eq!(requested_leader(9, &[]), Some(NodeId(1)));
        assert_eq!(
            preferred_leader(&[], &BTreeSet::new(), None, PartitionId(0)),
            None
        );
    }
}
