//! Assigns replicas and leaders to members. The functions are pure, so they can be tested with thousands of clusters.
//!
//! The goals, in order of priority: each partition has as many replicas as possible; they span as many zones as
//! possible; replica counts are balanced across nodes; and as few replicas as possible move, which is why a plan starts
//! from the current sets. The only node of a zone may therefore have more replicas than the others.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::{NodeId, PartitionId};

/// The nodes that have a replica, by partition.
pub type ReplicaSets = BTreeMap<PartitionId, BTreeSet<NodeId>>;

/// A member that may have replicas: any member that is not being removed from the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The failure domain: nodes in one zone may fail together.
    pub zone: String,
    /// Whether the node accepts more replicas. A drained node gets one only if no other node can take it.
    pub accepts_replicas: bool,
}

/// Computes the desired replica sets, with as few moves from the current ones as possible.
pub fn plan(
    candidates: &BTreeMap<NodeId, Candidate>,
    current: &ReplicaSets,
    replica_count: usize,
) -> ReplicaSets {
    let mut sets = current.clone();
    let mut counts: BTreeMap<NodeId, usize> = candidates.keys().map(|n| (*n, 0)).collect();
    for set in sets.values_mut() {
        set.retain(|node| candidates.contains_key(node));
        for node in set.iter() {
            *counts.entry(*node).or_default() += 1;
        }
    }
    let zone_concentration = |set: &BTreeSet<NodeId>| zone_concentration(candidates, set);
    for set in sets.values_mut() {
        while set.len() > replica_count {
            let worst = set.iter().copied().min_by_key(|node| {
                let mut without = set.clone();
                without.remove(node);
                let count = counts.get(node).copied().unwrap_or(0);
                (
                    zone_concentration(&without),
                    std::cmp::Reverse((count, *node)),
                )
            });
            let Some(worst) = worst else { break };
            set.remove(&worst);
            *counts.entry(worst).or_default() -= 1;
        }
        while set.len() < replica_count {
            let best = candidates
                .iter()
                .filter(|(node, _)| !set.contains(node))
                .min_by_key(|(node, candidate)| {
                    let mut with = set.clone();
                    with.insert(**node);
                    let count = counts.get(node).copied();
                    (
                        !candidate.accepts_replicas,
                        zone_concentration(&with),
                        count,
                        **node,
                    )
                })
                .map(|(node, _)| *node);
            let Some(best) = best else { break };
            set.insert(best);
            *counts.entry(best).or_default() += 1;
        }
        spread_across_zones(candidates, set, &mut counts);
    }
    let nodes: Vec<NodeId> = accepting_nodes(candidates).collect();
    balance_counts(&mut sets, &nodes, |set, from, to| {
        let swapped = replace_node(set, from, to);
        zone_concentration(&swapped) <= zone_concentration(set)
    });
    sets
}

/// Chooses each partition's leader: a node of its replica set that is in `may_lead`, if there is one. Leaders are
/// balanced across nodes with as few changes as possible.
pub fn plan_leaders(
    sets: &ReplicaSets,
    current: &BTreeMap<PartitionId, NodeId>,
    may_lead: &BTreeSet<NodeId>,
) -> BTreeMap<PartitionId, NodeId> {
    let mut counts: BTreeMap<NodeId, usize> = may_lead.iter().map(|n| (*n, 0)).collect();
    let allowed = |partition: &PartitionId, node: &NodeId| {
        may_lead.contains(node) && sets.get(partition).is_some_and(|set| set.contains(node))
    };
    // Represented as one-node sets, so that `balance_counts_with` can balance them.
    let mut leaders: ReplicaSets = BTreeMap::new();
    for partition in sets.keys() {
        let retained = current.get(partition).filter(|n| allowed(partition, n));
        if let Some(retained) = retained {
            *counts.entry(*retained).or_default() += 1;
            leaders.insert(*partition, BTreeSet::from([*retained]));
        }
    }
    for (partition, set) in sets {
        if leaders.contains_key(partition) {
            continue;
        }
        let best = set
            .iter()
            .filter(|node| allowed(partition, node))
            .min_by_key(|node| (counts.get(node).copied(), **node))
            .or(set.first());
        if let Some(best) = best {
            *counts.entry(*best).or_default() += 1;
            leaders.insert(*partition, BTreeSet::from([*best]));
        }
    }
    let nodes: Vec<NodeId> = may_lead.iter().copied().collect();
    balance_counts_with(&mut leaders, &nodes, |partition, _, _, to| {
        sets.get(&partition).is_some_and(|set| set.contains(&to))
    });
    leaders
        .into_iter()
        .filter_map(|(partition, leader)| Some((partition, *leader.first()?)))
        .collect()
}

fn accepting_nodes(candidates: &BTreeMap<NodeId, Candidate>) -> impl Iterator<Item = NodeId> {
    candidates
        .iter()
        .filter(|(_, candidate)| candidate.accepts_replicas)
        .map(|(node, _)| *node)
}

/// How concentrated a replica set is in few zones: the sum of the squared replica counts per zone.
pub(crate) fn zone_concentration(
    candidates: &BTreeMap<NodeId, Candidate>,
    set: &BTreeSet<NodeId>,
) -> usize {
    let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
    for candidate in set.iter().filter_map(|node| candidates.get(node)) {
        *zones.entry(&candidate.zone).or_default() += 1;
    }
    zones.values().map(|count| count * count).sum()
}

pub(crate) fn replace_node(set: &BTreeSet<NodeId>, from: NodeId, to: NodeId) -> BTreeSet<NodeId> {
    let mut swapped = set.clone();
    swapped.remove(&from);
    swapped.insert(to);
    swapped
}

/// Moves replicas of one set to other zones for as long as that spreads the set more evenly across zones.
fn spread_across_zones(
    candidates: &BTreeMap<NodeId, Candidate>,
    set: &mut BTreeSet<NodeId>,
    counts: &mut BTreeMap<NodeId, usize>,
) {
    loop {
        let current = zone_concentration(candidates, set);
        let count = |node: &NodeId| counts.get(node).copied().unwrap_or(0);
        let best = set
            .iter()
            .flat_map(|from| {
                accepting_nodes(candidates)
                    .filter(|to| !set.contains(to))
                    .map(|to| (*from, to))
            })
            .map(|(from, to)| {
                (
                    zone_concentration(candidates, &replace_node(set, from, to)),
                    from,
                    to,
                )
            })
            .filter(|(updated, ..)| *updated < current)
            .min_by_key(|(updated, from, to)| {
                (
                    *updated,
                    count(to),
                    std::cmp::Reverse(count(from)),
                    *from,
                    *to,
                )
            });
        let Some((_, from, to)) = best else { return };
        *set = replace_node(set, from, to);
        *counts.entry(from).or_default() -= 1;
        *counts.entry(to).or_default() += 1;
    }
}

fn balance_counts(
    sets: &mut ReplicaSets,
    nodes: &[NodeId],
    is_allowed: impl Fn(&BTreeSet<NodeId>, NodeId, NodeId) -> bool,
) {
    balance_counts_with(sets, nodes, |_, set, from, to| is_allowed(set, from, to));
}

/// Moves replicas from nodes with more to nodes with fewer, directly or through a chain of moves, until no two nodes
/// differ by more than one. `is_allowed` returns whether a set may replace one node with another.
fn balance_counts_with(
    sets: &mut ReplicaSets,
    nodes: &[NodeId],
    is_allowed: impl Fn(PartitionId, &BTreeSet<NodeId>, NodeId, NodeId) -> bool,
) {
    // Each iteration narrows the gap between two nodes, so the loop ends long before this limit.
    let iterations_max = sets.len() * nodes.len() * 4;
    for _ in 0..iterations_max {
        if !reduce_replica_imbalance(sets, nodes, &is_allowed) {
            return;
        }
    }
}

fn reduce_replica_imbalance(
    sets: &mut ReplicaSets,
    nodes: &[NodeId],
    is_allowed: &impl Fn(PartitionId, &BTreeSet<NodeId>, NodeId, NodeId) -> bool,
) -> bool {
    let count = |node: NodeId| sets.values().filter(|set| set.contains(&node)).count();
    let mut by_count: Vec<(usize, NodeId)> = nodes.iter().map(|n| (count(*n), *n)).collect();
    by_count.sort_unstable();
    let mut edges: BTreeMap<NodeId, BTreeMap<NodeId, PartitionId>> = BTreeMap::new();
    for (partition, set) in sets.iter() {
        for from in set.iter().filter(|node| nodes.contains(node)) {
            for to in nodes.iter().filter(|node| !set.contains(node)) {
                let known = edges
                    .get(from)
                    .is_some_and(|to_all| to_all.contains_key(to));
                if !known && is_allowed(*partition, set, *from, *to) {
                    edges.entry(*from).or_default().insert(*to, *partition);
                }
            }
        }
    }
    for (high, from) in by_count.iter().rev() {
        for (low, to) in &by_count {
            if high.saturating_sub(*low) < 2 {
                break;
            }
            let Some(path) = shortest_path(&edges, *from, *to) else {
                continue;
            };
            // Skip a path that moves one partition twice, because the first move would invalidate the second.
            let moved: BTreeSet<PartitionId> = path.iter().map(|(p, ..)| *p).collect();
            if moved.len() != path.len() {
                continue;
            }
            for (partition, from, to) in path {
                if let Some(set) = sets.get_mut(&partition) {
                    *set = replace_node(set, from, to);
                }
            }
            return true;
        }
    }
    false
}

/// For each pair of nodes, a partition whose replica can move from the first to the second.
type MoveGraph = BTreeMap<NodeId, BTreeMap<NodeId, PartitionId>>;

fn shortest_path(
    edges: &MoveGraph,
    from: NodeId,
    to: NodeId,
) -> Option<Vec<(PartitionId, NodeId, NodeId)>> {
    let mut predecessors: BTreeMap<NodeId, NodeId> = BTreeMap::new();
    let mut front = vec![from];
    while !front.is_empty() && !predecessors.contains_key(&to) {
        let mut next = Vec::new();
        for node in front {
            for neighbour in edges.get(&node).into_iter().flat_map(BTreeMap::keys) {
                if *neighbour != from && !predecessors.contains_key(neighbour) {
                    predecessors.insert(*neighbour, node);
                    next.push(*neighbour);
                }
            }
        }
        front = next;
    }
    let mut path = Vec::new();
    let mut at = to;
    while at != from {
        let before = *predecessors.get(&at)?;
        path.push((*edges.get(&before)?.get(&at)?, before, at));
        at = before;
    }
    path.reverse();
    Some(path)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Creates members with the IDs 1, 2, ..., one for each element of `zones`.
    fn members(zones: &[u8]) -> BTreeMap<NodeId, Candidate> {
        let member = |zone: &u8| Candidate {
            zone: format!("z{zone}"),
            accepts_replicas: true,
        };
        (1..).map(NodeId).zip(zones.iter().map(member)).collect()
    }

    fn empty_sets(partitions: u32) -> ReplicaSets {
        (1..=partitions)
            .map(|p| (PartitionId(p), BTreeSet::new()))
            .collect()
    }

    fn counts(sets: &ReplicaSets, nodes: impl Iterator<Item = NodeId>) -> Vec<usize> {
        nodes
            .map(|node| sets.values().filter(|set| set.contains(&node)).count())
            .collect()
    }

    fn is_balanced(counts: &[usize]) -> bool {
        counts.iter().max().unwrap_or(&0) - counts.iter().min().unwrap_or(&0) <= 1
    }

    /// The lowest [`zone_concentration`] that a replica set of these members can have.
    fn min_zone_concentration(
        members: &BTreeMap<NodeId, Candidate>,
        replica_count: usize,
    ) -> usize {
        let mut free: BTreeMap<&str, usize> = BTreeMap::new();
        for member in members.values().filter(|member| member.accepts_replicas) {
            *free.entry(&member.zone).or_default() += 1;
        }
        let mut taken: BTreeMap<&str, usize> = BTreeMap::new();
        for _ in 0..replica_count {
            let next = free
                .iter()
                .filter(|(zone, size)| taken.get(*zone).unwrap_or(&0) < size)
                .min_by_key(|(zone, _)| taken.get(*zone).copied().unwrap_or(0));
            if let Some((zone, _)) = next {
                *taken.entry(zone).or_default() += 1;
            }
        }
        taken.values().map(|count| count * count).sum()
    }

    fn move_count(before: &ReplicaSets, after: &ReplicaSets) -> usize {
        let added = |(partition, set): (&PartitionId, &BTreeSet<NodeId>)| {
            set.difference(&before[partition]).count()
        };
        after.iter().map(added).sum()
    }

    fn assert_optimal_placement(members: &BTreeMap<NodeId, Candidate>, sets: &ReplicaSets) {
        let replica_count = members.len().min(3);
        let least = min_zone_concentration(members, replica_count);
        for (partition, set) in sets {
            assert_eq!(set.len(), replica_count, "{partition}: {set:?}");
            assert!(set.iter().all(|node| members.contains_key(node)));
            assert_eq!(
                zone_concentration(members, set),
                least,
                "{partition}: {set:?} of {members:?}"
            );
        }
        // The replicas in each zone are balanced across its nodes.
        let zones: BTreeSet<&String> = members.values().map(|m| &m.zone).collect();
        for zone in zones {
            let nodes = members.iter().filter(|(_, m)| m.zone == *zone);
            let counts = counts(sets, nodes.map(|(node, _)| *node));
            assert!(is_balanced(&counts), "{zone}: {counts:?}");
        }
        assert_eq!(plan(members, sets, 3), *sets, "planning is idempotent");
    }

    #[test]
    fn drained_node_gets_a_replica_if_no_other_node_can() {
        let mut members = members(&[1, 1, 1, 1]);
        let drained = NodeId(4);
        members.get_mut(&drained).unwrap().accepts_replicas = false;
        let current = ReplicaSets::from([(PartitionId(1), [1, 2, 3].map(NodeId).into())]);
        assert_eq!(plan(&members, &current, 3), current);
        // Node 1 is removed.
        members.remove(&NodeId(1));
        let updated = plan(&members, &current, 3);
        assert_eq!(updated[&PartitionId(1)], [2, 3, 4].map(NodeId).into());
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

        #[test]
        fn plan_maximizes_replica_count_zone_spread_and_balance(
            zones in vec(0u8..4, 1..10), partitions in 1u32..40, left in 0usize..10, added in 0u8..4,
        ) {
            let mut members = members(&zones);
            let mut sets = plan(&members, &empty_sets(partitions), 3);
            assert_optimal_placement(&members, &sets);
            let new = Candidate { zone: format!("z{added}"), accepts_replicas: true };
            members.insert(NodeId(99), new);
            sets = plan(&members, &sets, 3);
            assert_optimal_placement(&members, &sets);
            let removed = *members.keys().nth(left % members.len()).unwrap();
            members.remove(&removed);
            sets = plan(&members, &sets, 3);
            if !members.is_empty() {
                assert_optimal_placement(&members, &sets);
            }
        }

        #[test]
        fn single_zone_plan_is_balanced_and_minimizes_moves(
            count in 3usize..10, partitions in 1u32..60, left in 0usize..10,
        ) {
            let mut members = members(&vec![0; count]);
            let before = plan(&members, &empty_sets(partitions), 3);
            prop_assert!(is_balanced(&counts(&before, members.keys().copied())));
            members.insert(NodeId(99), Candidate { zone: "z0".into(), accepts_replicas: true });
            let joined = plan(&members, &before, 3);
            prop_assert!(is_balanced(&counts(&joined, members.keys().copied())));
            let newcomers = counts(&joined, std::iter::once(NodeId(99)))[0];
            prop_assert_eq!(move_count(&before, &joined), newcomers, "replicas move only to the new member");
            let removed = NodeId(left as u64 % count as u64 + 1);
            members.remove(&removed);
            let lost = counts(&joined, std::iter::once(removed))[0];
            let after = plan(&members, &joined, 3);
            prop_assert!(is_balanced(&counts(&after, members.keys().copied())));
            if members.len() > 3 {
                // The removed node's replicas move, and occasionally a few more to rebalance the rest.
                prop_assert!(move_count(&joined, &after) <= lost + count, "{} of {}", move_count(&joined, &after), lost);
            }
        }

        #[test]
        fn equally_sized_zones_give_balanced_replica_counts(zones in 3u8..5, each in 1usize..4, partitions in 1u32..50) {
            let labels: Vec<u8> = (0..zones).flat_map(|zone| vec![zone; each]).collect();
            let members = members(&labels);
            let sets = plan(&members, &empty_sets(partitions), 3);
            assert_optimal_placement(&members, &sets);
            prop_assert!(is_balanced(&counts(&sets, members.keys().copied())));
        }

        #[test]
        fn planned_leaders_are_balanced_across_nodes_with_few_changes(
            count in 3usize..9, partitions in 1u32..60,
        ) {
            let mut members = members(&vec![0; count]);
            let sets = plan(&members, &empty_sets(partitions), 3);
            let all: BTreeSet<NodeId> = members.keys().copied().collect();
            let leaders = plan_leaders(&sets, &BTreeMap::new(), &all);
            let leader_count = |leaders: &BTreeMap<PartitionId, NodeId>, node: NodeId| {
                leaders.values().filter(|leader| **leader == node).count()
            };
            let leader_counts: Vec<usize> = all.iter().map(|node| leader_count(&leaders, *node)).collect();
            prop_assert!(is_balanced(&leader_counts), "{:?}", leader_counts);
            prop_assert!(leaders.iter().all(|(p, leader)| sets[p].contains(leader)));
            prop_assert_eq!(&plan_leaders(&sets, &leaders, &all), &leaders);
            members.insert(NodeId(99), Candidate { zone: "z0".into(), accepts_replicas: true });
            let joined = plan(&members, &sets, 3);
            let all: BTreeSet<NodeId> = members.keys().copied().collect();
            let updated = plan_leaders(&joined, &leaders, &all);
            let changed = updated.iter().filter(|(p, leader)| leaders[p] != **leader).count();
            let lost = leaders.iter().filter(|(p, leader)| !joined[p].contains(leader)).count();
            prop_assert!(changed <= lost + leader_count(&updated, NodeId(99)) + count, "{changed} of {lost}");
        }
    }

    #[test]
    fn drained_node_gets_additional_replicas_only_as_last_resort() {
        let mut members = members(&[0; 5]);
        let before = plan(&members, &empty_sets(15), 3);
        if let Some(drained) = members.get_mut(&NodeId(5)) {
            drained.accepts_replicas = false;
        }
        assert_eq!(plan(&members, &before, 3), before);
        members.remove(&NodeId(1));
        let after = plan(&members, &before, 3);
        let had = counts(&before, std::iter::once(NodeId(5)));
        assert_eq!(counts(&after, std::iter::once(NodeId(5))), had);
        // Three nodes are left, so each must have a replica of every partition.
        members.remove(&NodeId(2));
        let last = plan(&members, &after, 3);
        assert_eq!(
            counts(&last, [3, 4, 5].map(NodeId).into_iter()),
            [15, 15, 15]
        );
    }

    #[test]
    fn shrinking_from_five_replicas_to_three_moves_nothing() {
        let members = members(&[0, 1, 2, 0, 1]);
        let all: BTreeSet<NodeId> = members.keys().copied().collect();
        let before: ReplicaSets = (1..=24).map(|p| (PartitionId(p), all.clone())).collect();
        let after = plan(&members, &before, 3);
        assert_optimal_placement(&members, &after);
        assert_eq!(move_count(&before, &after), 0);
        assert_eq!(
            counts(&after, members.keys().copied()),
            [12, 12, 24, 12, 12]
        );
    }
}
