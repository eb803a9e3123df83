//! Which member should lead a partition: pure functions, so that all nodes with the same catalog agree.

use std::collections::BTreeSet;

use levada_types::{NodeId, PartitionId};

/// The node that should lead: the one that an operator chose, else round-robin over the members. The partitions of a
/// `passive` member, which should lead nothing, go round-robin to the rest; the leaders of all other partitions stay.
pub fn preferred_leader(
    members: &[NodeId],
    passive: &BTreeSet<NodeId>,
    wish: Option<NodeId>,
    partition: PartitionId,
) -> Option<NodeId> {
    let active: Vec<NodeId> = members
        .iter()
        .copied()
        .filter(|node| !passive.contains(node))
        .collect();
    if let Some(wish) = wish.filter(|node| active.contains(node)) {
        return Some(wish);
    }
    let turn = partition.0 as usize;
    let first = *members.get(turn.checked_rem(members.len())?)?;
    if active.is_empty() || active.contains(&first) {
        return Some(first);
    }
    active.get(turn / members.len() % active.len()).copied()
}

/// The same for a partition with a row in the catalog, which names its nodes and the one that should lead (`first`).
pub fn leader_of_set(
    nodes: &[NodeId],
    first: NodeId,
    passive: &BTreeSet<NodeId>,
    wish: Option<NodeId>,
    partition: PartitionId,
) -> Option<NodeId> {
    let is_active = |node: &NodeId| nodes.contains(node) && !passive.contains(node);
    if let Some(chosen) = wish.filter(is_active).or(Some(first)).filter(is_active) {
        return Some(chosen);
    }
    let active: Vec<NodeId> = nodes.iter().copied().filter(is_active).collect();
    let turn = (partition.0 as usize).checked_rem(active.len());
    turn.map(|turn| active[turn])
        .or_else(|| nodes.first().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(passive: &[u64]) -> Vec<u64> {
        let members = [1, 2, 3].map(NodeId);
        let passive = passive.iter().copied().map(NodeId).collect();
        let leader = |p| preferred_leader(&members, &passive, None, PartitionId(p));
        (0..12).filter_map(leader).map(|node| node.0).collect()
    }

    #[test]
    fn a_drained_nodes_turns_go_to_the_rest_and_nothing_else_moves() {
        assert_eq!(leaders(&[]), [1, 2, 3, 1, 2, 3, 1, 2, 3, 1, 2, 3]);
        assert_eq!(leaders(&[2]), [1, 1, 3, 1, 3, 3, 1, 1, 3, 1, 3, 3]);
        assert_eq!(leaders(&[2, 3]), [1; 12]);
        assert_eq!(leaders(&[1, 2, 3]), leaders(&[]));
    }

    #[test]
    fn of_a_set_its_first_leads_unless_it_should_not() {
        let nodes = [1, 2, 3].map(NodeId);
        let leader = |passive: &[u64], wish: Option<u64>| {
            let passive = passive.iter().copied().map(NodeId).collect();
            let leader = leader_of_set(
                &nodes,
                NodeId(2),
                &passive,
                wish.map(NodeId),
                PartitionId(5),
            );
            leader.map(|node| node.0)
        };
        assert_eq!(leader(&[], None), Some(2));
        assert_eq!(leader(&[], Some(3)), Some(3));
        assert_eq!(leader(&[3], Some(3)), Some(2));
        assert_eq!(leader(&[2], Some(9)), Some(3), "the rest take turns");
        assert_eq!(leader(&[1, 2, 3], None), Some(1));
    }

    #[test]
    fn a_wish_counts_unless_its_node_is_drained_or_gone() {
        let members = [1, 2, 3].map(NodeId);
        let wish = |node, passive: &[u64]| {
            let passive = passive.iter().copied().map(NodeId).collect();
            preferred_leader(&members, &passive, Some(NodeId(node)), PartitionId(0))
        };
        assert_eq!(wish(3, &[]), Some(NodeId(3)));
        assert_eq!(wish(3, &[3]), Some(NodeId(1)));
        assert_eq!(wish(9, &[]), Some(NodeId(1)));
        assert_eq!(
            preferred_leader(&[], &BTreeSet::new(), None, PartitionId(0)),
            None
        );
    }
}
