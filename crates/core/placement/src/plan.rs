//! Plans replica placement as members join and leave, and computes the catalog rows that move replicas there.
//!
//! The plan is a function of the current rows. New rows are written for a few moves at a time, each to a different
//! node, and the next moves start when those have finished. This bounds the replication traffic of the whole cluster,
//! and lets a new catalog leader continue from the rows.

mod repair;

use std::collections::{BTreeMap, BTreeSet};

use levada_engine::Catalog;
use levada_engine::proto::{MembersChangeKind, PartitionRow, PlacePartitions, change_members};
use levada_types::{NodeId, PartitionId};

pub use self::repair::RepairError;
use crate::Liveness;
use crate::replica_sets::{Candidate, ReplicaSets, plan, plan_leaders};
use crate::replication::{CATALOG_VOTERS_MAX, REPLICATION_FACTOR};

/// Maximum number of concurrent replica moves in the cluster. No two of them have the same destination.
const CONCURRENT_MOVES_MAX: usize = 2;

/// The catalog versions that a plan was computed from. The catalog accepts the plan's rows only while these are
/// current, because a stale row could name a node that has left.
#[derive(Clone, Copy, Debug, Default)]
pub struct CatalogVersions {
    /// The version of the catalog's member list.
    pub members: u64,
    placement: u64,
}

impl CatalogVersions {
    /// The catalog's current versions.
    pub fn from_catalog(catalog: &Catalog) -> Self {
        Self {
            members: catalog.members_version(),
            placement: catalog.placement_version(),
        }
    }

    /// The catalog command that writes `rows`, if the placement still has this version.
    pub fn placement_command(self, rows: Vec<PartitionRow>) -> change_members::Kind {
        change_members::Kind::Place(PlacePartitions {
            rows,
            if_version: Some(self.placement),
        })
    }
}

/// The voters of a partition's Raft group, as reported by its leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VoterStatus {
    /// The current voters.
    pub voters: BTreeSet<NodeId>,
    /// Whether no membership change is in progress.
    pub settled: bool,
}

/// The state that the members report about themselves and the groups that they lead.
#[derive(Clone, Debug, Default)]
pub struct ObservedState {
    /// The voters of each partition whose leader responded.
    pub votes: BTreeMap<PartitionId, VoterStatus>,
    /// The members that responded.
    pub up: BTreeSet<NodeId>,
    /// Each member's free disk space in bytes, excluding the reserved space, if known.
    pub usable_bytes: BTreeMap<NodeId, u64>,
    /// The size of each partition's replica at its leader.
    pub stored_bytes: BTreeMap<PartitionId, u64>,
}

/// The current replica placement in the catalog, and the inputs for computing the desired placement.
#[derive(Clone)]
pub struct Plan {
    /// The catalog versions that the plan was computed from.
    pub versions: CatalogVersions,
    /// All cluster members. A placement row may list only these nodes.
    members: BTreeSet<NodeId>,
    /// The members that may have replicas.
    candidates: BTreeMap<NodeId, Candidate>,
    /// Every partition that should have a placement row, and the row if it exists.
    rows: BTreeMap<PartitionId, Option<PartitionRow>>,
    /// The default leaders of the partitions that have no row.
    default_leaders: BTreeMap<PartitionId, NodeId>,
    /// The members that the failure detector does not consider healthy.
    unhealthy: BTreeMap<NodeId, Liveness>,
    /// The member that an operator is adding.
    joining: Option<NodeId>,
}

impl Plan {
    /// Builds a plan from the catalog. Returns `None` if no placement rows are needed because every member has a
    /// replica of every partition, or while a node is being replaced.
    pub fn from_catalog(catalog: &Catalog, partitions: &[PartitionId]) -> Option<Self> {
        let addresses: BTreeSet<&str> =
            catalog.members().map(|m| m.peer_address.as_str()).collect();
        let members = catalog.members().count();
        let has_rows = catalog.placements().next().is_some();
        // While a node is being replaced, the old and the new member have the same address.
        if addresses.len() < members || (members <= REPLICATION_FACTOR && !has_rows) {
            return None;
        }
        let staying = catalog.members().filter(|m| !m.leaving);
        let candidates = staying.map(|m| {
            let zone = m.zone.clone();
            let accepts_replicas = !m.draining;
            (
                NodeId(m.node),
                Candidate {
                    zone,
                    accepts_replicas,
                },
            )
        });
        let needs_row = |partition: &PartitionId| {
            *partition != PartitionId::CATALOG
                || members > CATALOG_VOTERS_MAX
                || catalog.placement_of(*partition).is_some()
        };
        let rows = partitions.iter().filter(|p| needs_row(p));
        let rows = rows.map(|p| (*p, catalog.placement_of(*p).cloned()));
        Some(Self {
            versions: CatalogVersions::from_catalog(catalog),
            members: catalog.members().map(|m| NodeId(m.node)).collect(),
            candidates: candidates.collect(),
            rows: rows.collect(),
            default_leaders: BTreeMap::new(),
            unhealthy: BTreeMap::new(),
            joining: catalog
                .members_change()
                .filter(|change| change.kind() == MembersChangeKind::Add)
                .map(|change| NodeId(change.node)),
        })
    }

    /// Sets the default leaders of the partitions that have no row.
    pub fn with_default_leaders(mut self, leader: impl Fn(PartitionId) -> Option<NodeId>) -> Self {
        let missing = self.rows.iter().filter(|(_, row)| row.is_none());
        self.default_leaders = missing
            .filter_map(|(p, _)| Some((*p, leader(*p)?)))
            .collect();
        self
    }

    /// Whether some partition has no placement row in the catalog yet.
    pub fn lacks_placement_rows(&self) -> bool {
        self.rows.values().any(Option::is_none)
    }

    /// Describes the remaining work, if there is any.
    pub fn pending_work(&self) -> Option<String> {
        if let Some((partition, _)) = self.rows.iter().find(|(_, row)| row.is_none()) {
            return Some(format!(
                "the replicas of {partition} have not been assigned to nodes yet"
            ));
        }
        if let Some(row) = self.rows().find(|row| !row.started) {
            let partition = PartitionId(row.partition);
            return Some(format!("{partition} is being created"));
        }
        let mut unhealthy = self.unhealthy.iter();
        if let Some((node, _)) = unhealthy.find(|(_, state)| **state == Liveness::Returning) {
            return Some(format!(
                "{node} is reachable again, and will receive replicas once it is stable"
            ));
        }
        let current = self.sets();
        let target = self.desired_sets(&current);
        let moves = target
            .iter()
            .filter(|(p, set)| current.get(p) != Some(set))
            .count();
        (moves > 0).then(|| format!("replicas of {moves} partitions still need to be moved"))
    }

    fn rows(&self) -> impl Iterator<Item = &PartitionRow> {
        self.rows.values().flatten()
    }

    fn sets(&self) -> ReplicaSets {
        self.rows()
            .map(|row| (PartitionId(row.partition), replica_set(row)))
            .collect()
    }

    fn desired_sets(&self, current: &ReplicaSets) -> ReplicaSets {
        let mut data = current.clone();
        let catalog = data.remove(&PartitionId::CATALOG);
        let mut planned = plan(&self.candidates, &data, REPLICATION_FACTOR);
        if let Some(voters) = catalog {
            let catalog = BTreeMap::from([(PartitionId::CATALOG, voters)]);
            planned.extend(plan(&self.candidates, &catalog, CATALOG_VOTERS_MAX));
        }
        planned
    }

    /// The placement rows to write next; empty if the plan is complete, or if replica moves must finish first.
    pub fn next_placement_rows(&self, report: &ObservedState) -> Vec<PartitionRow> {
        let sets = if self.lacks_placement_rows() {
            match self.initial_sets(report) {
                Some(sets) => sets,
                None => return Vec::new(),
            }
        } else {
            self.cancel_failed_moves(report)
                .or_else(|| self.sets_after_next_repairs(report))
                .unwrap_or_else(|| self.sets_after_next_moves(report))
        };
        let mut known = self.default_leaders.clone();
        known.extend(
            self.rows()
                .map(|row| (PartitionId(row.partition), NodeId(row.leader))),
        );
        let may_lead = self.candidates.keys().copied().collect();
        let leaders = plan_leaders(&sets, &known, &may_lead);
        let rows = sets.into_iter().map(|(partition, set)| {
            let old = self.rows.get(&partition).cloned().flatten();
            PartitionRow {
                partition: partition.0,
                leader: leaders.get(&partition).map_or(0, |node| node.0),
                started: old
                    .is_none_or(|old| old.started || is_initialized(partition, &set, report)),
                nodes: set.into_iter().map(|node| node.0).collect(),
            }
        });
        rows.filter(|row| self.rows.get(&PartitionId(row.partition)) != Some(&Some(row.clone())))
            .collect()
    }

    /// Computes replica sets for the partitions that have no row, from the nodes that currently have a replica. No
    /// replica moves, but one that was lost with a replaced node is assigned to another node. Returns `None` until the
    /// leaders of all these partitions have responded.
    fn initial_sets(&self, report: &ObservedState) -> Option<ReplicaSets> {
        let mut current = self.sets();
        let mut lost = BTreeSet::new();
        for (partition, _) in self.rows.iter().filter(|(_, row)| row.is_none()) {
            let found = report.votes.get(partition).filter(|p| p.settled)?;
            if !found.voters.is_subset(&self.members) {
                lost.insert(*partition);
            }
            let retained = found.voters.intersection(&self.members);
            current.insert(*partition, retained.copied().collect());
        }
        let planned = self.desired_sets(&current);
        for (partition, _) in self.rows.iter().filter(|(_, row)| row.is_none()) {
            let Some(set) = current.get_mut(partition) else {
                continue;
            };
            let replica_count = if *partition == PartitionId::CATALOG {
                CATALOG_VOTERS_MAX
            } else {
                REPLICATION_FACTOR
            };
            let stays = planned.get(partition).cloned().unwrap_or_default();
            let mut chosen: BTreeSet<NodeId> = set.intersection(&stays).copied().collect();
            let more = lost.contains(partition).then_some(&stays);
            for node in set.iter().chain(more.into_iter().flatten()) {
                if chosen.len() < replica_count {
                    chosen.insert(*node);
                }
            }
            *set = chosen;
        }
        Some(current)
    }

    /// The replica sets after starting as many of the planned moves as the concurrency limit allows.
    fn sets_after_next_moves(&self, report: &ObservedState) -> ReplicaSets {
        let mut sets = self.sets();
        let planned = self.desired_sets(&sets);
        let up = &report.up;
        let mut destinations: BTreeSet<NodeId> = BTreeSet::new();
        let mut moving = 0;
        let mut ready: BTreeSet<PartitionId> = BTreeSet::new();
        for row in self.rows() {
            let (partition, set) = (PartitionId(row.partition), replica_set(row));
            let Some(found) = report.votes.get(&partition) else {
                continue;
            };
            let added = set.difference(&found.voters).copied();
            let added: Vec<NodeId> = added.filter(|node| self.members.contains(node)).collect();
            moving += usize::from(!added.is_empty());
            destinations.extend(added);
            // Do not wait for a replica set that includes a former member, because the voters can never match it.
            let is_reached = found.voters == set || !set.is_subset(&self.members);
            if found.settled && is_reached && row.started {
                ready.insert(partition);
            }
        }
        for partition in ready {
            let (Some(set), Some(target)) = (sets.get_mut(&partition), planned.get(&partition))
            else {
                continue;
            };
            let added: BTreeSet<NodeId> = target.difference(set).copied().collect();
            let is_free = added.is_disjoint(&destinations)
                && added.is_subset(up)
                && added
                    .iter()
                    .all(|node| report.has_space_for_replica(partition, *node));
            if added.is_empty() {
                set.clone_from(target);
            } else if moving < CONCURRENT_MOVES_MAX && is_free {
                set.clone_from(target);
                destinations.extend(added);
                moving += 1;
            }
        }
        sets
    }
}

/// The replica set in a placement row.
pub fn replica_set(row: &PartitionRow) -> BTreeSet<NodeId> {
    row.nodes.iter().copied().map(NodeId).collect()
}

/// Whether the group of a new partition exists with all its members.
fn is_initialized(partition: PartitionId, set: &BTreeSet<NodeId>, report: &ObservedState) -> bool {
    report
        .votes
        .get(&partition)
        .is_some_and(|p| p.settled && p.voters == *set)
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    pub(super) fn plan_of(members: u64, rows: &[Option<&[u64]>]) -> Plan {
        let candidate = || Candidate {
            zone: String::new(),
            accepts_replicas: true,
        };
        let row = |(n, nodes): (usize, &Option<&[u64]>)| {
            let partition = PartitionId(n as u32 + 1);
            let row = nodes.map(|nodes| PartitionRow {
                partition: partition.0,
                nodes: nodes.to_vec(),
                leader: nodes[0],
                started: true,
            });
            (partition, row)
        };
        Plan {
            versions: CatalogVersions::default(),
            members: (1..=members).map(NodeId).collect(),
            candidates: (1..=members).map(|n| (NodeId(n), candidate())).collect(),
            rows: rows.iter().enumerate().map(row).collect(),
            default_leaders: BTreeMap::new(),
            unhealthy: BTreeMap::new(),
            joining: None,
        }
    }

    pub(super) fn report(members: u64, voters: &[&[u64]]) -> ObservedState {
        let votes = |(n, voters): (usize, &&[u64])| {
            let votes = VoterStatus {
                voters: nodes(voters),
                settled: true,
            };
            (PartitionId(n as u32 + 1), votes)
        };
        ObservedState {
            votes: voters.iter().enumerate().map(votes).collect(),
            up: (1..=members).map(NodeId).collect(),
            ..ObservedState::default()
        }
    }

    #[test]
    fn new_member_receives_one_replica_at_a_time() {
        let old: &[u64] = &[1, 2, 3];
        let first = plan_of(4, &[None; 8]).next_placement_rows(&report(4, &[old; 8]));
        assert_eq!(first.len(), 8);
        assert!(first.iter().all(|row| row.nodes == old && row.started));
        let target = plan_of(4, &[Some(old); 8]);
        assert!(
            target
                .pending_work()
                .unwrap_or_default()
                .contains("replicas of 6")
        );
        let next = target.next_placement_rows(&report(4, &[old; 8]));
        let moved: Vec<_> = next.iter().filter(|row| row.nodes != old).collect();
        assert_eq!(
            moved.len(),
            1,
            "the new member gets one replica at a time: {next:?}"
        );
        assert!(moved[0].nodes.contains(&4));
    }

    #[test]
    fn initial_placement_assigns_a_former_members_replicas_to_current_members() {
        let removed: &[u64] = &[1, 2, 9];
        let first = plan_of(4, &[None; 4]).next_placement_rows(&report(4, &[removed; 4]));
        assert_eq!(first.len(), 4);
        for row in first {
            assert_eq!(row.nodes.len(), 3, "{row:?}");
            assert!(
                row.nodes.starts_with(&[1, 2]) && row.nodes[2] <= 4,
                "{row:?}"
            );
        }
    }

    #[test]
    fn former_member_in_a_replica_set_is_replaced_by_a_current_member() {
        let (late, all): (&[u64], &[u64]) = (&[1, 2, 9], &[1, 2, 3]);
        let mut rows = [Some(all); 5];
        rows[..3].fill(Some(late));
        let plan = plan_of(3, &rows);
        assert!(plan.pending_work().is_some());
        let next = plan.next_placement_rows(&report(3, &[all; 5]));
        let was_late = |row: &&PartitionRow| row.partition <= 3;
        let repaired = next.iter().filter(was_late).filter(|row| row.nodes == all);
        assert_eq!(
            repaired.count(),
            1,
            "a node gets one replica at a time: {next:?}"
        );
    }

    #[test]
    fn no_move_targets_a_node_that_is_down_or_already_receiving_a_replica() {
        let old: &[u64] = &[1, 2, 3];
        let mut rows = [Some(old); 8];
        rows[0] = Some(&[1, 2, 4]);
        let during_move = plan_of(4, &rows).next_placement_rows(&report(4, &[old; 8]));
        assert!(
            during_move
                .iter()
                .all(|row| row.nodes == old || row.partition == 1)
        );
        let mut down = report(4, &[old; 8]);
        down.up.remove(&NodeId(4));
        let next = plan_of(4, &[Some(old); 8]).next_placement_rows(&down);
        assert!(next.iter().all(|row| row.nodes == old));
    }

    #[test]
    fn shrinking_replica_sets_is_not_limited_by_concurrent_moves() {
        let all: &[u64] = &[1, 2, 3, 4, 5];
        let first = plan_of(5, &[None; 8]).next_placement_rows(&report(5, &[all; 8]));
        assert!(first.iter().all(|row| row.nodes.len() == 3));
        let old: &[u64] = &[1, 2, 3];
        let next = plan_of(2, &[Some(old); 8]).next_placement_rows(&report(2, &[old; 8]));
        assert_eq!(next.iter().filter(|row| row.nodes == [1, 2]).count(), 8);
    }

    #[test]
    fn new_partition_is_marked_started_only_after_its_group_exists() {
        let set: &[u64] = &[1, 2, 3];
        let mut plan = plan_of(3, &[Some(set)]);
        if let Some(Some(row)) = plan.rows.get_mut(&PartitionId(1)) {
            row.started = false;
        }
        assert!(
            plan.pending_work()
                .unwrap_or_default()
                .contains("is being created")
        );
        assert!(plan.next_placement_rows(&report(3, &[])).is_empty());
        assert!(plan.next_placement_rows(&report(3, &[set]))[0].started);
    }
}
