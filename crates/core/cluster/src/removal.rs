//! Detects that this node was removed from its cluster.
//!
//! A removed member learns of its removal from the catalog while it is still a voter there. A member that was down
//! meanwhile still remembers a leader, which no longer replicates to it. In both cases it queries the other members.
//! They confirm the removal only once the catalog's Raft group has committed it, because that commit may need the
//! node's vote. The node then stores its removal and never participates again, since its data is stale.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_router::method::{self, malformed};
use levada_router::{Router, proto};
use levada_rpc::{Class, RemoteError};
use levada_storage::DataDir;
use levada_types::NodeId;
use prost::Message as _;
use tokio::time::Instant;

use crate::bootstrap::Bootstrap;
use crate::stored_membership::Membership;
use crate::{Cluster, StartError};

/// Interval at which the node queries its peers whether it was removed, while the catalog has no reachable leader or
/// the local catalog shows the removal.
const REMOVAL_QUERY_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a node that appears healthy queries its peers whether it was removed. The query is still needed,
/// because a restarted node can reach its former leader even after its removal.
const HEALTHY_QUERY_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout of one membership status request.
const RPC_TIMEOUT: Duration = Duration::from_secs(2);

/// The message for the operator of a removed node.
pub fn removal_message(node: NodeId, removed_at: u64) -> String {
    format!(
        "{node} was removed from its cluster (at Unix time {removed_at} ms) and no longer serves requests. Its data directory is no longer needed. To rejoin, start the node with an empty data directory and run `levada cluster add ADDRESS` on an existing member"
    )
}

/// Deletes the contents of a removed node's data directory, and fails for any other directory. The directory itself
/// remains, because it may be a mount point. An interrupted call can be repeated, because the node's identity file is
/// deleted last.
///
/// # Errors
/// Fails if the directory is in use, cannot be read or written, or does not belong to a removed node.
pub fn clear_removed_node_dir(path: &Path) -> Result<(), StartError> {
    let failed = |e: &dyn std::fmt::Display| StartError::DataDir(e.to_string());
    let dir = DataDir::open(path).map_err(|e| failed(&e))?;
    let is_removed = serde_json::from_str::<Membership>(&dir.node().members)
        .is_ok_and(|membership| membership.removed_at.is_some());
    if !is_removed {
        return Err(StartError::DataDir(format!(
            "refusing to clear the data directory {}: its node has not been removed from the cluster",
            path.display()
        )));
    }
    dir.empty().map_err(|e| failed(&e))
}

/// Handles a node's query whether it is still a member.
///
/// # Errors
/// Fails if the request cannot be decoded.
pub fn handle_membership_status(
    router: Option<&Router>,
    body: Bytes,
) -> Result<Bytes, RemoteError> {
    let request = proto::MembershipStatusRequest::decode(body).map_err(malformed)?;
    let reply = router.map(|router| membership_status(router, &request));
    Ok(reply.unwrap_or_default().encode_to_vec().into())
}

fn membership_status(
    router: &Router,
    request: &proto::MembershipStatusRequest,
) -> proto::MembershipStatusReply {
    let cluster = router.members().cluster();
    let removed_at = router.catalog().read(|catalog| {
        let former = catalog.former_member(NodeId(request.node));
        former.map(|former| former.removed_at)
    });
    let catalog = router.catalog().group().status();
    let node = NodeId(request.node);
    let is_removed =
        catalog.settled && !catalog.voters.contains(&node) && !catalog.learners.contains(&node);
    let removed_at = removed_at.filter(|_| request.cluster == cluster && is_removed);
    proto::MembershipStatusReply {
        cluster,
        removed: removed_at.is_some(),
        removed_at: removed_at.unwrap_or(0),
    }
}

/// Waits until this node is removed from the cluster, then stores that fact and cancels `State::removal_stored`.
pub async fn watch_for_removal(
    cluster: Cluster,
    bootstrap: Arc<Bootstrap>,
    configured: Vec<String>,
) {
    let (router, state) = (&cluster.router, &cluster.state);
    let at = poll_until_removed(&cluster, &configured).await;
    state.removed.send_replace(Some(at));
    tracing::warn!("{}", removal_message(router.node(), at));
    let stored = bootstrap.update_membership(|membership| {
        membership.removed_at = Some(at);
        let members = router.members().all().into_iter();
        membership.members = members.map(|(node, at)| (node.0, at)).collect();
    });
    if let Err(error) = stored {
        tracing::error!(
            error,
            "failed to record this node's removal from the cluster"
        );
    }
    state.removal_stored.cancel();
}

async fn poll_until_removed(cluster: &Cluster, configured: &[String]) -> u64 {
    let (router, state) = (&cluster.router, &cluster.state);
    let mut queried_at: Option<Instant> = None;
    loop {
        tokio::time::sleep(REMOVAL_QUERY_INTERVAL).await;
        let is_removal_known = state.removed.borrow().is_some();
        let is_healthy = !is_removal_known && router.is_healthy(router.catalog().group().leader());
        if is_healthy && queried_at.is_some_and(|at| at.elapsed() < HEALTHY_QUERY_INTERVAL) {
            continue;
        }
        queried_at = Some(Instant::now());
        let mut addresses: BTreeSet<String> = configured.iter().cloned().collect();
        let members = router.members().all();
        let local_address = members.get(&router.node()).cloned();
        addresses.extend(members.into_values());
        let requests = addresses
            .iter()
            .filter(|address| Some(*address) != local_address.as_ref())
            .map(|address| query_membership_status(router, address));
        for reply in futures::future::join_all(requests)
            .await
            .into_iter()
            .flatten()
        {
            if reply.cluster != 0 && reply.cluster != router.members().cluster() {
                tracing::error!(
                    "a configured peer belongs to cluster {:016x}, but this data directory belongs to cluster {:016x}; start each node with a data directory from the same cluster, or an empty one",
                    reply.cluster,
                    router.members().cluster()
                );
            } else if reply.removed {
                return reply.removed_at;
            }
        }
    }
}

async fn query_membership_status(
    router: &Router,
    address: &str,
) -> Option<proto::MembershipStatusReply> {
    let request = proto::MembershipStatusRequest {
        node: router.node().0,
        cluster: router.members().cluster(),
    };
    let body = request.encode_to_vec().into();
    let peer = router.members().peers().get(address);
    let reply = peer
        .call(
            Class::Request,
            method::MEMBERSHIP_STATUS,
            0,
            body,
            RPC_TIMEOUT,
        )
        .await
        .ok()?;
    proto::MembershipStatusReply::decode(reply).ok()
}
