//! Plans the replacement of dead members' replicas (ADR 62).
//!
//! A repair swaps one member of a replica set for another. It never shrinks a set, and precedes all other moves.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use levada_types::{NodeId, PartitionId};

use super::{CONCURRENT_MOVES_MAX, ObservedState, Plan, replica_set};
use crate::Liveness;
use crate::replica_sets::{ReplicaSets, replace_node, zone_concentration};

/// The free disk space that a node must have left after receiving a replica, for the Raft log and new writes.
const DISK_HEADROOM_BYTES: u64 = 256 * 1024 * 1024;

/// Why a dead member's replica cannot be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairError {
    /// The partition has no reachable majority, so it cannot commit a membership change.
    NoMajority,
    /// Every live member already has a replica.
    NoSpareNode,
    /// No other live member has enough disk space for the replica.
    NoSpace,
}

impl fmt::Display for RepairError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoMajority => {
                "a majority of their replicas is unreachable; restart one of those nodes"
            }
            Self::NoSpareNode => {
                "every live node already has a replica; restart the dead node or add a node"
            }
            Self::NoSpace => "no other node has enough free space; free disk space or add a node",
        })
    }
}

impl ObservedState {
    fn has_space(&self, node: NodeId, bytes: u64) -> bool {
        let usable = self.usable_bytes.get(&node);
        usable.is_none_or(|usable| *usable >= bytes.saturating_add(DISK_HEADROOM_BYTES))
    }

    /// Whether a node has disk space for a replica of the partition. Always true for the catalog, which every member
    /// already stores.
    pub(super) fn has_space_for_replica(&self, partition: PartitionId, node: NodeId) -> bool {
        let bytes = self.stored_bytes.get(&partition).copied().unwrap_or(0);
        partition == PartitionId::CATALOG || self.has_space(node, bytes)
    }

    fn has_majority(&self, partition: PartitionId) -> bool {
        let votes = self.votes.get(&partition);
        votes.is_some_and(|v| 2 * v.voters.intersection(&self.up).count() > v.voters.len())
    }
}

impl Plan {
    /// Adds the failure detector's result. Rebalancing ignores dead and returning members.
    pub fn with_unhealthy(mut self, mut unhealthy: BTreeMap<NodeId, Liveness>) -> Self {
        unhealthy.retain(|node, _| self.members.contains(node));
        for (node, candidate) in &mut self.candidates {
            candidate.accepts_replicas &=
                matches!(unhealthy.get(node), None | Some(Liveness::Down));
        }
        self.unhealthy = unhealthy;
        self
    }

    /// Excludes members from receiving replicas in a rebalance if they lack space for the largest partition, or are
    /// unreachable and have no replicas. Such an unreachable member may be dead: the failure detector loses that state
    /// when the whole cluster restarts.
    pub fn with_observed_state(mut self, report: &ObservedState) -> Self {
        let largest = report.stored_bytes.values().copied().max().unwrap_or(0);
        let mut in_use: BTreeSet<NodeId> = self.rows().flat_map(replica_set).collect();
        in_use.extend(self.joining);
        for (node, candidate) in &mut self.candidates {
            candidate.accepts_replicas &= report.has_space(*node, largest)
                && (report.up.contains(node) || in_use.contains(node));
        }
        self
    }

    /// Whether a replica set includes a member that is not healthy.
    pub fn uses_unhealthy_member(&self) -> bool {
        let mut nodes = self.rows().flat_map(replica_set);
        nodes.any(|node| self.unhealthy.contains_key(&node))
    }

    /// The partitions that have a replica on a dead member, and whether it can be replaced.
    pub fn repairs(
        &self,
        report: &ObservedState,
    ) -> BTreeMap<PartitionId, Result<(), RepairError>> {
        let repairs = self.rows().filter(|row| row.started).filter_map(|row| {
            let (partition, set) = (PartitionId(row.partition), replica_set(row));
            set.iter().find(|node| self.is_dead(**node, report))?;
            Some((
                partition,
                self.repair_targets(partition, &set, report).map(drop),
            ))
        });
        repairs.collect()
    }

    /// Whether the member is dead. A member that has responded in `report` is not, because `report` is more recent than
    /// the failure detector's state.
    pub fn is_dead(&self, node: NodeId, report: &ObservedState) -> bool {
        self.unhealthy.get(&node) == Some(&Liveness::Dead) && !report.up.contains(&node)
    }

    /// The members that can receive a replica of the partition.
    fn repair_targets(
        &self,
        partition: PartitionId,
        set: &BTreeSet<NodeId>,
        report: &ObservedState,
    ) -> Result<Vec<NodeId>, RepairError> {
        if !report.has_majority(partition) {
            return Err(RepairError::NoMajority);
        }
        let mut targets: Vec<NodeId> = report.up.difference(set).copied().collect();
        targets.retain(|node| self.candidates.contains_key(node));
        if targets.is_empty() {
            return Err(RepairError::NoSpareNode);
        }
        targets.retain(|node| report.has_space_for_replica(partition, *node));
        if targets.is_empty() {
            return Err(RepairError::NoSpace);
        }
        Ok(targets)
    }

    /// Reverts the replica moves whose target node is down or full. Returns the resulting replica sets, or `None` if
    /// there is no such move.
    pub(super) fn cancel_failed_moves(&self, report: &ObservedState) -> Option<ReplicaSets> {
        let (mut sets, mut cancelled) = (self.sets(), false);
        for (partition, set) in &mut sets {
            let Some(votes) = report.votes.get(partition).filter(|votes| votes.settled) else {
                continue;
            };
            let has_failed = |node: &NodeId| {
                let is_down = self.unhealthy.contains_key(node) && !report.up.contains(node);
                let is_full = report.usable_bytes.get(node) == Some(&0);
                is_down || (is_full && *partition != PartitionId::CATALOG)
            };
            let can_revert =
                votes.voters.len() == set.len() && votes.voters.is_subset(&self.members);
            if can_revert && set.difference(&votes.voters).any(has_failed) {
                set.clone_from(&votes.voters);
                cancelled = true;
            }
        }
        cancelled.then_some(sets)
    }

    /// The replica sets after starting the next few repairs; `None` if nothing can be repaired.
    pub(super) fn sets_after_next_repairs(&self, report: &ObservedState) -> Option<ReplicaSets> {
        let mut repairs = self.repairs(report);
        repairs.retain(|_, repair| repair.is_ok());
        if repairs.is_empty() {
            return None;
        }
        let mut sets = self.sets();
        // The target node of each move in flight. Moves that cannot make progress are omitted, so that they do not
        // count towards `CONCURRENT_MOVES_MAX`.
        let mut moves: BTreeMap<PartitionId, NodeId> = BTreeMap::new();
        for (partition, set) in sets.iter().filter(|(p, _)| report.has_majority(**p)) {
            let mut added = set.difference(&report.votes.get(partition)?.voters);
            let target = added.find(|node| report.up.contains(node));
            moves.extend(target.map(|node| (*partition, *node)));
        }
        for partition in repairs.into_keys() {
            if moves.len() >= CONCURRENT_MOVES_MAX {
                break;
            }
            if moves.contains_key(&partition) || !report.votes.get(&partition)?.settled {
                continue;
            }
            let set = sets.get(&partition)?;
            let dead = *set.iter().find(|node| self.is_dead(**node, report))?;
            let is_busy = |node: &NodeId| moves.values().any(|target| target == node);
            let targets = self
                .repair_targets(partition, set, report)
                .unwrap_or_default();
            let best = targets.into_iter().min_by_key(|node| {
                (
                    zone_concentration(&self.candidates, &replace_node(set, dead, *node)),
                    self.candidates
                        .get(node)
                        .is_none_or(|c| !c.accepts_replicas),
                    sets.values().filter(|set| set.contains(node)).count(),
                    is_busy(node),
                )
            });
            if let Some(target) = best.filter(|node| !is_busy(node)) {
                sets.insert(partition, replace_node(set, dead, target));
                moves.insert(partition, target);
            }
        }
        Some(sets)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::tests::{nodes, plan_of, report};
    use super::*;

    const P1: PartitionId = PartitionId(1);

    /// A cluster with one partition, in which node 1 is dead.
    fn cluster(members: u64, set: &[u64], voters: &[u64]) -> (Plan, ObservedState) {
        let (mut plan, mut report) = (plan_of(members, &[Some(set)]), report(members, &[voters]));
        fail_node(&mut plan, &mut report, 1, Liveness::Dead);
        (plan, report)
    }

    fn fail_node(plan: &mut Plan, report: &mut ObservedState, node: u64, state: Liveness) {
        let mut unhealthy = plan.unhealthy.clone();
        unhealthy.insert(NodeId(node), state);
        *plan = plan.clone().with_unhealthy(unhealthy);
        report.up.remove(&NodeId(node));
    }

    /// Applies the plan, completing each move immediately. Returns the number of moves.
    fn converge(plan: &mut Plan, report: &mut ObservedState) -> usize {
        let mut moves = 0;
        for _ in 0..500 {
            let rows = plan.next_placement_rows(report);
            if rows.is_empty() {
                return moves;
            }
            let before = moves;
            for row in rows {
                let (partition, set) = (PartitionId(row.partition), replica_set(&row));
                let votes = report.votes.get_mut(&partition).unwrap();
                assert!(set.difference(&votes.voters).all(|n| report.up.contains(n)));
                moves += usize::from(votes.voters != set);
                votes.voters = set;
                plan.rows.insert(partition, Some(row));
            }
            assert!(moves - before <= CONCURRENT_MOVES_MAX);
        }
        panic!("the plan does not converge");
    }

    #[test]
    fn repair_target_must_have_space_for_the_partition() {
        let (plan, mut report) = cluster(5, &[1, 2, 3], &[1, 2, 3]);
        report.stored_bytes.insert(P1, 10 << 30);
        report.usable_bytes.insert(NodeId(4), 10 << 30);
        assert_eq!(plan.next_placement_rows(&report)[0].nodes, [2, 3, 5]);
        report.usable_bytes.insert(NodeId(5), 1 << 30);
        assert_eq!(plan.repairs(&report)[&P1], Err(RepairError::NoSpace));
        assert!(plan.next_placement_rows(&report).is_empty());
    }

    #[test]
    fn replica_cannot_be_repaired_without_a_spare_node_or_a_majority() {
        let (plan, report) = cluster(3, &[1, 2, 3], &[1, 2, 3]);
        assert_eq!(plan.repairs(&report)[&P1], Err(RepairError::NoSpareNode));
        assert!(plan.next_placement_rows(&report).is_empty());
        let (mut plan, mut report) = cluster(5, &[1, 2, 3], &[1, 2, 3]);
        fail_node(&mut plan, &mut report, 2, Liveness::Dead);
        assert_eq!(plan.repairs(&report)[&P1], Err(RepairError::NoMajority));
        assert!(plan.next_placement_rows(&report).is_empty());
    }

    #[test]
    fn replica_move_is_redirected_when_its_target_is_down_or_full() {
        for is_full in [false, true] {
            let (mut plan, mut report) = cluster(5, &[2, 3, 4], &[1, 2, 3]);
            if is_full {
                report.usable_bytes.insert(NodeId(4), 0);
            } else {
                fail_node(&mut plan, &mut report, 4, Liveness::Down);
            }
            converge(&mut plan, &mut report);
            assert_eq!(plan.sets()[&P1], nodes(&[2, 3, 5]));
        }
    }

    #[test]
    fn replacement_node_that_dies_before_becoming_a_voter_is_replaced() {
        let (plan, report) = cluster(4, &[1, 2, 3], &[9, 2, 3]);
        assert_eq!(plan.next_placement_rows(&report)[0].nodes, [2, 3, 4]);
    }

    proptest! {
        #[test]
        fn successive_node_failures_leave_three_live_replicas_spread_across_zones(
            zones in prop::collection::vec(0..3_u8, 5..9),
            partitions in 1..25_usize,
        ) {
            let (members, first): (_, &[u64]) = (zones.len() as u64, &[1, 2, 3]);
            let mut plan = plan_of(members, &vec![Some(first); partitions]);
            let mut report = report(members, &vec![first; partitions]);
            for (candidate, zone) in plan.candidates.values_mut().zip(&zones) {
                candidate.zone = zone.to_string();
            }
            converge(&mut plan, &mut report);
            let zone_count = |set: &BTreeSet<NodeId>| {
                set.iter().map(|n| zones[n.0 as usize - 1]).collect::<BTreeSet<_>>().len()
            };
            for node in [1, 4] {
                fail_node(&mut plan, &mut report, node, Liveness::Down);
                prop_assert_eq!(converge(&mut plan, &mut report), 0);
                fail_node(&mut plan, &mut report, node, Liveness::Dead);
                converge(&mut plan, &mut report);
                prop_assert_eq!(plan.pending_work(), None);
                for set in plan.sets().values() {
                    prop_assert!(set.len() == 3 && set.is_subset(&report.up));
                    prop_assert_eq!(zone_count(set), zone_count(&report.up));
                }
            }
        }
    }
}
