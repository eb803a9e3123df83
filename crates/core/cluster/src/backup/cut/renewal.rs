//! Retains a cut on the nodes that hold it, for as long as its coordinator does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_replica::CutPoint;
use levada_types::{NodeId, PartitionId};
use tokio::time::sleep;

use super::peer::{Request, call};
use crate::Cluster;

const RENEW_INTERVAL: Duration = Duration::from_secs(2);

pub(super) fn register(
    cluster: &Cluster,
    id: u64,
    points: BTreeMap<PartitionId, Arc<CutPoint>>,
    holders: BTreeMap<PartitionId, NodeId>,
) {
    if cluster.state.cuts.insert(id, points, holders) {
        cluster
            .router
            .spawn(renew_until_released(cluster.clone(), id));
    }
}

/// Also expires the cut, which happens when the registry is locked.
async fn renew_until_released(cluster: Cluster, cut: u64) {
    while let Some(mut holders) = cluster.state.cuts.holders(cut) {
        holders.remove(&cluster.router.node());
        // A node that has lost the cut fails the backup when one of its partitions is opened.
        join_all(
            holders
                .into_iter()
                .map(|node| call(&cluster, node, Request::Renew { cut })),
        )
        .await;
        sleep(RENEW_INTERVAL).await;
    }
}
