//! On a partition's leader: reconciles the partition's resources and its Raft membership with the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use levada_placement::DesiredVoters;
use levada_replica::{Group, GroupStatus, ProposeError};
use levada_router::{PartitionRoute, Router};
use levada_types::{NodeId, PartitionId};

use crate::leader_transfer::leader_candidates;
use crate::membership::catalog_members;

/// Delay before a failed change is retried.
const RECONCILE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// While this node leads the partition, applies catalog changes to it. Runs as long as the node has a replica.
pub(crate) async fn reconcile_with_catalog(
    router: Router,
    route: Arc<PartitionRoute>,
    group: Arc<Group>,
) {
    loop {
        let pending = route.next_change().await;
        // Read from the same watch as `leader_changed`, which wakes this loop after an election.
        let leads = || group.leader() == Some(router.node());
        if !leads() {
            continue;
        }
        let mut done = router.reconcile_partition(&group, &pending).await;
        if pending.all || pending.members {
            done &= change_members(&router, &group).await;
        }
        if !done && leads() {
            tokio::time::sleep(RECONCILE_RETRY_DELAY).await;
            route.request_full_reconcile();
        }
    }
}

/// Changes the group's voters to those in the catalog, one at a time, so that the group retains its majority. Also
/// completes a change that a previous leader started. Returns false if the caller must call it again.
async fn change_members(router: &Router, group: &Group) -> bool {
    let status = group.status();
    let partition = group.id();
    let mut moved = router.members().moved().clone();
    moved.retain(|node, new| status.addresses.get(node).is_some_and(|old| old != new));
    if !moved.is_empty() && !status.is_joint_consensus {
        if let Err(error) = group.set_addresses(moved).await {
            tracing::warn!(%partition, %error, "failed to update the members' addresses; will retry");
        }
        return false;
    }
    match next_membership_step(router, &status) {
        Some((_, step)) if step == MembershipStep::default() && !status.is_joint_consensus => {
            return true;
        }
        Some(_) => {}
        None => return false,
    }
    // Catch up with the catalog's leader first. After a power loss or a network partition, the local catalog may not
    // show which members have left and joined.
    if router.catch_up_catalog().await.is_err() {
        return false;
    }
    let status = group.status();
    let Some((members, step)) = next_membership_step(router, &status) else {
        return false;
    };
    if step == MembershipStep::default() && !status.is_joint_consensus {
        return true;
    }
    if !preserves_majority(router, &status.voters, &step) {
        let (remove_voter, add_voter) = (step.remove_voter, step.add_voter);
        tracing::debug!(%partition, goes = ?remove_voter, comes = ?add_voter, "postponing a membership change because a majority of the remaining voters would not be reachable");
        return false;
    }
    if step.remove_voter == Some(router.node()) {
        // The leader cannot remove itself, so another node must become the leader first.
        if let Some(successor) = leader_candidates(router, group).into_iter().next() {
            tracing::debug!(%partition, heir = %successor, "transferring leadership so that this node can be removed from the partition");
            group.transfer_leader(successor).await;
        }
        return false;
    }
    match apply_membership_step(router, group, &status, &members, &step).await {
        Ok(()) => tracing::info!(%partition, ?step, "changed the partition's membership"),
        Err(error) => {
            tracing::warn!(%partition, %error, "failed to change the partition's membership; will retry")
        }
    }
    // Return false even after a successful change, so that the caller repeats until nothing is left to change.
    false
}

/// The members in the local catalog, and the group's next membership change; `None` if the catalog's member list is not
/// complete yet.
fn next_membership_step(
    router: &Router,
    status: &GroupStatus,
) -> Option<(BTreeMap<NodeId, String>, MembershipStep)> {
    let members = catalog_members(router)?;
    let step = match router.desired_voters(status.partition, &members) {
        DesiredVoters::All => step_toward_all_members(router, status, &members),
        DesiredVoters::Only {
            nodes,
            replica_count,
        } => step_toward_replica_set(router, status, &members, &nodes, replica_count),
        // The voters are not chosen yet. Only the catalog gets new replicas, because every member needs one.
        DesiredVoters::Undecided => MembershipStep {
            add_learner: next_catalog_learner(status, &members, status.partition),
            ..MembershipStep::default()
        },
    };
    Some((members, step))
}

/// Whether this node can reach a majority of the voters that remain after the membership change. Otherwise the group
/// could commit neither the change nor any later entry.
fn preserves_majority(router: &Router, voters: &BTreeSet<NodeId>, step: &MembershipStep) -> bool {
    let mut after = voters.clone();
    after.extend(step.add_voter);
    if let Some(remove_voter) = step.remove_voter {
        after.remove(&remove_voter);
    }
    after == *voters || router.has_majority(&after)
}

/// One membership change of a Raft group. Every field is optional.
#[derive(Debug, Default, PartialEq, Eq)]
struct MembershipStep {
    /// The voter to remove.
    remove_voter: Option<NodeId>,
    /// The node to add as a voter.
    add_voter: Option<NodeId>,
    /// The node to add as a learner.
    add_learner: Option<NodeId>,
    /// The learner to remove.
    remove_learner: Option<NodeId>,
}

/// The next membership change towards making every cluster member a voter.
fn step_toward_all_members(
    router: &Router,
    status: &GroupStatus,
    members: &BTreeMap<NodeId, String>,
) -> MembershipStep {
    let is_leaving = |node: &NodeId| {
        let local_catalog = router.catalog();
        local_catalog.read(|c| c.member(*node).is_some_and(|m| m.leaving))
    };
    // A leaving member is removed from the catalog's Raft group last, so that it can still read from the catalog that
    // it is leaving.
    let is_removed = |node: &NodeId| {
        let left = router.catalog().read(|c| c.former_member(*node).is_some());
        left || (status.partition != PartitionId::CATALOG && is_leaving(node))
    };
    // A voter that is not a member is removed only if it was replaced, which means that another member has its address.
    // Otherwise the catalog may just not list it yet.
    let replaced = |voter: &NodeId| {
        let address = status.addresses.get(voter);
        members
            .iter()
            .any(|(node, at)| node != voter && Some(at) == address)
    };
    let should_remove =
        |node: &&NodeId| is_removed(node) || (!members.contains_key(node) && replaced(node));
    let remove_voter = status.voters.iter().find(should_remove);
    // If two members share an address, the old one is about to be removed from the catalog. Until then the new one is
    // not added as a voter, because that would raise the quorum while the old one is unreachable.
    let has_unique_address = |node: &NodeId, address: &String| {
        !members
            .iter()
            .any(|(other, at)| other != node && at == address)
    };
    let add_voter = members.iter().find(|(node, address)| {
        !status.voters.contains(node) && !is_leaving(node) && has_unique_address(node, address)
    });
    // A learner that is not a member died before it was promoted. A membership change would wait for it forever.
    let remove_learner = status.learners.iter().find(|n| !members.contains_key(n));
    MembershipStep {
        remove_voter: remove_voter.copied(),
        add_voter: add_voter.map(|(node, _)| *node),
        remove_learner: remove_learner.copied(),
        ..MembershipStep::default()
    }
}

/// The next membership change towards making the voters equal to the replica set `nodes`. Unless there are too many
/// voters, one is removed only together with the addition of another, so that the number of replicas stays the same.
fn step_toward_replica_set(
    router: &Router,
    status: &GroupStatus,
    members: &BTreeMap<NodeId, String>,
    nodes: &BTreeSet<NodeId>,
    replica_count: usize,
) -> MembershipStep {
    if nodes.is_empty() {
        return MembershipStep::default();
    }
    let remove_voter = status.voters.difference(nodes).copied();
    // An unreachable voter is removed first. This node is removed last, as it can't lead the change after that.
    let remove_voter =
        remove_voter.min_by_key(|node| (router.is_healthy(Some(*node)), *node == router.node()));
    let add_voter = nodes.difference(&status.voters).next().copied();
    let remove_voter =
        remove_voter.filter(|_| add_voter.is_some() || status.voters.len() > replica_count);
    let is_catalog = status.partition == PartitionId::CATALOG;
    let may_be_learner =
        |node: &NodeId| nodes.contains(node) || (is_catalog && members.contains_key(node));
    let remove_learner = status.learners.iter().find(|node| !may_be_learner(node));
    // Waiting for an unreachable learner must not block a change of the voters.
    let can_wait_for = |node: &NodeId| add_voter.is_none() || router.is_healthy(Some(*node));
    MembershipStep {
        remove_voter,
        add_voter,
        add_learner: next_catalog_learner(status, members, status.partition)
            .filter(|n| Some(*n) != add_voter && can_wait_for(n)),
        remove_learner: remove_learner.copied(),
    }
}

/// For the catalog's partition, a member that has no replica yet; otherwise `None`.
fn next_catalog_learner(
    status: &GroupStatus,
    members: &BTreeMap<NodeId, String>,
    partition: PartitionId,
) -> Option<NodeId> {
    let has_replica =
        |node: &NodeId| status.voters.contains(node) || status.learners.contains(node);
    let without = members.keys().find(|node| !has_replica(node)).copied();
    without.filter(|_| partition == PartitionId::CATALOG)
}

/// Resolves when the catalog no longer assigns the partition to the node, because the move was cancelled.
async fn wait_for_move_cancellation(router: &Router, partition: PartitionId, node: NodeId) {
    while partition == PartitionId::CATALOG
        || router
            .catalog()
            .assigned_nodes(partition)
            .is_none_or(|set| set.contains(&node))
    {
        tokio::time::sleep(RECONCILE_RETRY_DELAY).await;
    }
}

async fn apply_membership_step(
    router: &Router,
    group: &Group,
    status: &GroupStatus,
    members: &BTreeMap<NodeId, String>,
    step: &MembershipStep,
) -> Result<(), ProposeError> {
    let partition = group.id();
    // The learner is removed first, so that the target of a cancelled move stops receiving data.
    if let Some(node) = step.remove_learner {
        group.remove_learner(node).await?;
    }
    for new in step.add_learner.iter().chain(&step.add_voter) {
        if let Some(address) = members.get(new) {
            tracing::info!(%partition, node = %new, "adding a replica of the partition on a member");
            tokio::select! {
                biased;
                learned = group.add_learner(*new, address) => learned?,
                () = wait_for_move_cancellation(router, partition, *new) => return Ok(()),
            }
        }
    }
    let mut voters = status.voters.clone();
    voters.extend(step.add_voter);
    if let Some(remove_voter) = step.remove_voter {
        voters.remove(&remove_voter);
    }
    if voters == status.voters && !status.is_joint_consensus {
        return Ok(());
    }
    // Check the majority again: replicating to the learner may have taken hours, in which another voter can have
    // failed.
    if !preserves_majority(router, &status.voters, step) {
        return Err(ProposeError::Stalled);
    }
    // A member that stops being a voter of the catalog remains a learner, because every member needs a replica.
    let is_member = step
        .remove_voter
        .is_some_and(|node| members.contains_key(&node));
    let retain_as_learner = partition == PartitionId::CATALOG && is_member;
    group.set_voters(voters, retain_as_learner).await
}
