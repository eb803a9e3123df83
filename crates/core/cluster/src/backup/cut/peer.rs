//! The requests that a backup coordinator sends to partition leaders to take a consistent cut, and their handlers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use levada_replica::Group;
use levada_router::{PeerRequest, method};
use levada_rpc::{Class, RemoteError};
use levada_types::{NodeId, PartitionId, boxed};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until, timeout};

use super::renewal;
use crate::Cluster;

/// Timeout of a request to a leader. It exceeds the longest pause of writes.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Commit indexes by partition number.
pub(super) type CommitIndexes = BTreeMap<u32, u64>;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Pauses writes to `partitions`. For the partitions in `preserve`, the leader also retains the current state, so
    /// that the backup can read it later.
    Pause {
        cut: u64,
        barrier: u64,
        pause_ms: u64,
        partitions: Vec<u32>,
        preserve: Vec<u32>,
    },
    /// Confirms that the node still leads `partitions`, and resumes their writes.
    Resume { barrier: u64, partitions: Vec<u32> },
    /// Resets the cut's expiry timer, so that the node retains its partition states.
    Renew { cut: u64 },
}

/// Why one attempt to take a cut has failed.
pub(super) struct CutError(pub(super) String);

impl CutError {
    pub(super) fn retryable(reason: impl ToString) -> Self {
        Self(reason.to_string())
    }
}

#[boxed]
pub(super) async fn call(
    cluster: &Cluster,
    node: NodeId,
    request: Request,
) -> Result<CommitIndexes, CutError> {
    if node == cluster.router.node() {
        let response = timeout(CALL_TIMEOUT, execute(cluster, request)).await;
        return response.map_err(CutError::retryable)?.map_err(CutError);
    }
    let peer = cluster.router.members().peer(node);
    let peer = peer.ok_or_else(|| CutError::retryable(format!("{node} has left the cluster")))?;
    let body = serde_json::to_vec(&request).map_err(CutError::retryable)?;
    match peer
        .call(
            Class::Request,
            method::BACKUP_CUT,
            0,
            body.into(),
            CALL_TIMEOUT,
        )
        .await
    {
        Ok(response) => serde_json::from_slice(&response).map_err(CutError::retryable),
        Err(error) => Err(CutError::retryable(format!("{node}: {error}"))),
    }
}

pub(crate) async fn handle_request(
    cluster: &Cluster,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = serde_json::from_slice(&peer_request.body).map_err(method::malformed)?;
    let indexes = execute(cluster, request)
        .await
        .map_err(|reason| RemoteError::new(method::UNREADABLE, reason))?;
    Ok(serde_json::to_vec(&indexes)
        .map_err(method::malformed)?
        .into())
}

async fn execute(cluster: &Cluster, request: Request) -> Result<CommitIndexes, String> {
    match request {
        Request::Pause {
            cut,
            barrier,
            pause_ms,
            partitions,
            preserve,
        } => {
            let groups = leader_groups(cluster, &partitions)?;
            pause_group_writes(cluster, barrier, &groups, Duration::from_millis(pause_ms)).await?;
            let mut points: BTreeMap<_, _> = groups
                .iter()
                .map(|group| (group.id(), group.cut_point(0)))
                .collect();
            let indexes = points
                .iter()
                .map(|(id, point)| (id.0, point.index))
                .collect();
            points.retain(|id, _| preserve.contains(&id.0));
            if !points.is_empty() {
                renewal::register_cut(cluster, cut, points, BTreeMap::new());
            }
            Ok(indexes)
        }
        Request::Resume {
            barrier,
            partitions,
        } => {
            let indexes = confirmed_commit_indexes(cluster, &partitions).await;
            cluster.state.cuts.barriers().remove(&barrier);
            indexes
        }
        Request::Renew { cut } => {
            cluster.state.cuts.renew(cut);
            Ok(CommitIndexes::new())
        }
    }
}

async fn pause_group_writes(
    cluster: &Cluster,
    id: u64,
    groups: &[Arc<Group>],
    duration: Duration,
) -> Result<(), String> {
    let deadline = Instant::now() + duration;
    let mut pauses = Vec::new();
    for group in groups {
        pauses.push(async move {
            group
                .pause_writes(duration)
                .await
                .ok_or_else(|| format!("{} is slow to commit writes", group.id()))
        });
    }
    let barriers = try_join_all(pauses).await?;
    let state = cluster.state.clone();
    state.cuts.barriers().insert(id, barriers);
    cluster.router.spawn(async move {
        sleep_until(deadline).await;
        state.cuts.barriers().remove(&id);
    });
    Ok(())
}

async fn confirmed_commit_indexes(
    cluster: &Cluster,
    partitions: &[u32],
) -> Result<CommitIndexes, String> {
    let reads = leader_groups(cluster, partitions)?
        .into_iter()
        .map(|group| async move { group.read_index().await.map(|index| (group.id().0, index)) });
    let indexes = try_join_all(reads)
        .await
        .map_err(|error| error.to_string())?;
    Ok(indexes.into_iter().collect())
}

fn leader_groups(cluster: &Cluster, partitions: &[u32]) -> Result<Vec<Arc<Group>>, String> {
    partitions
        .iter()
        .map(|number| {
            let route = cluster.router.route(PartitionId(*number));
            route
                .and_then(|route| route.leader_group())
                .ok_or_else(|| format!("the leader of partition {number} has changed"))
        })
        .collect()
}
