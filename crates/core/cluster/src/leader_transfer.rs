//! Transfers a partition's leadership, either directly on its leader or through a request to it.

use std::time::Duration;

use bytes::Bytes;
use levada_replica::Group;
use levada_router::method::{self, malformed};
use levada_router::{DiskHealth, PartitionRoute, PeerRequest, Router, proto};
use levada_rpc::{Class, PeerState, RemoteError};
use levada_types::{NodeId, PartitionId};
use prost::Message as _;

/// The maximum number of entries by which the next leader may lag.
const SUCCESSOR_LAG_ENTRIES_MAX: u64 = 64;
/// Timeout of the request that makes a leader start a transfer.
const RPC_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a leader that is shutting down waits for another node to take over a partition.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long each transfer attempt waits for the current leader to step down, and then for a new one to be elected.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of attempts at a transfer. It is retried if a concurrent transfer or election makes another node the
/// leader.
const TRANSFER_ATTEMPTS_MAX: usize = 3;

/// On the leader: checks that `node` could lead the partition now. The error gives the reason why not.
pub(crate) fn can_lead(router: &Router, group: &Group, node: NodeId) -> Result<(), String> {
    let status = group.status();
    if !status.voters.contains(&node) {
        return Err(format!(
            "{node} is not yet a voting member of the partition"
        ));
    }
    if router.members().state(node) != Some(PeerState::Up) {
        return Err(format!("{node} is not reachable from {}", router.node()));
    }
    if router.members().stopping().contains(&node) {
        return Err(format!("{node} is shutting down"));
    }
    if router.members().isolated().contains(&node) {
        return Err(format!("{node} cannot reach a majority of the members"));
    }
    // An election needs responsive disks on a majority. Otherwise a transfer would leave the partition leaderless.
    if !router.members().stalled().is_disjoint(&status.voters) {
        let is_responsive = |voter: NodeId| {
            router.is_healthy(Some(voter)) && router.members().disk(voter) == DiskHealth::Healthy
        };
        let responsive = status.voters.iter().filter(|voter| is_responsive(**voter));
        if !is_responsive(node) || 2 * responsive.count() <= status.voters.len() {
            return Err(format!(
                "{node} cannot be elected while disks are stalled; run `levada doctor`"
            ));
        }
    }
    let matched = status.matched.get(&node).copied().unwrap_or(0);
    let lag = status.last_log_index.saturating_sub(matched);
    if lag > SUCCESSOR_LAG_ENTRIES_MAX {
        return Err(format!(
            "{node} is {lag} log entries behind the leader; wait until `levada cluster status` shows a lag below {SUCCESSOR_LAG_ENTRIES_MAX}"
        ));
    }
    Ok(())
}

/// On the leader: the other voters that are up, best candidates first. Nodes in the replica set rank highest, then
/// eligible leaders, then those with the least lag.
pub(crate) fn leader_candidates(router: &Router, group: &Group) -> Vec<NodeId> {
    let status = group.status();
    let ineligible = router.ineligible_leaders();
    let mut leader_candidates: Vec<NodeId> = status
        .voters
        .iter()
        .copied()
        .filter(|n| *n != router.node() && router.members().state(*n) == Some(PeerState::Up))
        .collect();
    // Voters outside the replica set rank last: they are about to be removed, and would have to transfer the leadership
    // again.
    let set = router.replica_set(group.id());
    leader_candidates.sort_by_key(|n| {
        let matched = status.matched.get(n).copied().unwrap_or(0);
        (
            !set.contains(n),
            ineligible.contains(n),
            std::cmp::Reverse(matched),
        )
    });
    leader_candidates
}

/// Transfers all of this node's leaderships to members that are up. Returns the number of partitions whose leader has
/// changed.
pub async fn transfer_all_leadership(router: &Router) -> usize {
    let local_groups = router.local_groups();
    let leader_groups = local_groups.iter().filter(|group| group.is_leader());
    let transfers = leader_groups.map(|group| async move {
        let Some(successor) = leader_candidates(router, group).into_iter().next() else {
            return false;
        };
        group.transfer_leader(successor).await;
        // After a timeout, the other members elect a leader by themselves.
        let changed = group.leader_changed(Some(router.node()));
        tokio::time::timeout(STEP_DOWN_TIMEOUT, changed)
            .await
            .is_ok()
    });
    let transfers = futures::future::join_all(transfers).await;
    transfers.into_iter().filter(|taken| *taken).count()
}

/// Transfers a partition's leadership to `to`, from whichever node has it. Returns when this node knows the new leader.
pub(crate) async fn transfer_leadership(
    router: &Router,
    route: &PartitionRoute,
    to: NodeId,
) -> Result<(), String> {
    let partition = route.partition();
    let mut leader = wait_for_leader(route).await?;
    for _ in 0..TRANSFER_ATTEMPTS_MAX {
        let requested = match route.group() {
            _ if leader == to => break,
            Some(group) if leader == router.node() => start_transfer(router, &group, to).await,
            _ => request_transfer(router, leader, partition, to).await,
        };
        // Fail only if the leader is unchanged. If it has changed, retry with the new leader, which may accept the
        // request.
        if requested.is_err() && route.leader() == Some(leader) {
            return requested;
        }
        let changed = route.leader_changed(Some(leader));
        if tokio::time::timeout(TRANSFER_TIMEOUT, changed)
            .await
            .is_err()
        {
            break;
        }
        leader = wait_for_leader(route).await?;
    }
    if leader == to {
        return Ok(());
    }
    Err(format!(
        "{to} did not become the leader of {partition}; run `levada cluster status` to see the current leader, and try again"
    ))
}

/// Waits for the partition to have a leader. It briefly has none during every transfer, including automatic ones.
async fn wait_for_leader(route: &PartitionRoute) -> Result<NodeId, String> {
    let elected = tokio::time::timeout(TRANSFER_TIMEOUT, route.leader_changed(None)).await;
    elected.ok().flatten().ok_or_else(|| {
        format!(
            "{} currently has no leader; check that a majority of its nodes are running",
            route.partition()
        )
    })
}

async fn start_transfer(router: &Router, group: &Group, to: NodeId) -> Result<(), String> {
    can_lead(router, group, to)?;
    group.transfer_leader(to).await;
    Ok(())
}

async fn request_transfer(
    router: &Router,
    leader: NodeId,
    partition: PartitionId,
    to: NodeId,
) -> Result<(), String> {
    let peer = router
        .members()
        .peer(leader)
        .ok_or_else(|| format!("the leader {leader} is no longer a cluster member"))?;
    let body = proto::TransferLeaderRequest { to: to.0 }
        .encode_to_vec()
        .into();
    let reply = peer
        .call(
            Class::Request,
            method::TRANSFER_LEADER,
            partition.0,
            body,
            RPC_TIMEOUT,
        )
        .await
        .map_err(|e| format!("the request to the leader {leader} failed: {e}"))?;
    let reply = proto::TransferLeaderReply::decode(reply)
        .map_err(|e| format!("invalid response from {leader}: {e}"))?;
    if reply.error.is_empty() {
        Ok(())
    } else {
        Err(reply.error)
    }
}

/// Handles another member's request to transfer a partition's leadership.
pub(crate) async fn handle_transfer_leader(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = proto::TransferLeaderRequest::decode(peer_request.body).map_err(malformed)?;
    let partition = peer_request.partition;
    let error = match router.route(partition).and_then(|r| r.leader_group()) {
        Some(group) => start_transfer(router, &group, NodeId(request.to))
            .await
            .err(),
        None => Some(format!(
            "{} is no longer the leader of {partition}; try again",
            router.node()
        )),
    };
    let reply = proto::TransferLeaderReply {
        error: error.unwrap_or_default(),
    };
    Ok(reply.encode_to_vec().into())
}
