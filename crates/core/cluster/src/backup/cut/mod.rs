//! Takes a consistent cut: finds the state that all partitions had at one instant (ADR 16).
//!
//! The coordinator reads every leader's commit index in two consecutive phases. If no index has changed, all partitions
//! were at those indexes between the phases. Leaders pause their writes meanwhile so that the indexes stay the same
//! under load, but correctness does not depend on the pause, which expires by itself.

mod peer;
mod registry;
mod renewal;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use levada_types::{NodeId, PartitionId};

pub(crate) use self::peer::handle_request;
use self::peer::{CommitIndexes, CutError, Request, call};
pub(crate) use self::registry::CutRegistry;
use crate::Cluster;
use crate::operations::OperationError;

/// For each attempt to take a cut, the maximum time that leaders pause writes. A pause normally lasts for one commit
/// and two round trips.
const PAUSE_MS_MAX: [u64; 6] = [250, 250, 500, 1_000, 2_000, 2_000];
/// The range of the random delay between attempts. The jitter stops concurrent backups from blocking each other.
const RETRY_DELAY_MS: std::ops::Range<u64> = 50..500;

/// Takes a consistent cut for a backup, and registers it as `id`.
pub(super) async fn take(cluster: &Cluster, id: u64) -> Result<(), OperationError> {
    let mut reason = String::new();
    for pause_ms in PAUSE_MS_MAX {
        match try_take_cut(cluster, id, pause_ms).await {
            Ok(()) => return Ok(()),
            Err(CutError(cause)) => reason = cause,
        }
        tokio::time::sleep(Duration::from_millis(rand::random_range(RETRY_DELAY_MS))).await;
    }
    Err(OperationError::Rejected(format!(
        "failed to capture all partitions at one point in time: {reason}. Run `levada doctor`, then try again"
    )))
}

async fn try_take_cut(cluster: &Cluster, id: u64, pause_ms: u64) -> Result<(), CutError> {
    let router = &cluster.router;
    let mut by_leader = BTreeMap::<NodeId, Vec<u32>>::new();
    // If this node has a replica, that replica preserves the partition's state for the cut, so that the data need not
    // cross the network. Otherwise the leader does.
    let (mut local, mut holders) = (BTreeMap::new(), BTreeMap::new());
    for route in router.routes() {
        let partition = route.partition();
        let leader = route
            .leader()
            .ok_or_else(|| CutError::retryable(format!("{partition} currently has no leader")))?;
        by_leader.entry(leader).or_default().push(partition.0);
        let group = route.serving_group();
        holders.insert(
            partition,
            if group.is_some() {
                router.node()
            } else {
                leader
            },
        );
        local.extend(group.map(|group| (partition.0, group)));
    }

    let barrier = rand::random();
    let first = call_leaders(cluster, &by_leader, |partitions| Request::Pause {
        cut: id,
        barrier,
        pause_ms,
        preserve: partitions
            .iter()
            .copied()
            .filter(|number| !local.contains_key(number))
            .collect(),
        partitions,
    })
    .await;
    let points: BTreeMap<_, _> = first
        .iter()
        .flatten()
        .filter_map(|(number, index)| {
            Some((PartitionId(*number), local.get(number)?.cut_point(*index)))
        })
        .collect();
    let second = call_leaders(cluster, &by_leader, |partitions| Request::Resume {
        barrier,
        partitions,
    })
    .await;
    if first? != second? {
        return Err(CutError::retryable(format!(
            "the leaders did not all pause within {pause_ms} ms"
        )));
    }

    router
        .catch_up_catalog()
        .await
        .map_err(CutError::retryable)?;
    if partition_count(cluster) != holders.len() {
        return Err(CutError::retryable("partitions are being added"));
    }
    renewal::register_cut(cluster, id, points, holders);
    Ok(())
}

/// Sends each leader a request about its partitions.
async fn call_leaders(
    cluster: &Cluster,
    by_leader: &BTreeMap<NodeId, Vec<u32>>,
    request: impl Fn(Vec<u32>) -> Request,
) -> Result<CommitIndexes, CutError> {
    let calls: Vec<_> = by_leader
        .iter()
        .map(|(node, partitions)| call(cluster, *node, request(partitions.clone())))
        .collect();
    let mut indexes = CommitIndexes::new();
    for response in join_all(calls).await {
        indexes.extend(response?);
    }
    Ok(indexes)
}

/// The number of partitions, including those that the catalog lists but to which this node has no route yet.
pub(super) fn partition_count(cluster: &Cluster) -> usize {
    let router = &cluster.router;
    let placed = router.catalog().read(|catalog| {
        catalog
            .placements()
            .map(|row| row.partition as usize + 1)
            .max()
    });
    router.partition_count().max(placed.unwrap_or(0))
}
