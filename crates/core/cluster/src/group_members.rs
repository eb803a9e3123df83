//! On a partition's leader: reconciles the partition's resources and its Raft membership with the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use levada_placement::Vote;
use levada_replica::{Group, GroupStatus, ProposeError};
use levada_router::{Route, Router};
use levada_types::{NodeId, PartitionId};

use crate::leader_transfer::successors;
use crate::membership::catalog_members;

/// Delay before a failed change is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Runs as long as the node has a replica of the partition.
pub(crate) async fn follow_catalog(router: Router, route: Arc<Route>, group: Arc<Group>) {
    loop {
        let pending = route.next_change().await;
        // Read from the same watch as `leader_changed`, which wakes this loop after an election.
        let leads = || group.leader() == Some(router.node());
        if !leads() {
            continue;
        }
        let mut done = router.bring_up(&group, &pending).await;
        if pending.all || pending.members {
            done &= change_members(&router, &group).await;
        }
        if !done && leads() {
            tokio::time::sleep(RETRY_PAUSE).await;
            route.compare_again();
        }
    }
}

/// Changes the group's voters to those in the catalog, one at a time, so that the group retains its majority. Also
/// completes a change that a previous leader started. Returns false if the loop must check again.
async fn change_members(router: &Router, group: &Group) -> bool {
    let status = group.status();
    let partition = group.id();
    let mut moved = router.members().moved().clone();
    moved.retain(|node, new| status.addresses.get(node).is_some_and(|old| old != new));
    if !moved.is_empty() && !status.changing {
        if let Err(error) = group.set_addresses(moved).await {
            tracing::warn!(%partition, %error, "failed to update the members' addresses; will retry");
        }
        return false;
    }
    match next_step(router, &status) {
        Some((_, step)) if step == Step::default() && !status.changing => return true,
        Some(_) => {}
        None => return false,
    }
    // After a power loss or a network partition, the local catalog may be too stale to know which members have left and
    // joined.
    if router.catch_up_catalog().await.is_err() {
        return false;
    }
    let status = group.status();
    let Some((members, step)) = next_step(router, &status) else {
        return false;
    };
    if step == Step::default() && !status.changing {
        return true;
    }
    if !leaves_majority(router, &status.voters, &step) {
        let (goes, comes) = (step.goes, step.comes);
        tracing::debug!(%partition, ?goes, ?comes, "postponing a membership change because a majority of the remaining voters would not be reachable");
        return false;
    }
    if step.goes == Some(router.node()) {
        // The leader cannot remove itself, so another node must become the leader first.
        if let Some(successor) = successors(router, group).into_iter().next() {
            tracing::debug!(%partition, heir = %successor, "transferring leadership so that this node can be removed from the partition");
            group.transfer_leader(successor).await;
        }
        return false;
    }
    match carry_out(router, group, &status, &members, &step).await {
        Ok(()) => tracing::info!(%partition, ?step, "changed the partition's membership"),
        Err(error) => {
            tracing::warn!(%partition, %error, "failed to change the partition's membership; will retry")
        }
    }
    // Check again even after a success: the loop ends only with a pass that finds nothing to change.
    false
}

/// The members in the local catalog, and the group's next membership change; `None` if the catalog's member list is not
/// complete yet.
fn next_step(router: &Router, status: &GroupStatus) -> Option<(BTreeMap<NodeId, String>, Step)> {
    let members = catalog_members(router)?;
    let step = match router.should_vote(status.partition, &members) {
        Vote::All => step_to_all(router, status, &members),
        Vote::Only {
            nodes,
            replica_count,
        } => step_to_set(router, status, &members, &nodes, replica_count),
        // The voters are not chosen yet. Only the catalog gets new replicas, because every member needs one.
        Vote::Unsaid => Step {
            learns: learner(status, &members, status.partition),
            ..Step::default()
        },
    };
    Some((members, step))
}

/// Whether a majority of the voters after the step is reachable from this node. Otherwise the group could commit
/// neither the change nor any later entry.
fn leaves_majority(router: &Router, voters: &BTreeSet<NodeId>, step: &Step) -> bool {
    let mut after = voters.clone();
    after.extend(step.comes);
    if let Some(goes) = step.goes {
        after.remove(&goes);
    }
    after == *voters || router.has_majority(&after)
}

/// One membership change of a Raft group. Every field is optional.
#[derive(Default, PartialEq, Eq)]
struct Step {
    /// The voter to remove.
    goes: Option<NodeId>,
    /// The node to add as a voter.
    comes: Option<NodeId>,
    /// The node to add as a learner.
    learns: Option<NodeId>,
    /// The learner to remove.
    remove_learner: Option<NodeId>,
}

/// The labels appear in the log, so they are independent of the field names.
impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Step")
            .field("goes", &self.goes)
            .field("comes", &self.comes)
            .field("learns", &self.learns)
            .field("is_forgotten", &self.remove_learner)
            .finish()
    }
}

/// The next step towards making every member a voter.
fn step_to_all(router: &Router, status: &GroupStatus, members: &BTreeMap<NodeId, String>) -> Step {
    let is_leaving = |node: &NodeId| {
        let local_catalog = router.catalog();
        local_catalog.read(|c| c.member(*node).is_some_and(|m| m.leaving))
    };
    // A leaving member remains a voter of the catalog until last, so that it learns from the catalog that it is
    // leaving.
    let is_out = |node: &NodeId| {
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
    let is_gone = |node: &&NodeId| is_out(node) || (!members.contains_key(node) && replaced(node));
    let goes = status.voters.iter().find(is_gone);
    // If two members share an address, the old one is about to be removed from the catalog. Until then the new one is
    // not added as a voter, because that would raise the quorum while the old one is unreachable.
    let is_alone = |node: &NodeId, address: &String| {
        !members
            .iter()
            .any(|(other, at)| other != node && at == address)
    };
    let comes = members.iter().find(|(node, address)| {
        !status.voters.contains(node) && !is_leaving(node) && is_alone(node, address)
    });
    // A learner that is not a member died before it was promoted. A membership change would wait for it forever.
    let remove_learner = status.learners.iter().find(|n| !members.contains_key(n));
    Step {
        goes: goes.copied(),
        comes: comes.map(|(node, _)| *node),
        remove_learner: remove_learner.copied(),
        ..Step::default()
    }
}

/// The next step towards making exactly the nodes of a replica set the voters. A voter is removed only together with
/// the addition of another, unless there are too many, so that the number of replicas stays the same.
fn step_to_set(
    router: &Router,
    status: &GroupStatus,
    members: &BTreeMap<NodeId, String>,
    nodes: &BTreeSet<NodeId>,
    replica_count: usize,
) -> Step {
    if nodes.is_empty() {
        return Step::default();
    }
    let goes = status.voters.difference(nodes).copied();
    // An unreachable voter is removed first. This node is removed last, as it can't lead the change after that.
    let goes = goes.min_by_key(|node| (router.is_healthy(Some(*node)), *node == router.node()));
    let comes = nodes.difference(&status.voters).next().copied();
    let goes = goes.filter(|_| comes.is_some() || status.voters.len() > replica_count);
    let is_catalog = status.partition == PartitionId::CATALOG;
    let may_learn =
        |node: &NodeId| nodes.contains(node) || (is_catalog && members.contains_key(node));
    let remove_learner = status.learners.iter().find(|node| !may_learn(node));
    // Waiting for an unreachable learner must not block a change of the voters.
    let can_wait_for = |node: &NodeId| comes.is_none() || router.is_healthy(Some(*node));
    Step {
        goes,
        comes,
        learns: learner(status, members, status.partition)
            .filter(|n| Some(*n) != comes && can_wait_for(n)),
        remove_learner: remove_learner.copied(),
    }
}

/// For the catalog's partition, a member that has no replica yet; otherwise `None`.
fn learner(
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
async fn move_cancelled(router: &Router, partition: PartitionId, node: NodeId) {
    while partition == PartitionId::CATALOG
        || router
            .catalog()
            .nodes_of(partition)
            .is_none_or(|set| set.contains(&node))
    {
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn carry_out(
    router: &Router,
    group: &Group,
    status: &GroupStatus,
    members: &BTreeMap<NodeId, String>,
    step: &Step,
) -> Result<(), ProposeError> {
    let partition = group.id();
    // First, so that the target of a cancelled move stops receiving data.
    if let Some(node) = step.remove_learner {
        group.remove_learner(node).await?;
    }
    for new in step.learns.iter().chain(&step.comes) {
        if let Some(address) = members.get(new) {
            tracing::info!(%partition, node = %new, "adding a replica of the partition on a member");
            tokio::select! {
                biased;
                learned = group.learn(*new, address) => learned?,
                () = move_cancelled(router, partition, *new) => return Ok(()),
            }
        }
    }
    let mut voters = status.voters.clone();
    voters.extend(step.comes);
    if let Some(goes) = step.goes {
        voters.remove(&goes);
    }
    if voters == status.voters && !status.changing {
        return Ok(());
    }
    // Copying may have taken hours, in which another voter can have failed.
    if !leaves_majority(router, &status.voters, step) {
        return Err(ProposeError::Stalled);
    }
    // A member that stops being a voter of the catalog remains a learner, because every member needs a replica.
    let is_member = step.goes.is_some_and(|node| members.contains_key(&node));
    let others_learn = partition == PartitionId::CATALOG && is_member;
    group.set_voters(voters, others_learn).await
}
