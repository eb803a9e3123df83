//! Reads the members from the catalog, and completes a cluster membership change that is in progress.
//!
//! The task that completes a change runs on every node, but acts only on the catalog's leader. Each partition's leader
//! changes its own group (`group_members`), and when all have finished, the catalog's leader records that. If that node
//! or the operator is interrupted, the next leader continues.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_engine::proto::{
    ChangeMembers, Done, MembersChange, MembersChangeKind as Kind, catalog, change_members,
};
use levada_placement::LoadBalancer;
use levada_router::Router;
use levada_types::{NodeId, PartitionId};

use crate::cluster::State;
use crate::report::{self, ClusterReport};
use crate::{Cluster, replica_placement};

/// Interval between two iterations of [`drive_membership_changes`].
const ITERATION_INTERVAL: Duration = Duration::from_millis(250);

/// The members' loads are compared after this many iterations, which is every ten seconds.
const ITERATIONS_PER_LOAD_CHECK: u32 = 40;
/// Replica moves that cannot start are planned again after this many iterations, because free space may have changed.
const ITERATIONS_PER_BLOCKED_MOVE_RETRY: u32 = 8;

/// Advances membership changes and replica placement while this node leads the catalog. Runs until the process ends.
pub async fn drive_membership_changes(cluster: Cluster) {
    let router = cluster.router.clone();
    let (mut last_idle_inputs, mut iterations, mut balancer) =
        (None, 0_u32, LoadBalancer::default());
    // Whether the last plan has replicas that should move, but cannot for now.
    let mut is_blocked = false;
    loop {
        tokio::time::sleep(ITERATION_INTERVAL).await;
        if router.catalog().group().leader() != Some(router.node()) {
            continue;
        }
        let found = router.catalog().read(|c| {
            c.members_change()
                .cloned()
                .map(|change| (change, c.members_version()))
        });
        // Once a placement plan has no work left, it is not computed again until these inputs change.
        let rows = router
            .catalog()
            .read(|c| (c.members_version(), c.placement_version()));
        let inputs = Some((
            rows,
            cluster.state.health.unhealthy(),
            router.full_members(),
        ));
        if found.is_none() && last_idle_inputs == inputs {
            iterations = iterations.wrapping_add(1);
            if iterations.is_multiple_of(ITERATIONS_PER_LOAD_CHECK) {
                replica_placement::balance_load(&router, &mut balancer).await;
            }
            if !(is_blocked && iterations.is_multiple_of(ITERATIONS_PER_BLOCKED_MOVE_RETRY)) {
                continue;
            }
        }
        let plan = replica_placement::placement_plan(&cluster);
        is_blocked = plan
            .as_ref()
            .is_some_and(|plan| plan.uses_unhealthy_member() || plan.pending_work().is_some());
        if found.is_none() && plan.is_none() {
            last_idle_inputs = inputs;
            continue;
        }
        let report = report::collect_reports(&cluster).await;
        last_idle_inputs = inputs.filter(|_| report.pending_work().is_none());
        if let Some(plan) = plan.filter(|_| last_idle_inputs.is_none()) {
            replica_placement::advance_plan(&router, plan, &report).await;
        }
        let Some((change, version)) = found else {
            continue;
        };
        let Some(step) = next_membership_command(&change, &report) else {
            tracing::debug!(left = ?report.pending_work(), members = ?report.members.keys(), "waiting to continue the membership change");
            continue;
        };
        tracing::info!(?step, "starting the next step of the membership change");
        let kind = catalog::Kind::ChangeMembers(ChangeMembers {
            if_version: version,
            kind: Some(step),
        });
        // After a timeout, or a rejection because the members have changed, the next iteration retries.
        if let Err(error) = router.change_catalog(kind).await {
            tracing::warn!(%error, "a step of the membership change failed; will retry");
        }
    }
}

/// The members listed in the catalog; `None` while this node knows an address that the catalog does not list yet.
/// Versions before 0.3.0 add the initial members one at a time, and a member that has not been added yet must not be
/// treated as removed.
pub(crate) fn catalog_members(router: &Router) -> Option<BTreeMap<NodeId, String>> {
    let moved = router.members().moved();
    let rows: BTreeMap<_, _> = router.catalog().read(|catalog| {
        let rows = catalog.members().map(|m| (NodeId(m.node), &m.peer_address));
        rows.map(|(node, at)| (node, moved.get(&node).unwrap_or(at).clone()))
            .collect()
    });
    let known = router.members().all();
    let left = |node: &NodeId| router.catalog().read(|c| c.former_member(*node).is_some());
    let complete = known.iter().all(|(node, address)| {
        rows.contains_key(node) || rows.values().any(|named| named == address) || left(node)
    });
    (complete && !rows.is_empty()).then_some(rows)
}

/// Updates the router's member list from the catalog, or records that this node was removed.
pub(crate) fn sync_members_from_catalog(router: &Router, state: &State) {
    let removed_at = router
        .catalog()
        .read(|catalog| catalog.former_member(router.node()).map(|me| me.removed_at));
    if let Some(at) = removed_at {
        state.removed.send_replace(Some(at));
        return;
    }
    if let Some(rows) = catalog_members(router)
        && rows != router.members().all()
    {
        router.members().set(router.members().cluster(), rows);
        state.members_changed.notify_one();
    }
}

/// The catalog command that advances the membership change; `None` while partitions are still changing their voters.
fn next_membership_command(
    change: &MembersChange,
    report: &ClusterReport,
) -> Option<change_members::Kind> {
    let node = NodeId(change.node);
    let finish = || Some(change_members::Kind::Finish(Done {}));
    match change.kind() {
        Kind::Remove if !change.removed => {
            let has_left_data_partitions = (1..report.partition_count).all(|number| {
                let partition = PartitionId(u32::try_from(number).unwrap_or(u32::MAX));
                report.partitions.get(&partition).is_some_and(|p| {
                    p.settled && !p.voters.contains(&node) && !p.learners.contains(&node)
                })
            });
            has_left_data_partitions.then_some(change_members::Kind::Removed(node.0))
        }
        Kind::Add if change.node == 0 => None,
        Kind::Replace if report.members.contains_key(&node) => None,
        Kind::Add | Kind::Remove | Kind::Replace | Kind::Unspecified => {
            report.pending_work().is_none().then(finish)?
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::report::PartitionReport;

    fn report(members: &[u64], voters: [&[u64]; 2]) -> ClusterReport {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let partition = |ids| PartitionReport {
            leader: NodeId(1),
            term: 1,
            voters: nodes(ids),
            learners: BTreeSet::new(),
            settled: true,
            lag: BTreeMap::new(),
            bytes_per_s: 0,
            stored_bytes: 0,
        };
        ClusterReport {
            members: nodes(members)
                .into_iter()
                .map(|n| (n, Err(String::new())))
                .collect(),
            partitions: (0..2)
                .map(|n| (PartitionId(n), partition(voters[n as usize])))
                .collect(),
            partition_count: 2,
            ..ClusterReport::default()
        }
    }

    fn change(kind: Kind, node: u64, is_removed: bool) -> MembersChange {
        MembersChange {
            kind: kind as i32,
            node,
            removed: is_removed,
            ..MembersChange::default()
        }
    }

    #[test]
    fn removed_node_leaves_data_partitions_before_the_catalog() {
        let removing = change(Kind::Remove, 3, false);
        let all: &[u64] = &[1, 2, 3];
        assert_eq!(
            next_membership_command(&removing, &report(all, [all, all])),
            None
        );
        assert_eq!(
            next_membership_command(&removing, &report(all, [all, &[1, 2]])),
            Some(change_members::Kind::Removed(3))
        );
        let taken = change(Kind::Remove, 3, true);
        assert_eq!(
            next_membership_command(&taken, &report(&[1, 2], [all, &[1, 2]])),
            None
        );
        assert!(next_membership_command(&taken, &report(&[1, 2], [&[1, 2], &[1, 2]])).is_some());
    }

    #[test]
    fn add_or_replace_finishes_when_new_member_votes_in_every_partition() {
        let two: &[u64] = &[1, 2];
        assert_eq!(
            next_membership_command(&change(Kind::Add, 0, false), &report(two, [two, two])),
            None
        );
        let joined = change(Kind::Add, 2, false);
        assert_eq!(
            next_membership_command(&joined, &report(two, [two, &[1]])),
            None
        );
        assert!(next_membership_command(&joined, &report(two, [two, two])).is_some());
        let replaced = change(Kind::Replace, 2, false);
        assert_eq!(
            next_membership_command(&replaced, &report(two, [two, two])),
            None
        );
        let three: &[u64] = &[1, 3];
        assert!(next_membership_command(&replaced, &report(three, [three, three])).is_some());
    }
}
