//! Renews a cut on the nodes that retain its partition states, until the coordinator releases it.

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

pub(super) fn register_cut(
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

/// Renews the cut on the other nodes until it is released. Each registry lookup here also removes expired cuts.
async fn renew_until_released(cluster: Cluster, cut: u64) {
    while let Some(mut holders) = cluster.state.cuts.holders(cut) {
        holders.remove(&cluster.router.node());
        // Errors are ignored: if a node has lost the cut, the backup fails when it opens one of that node's partitions.
        join_all(
            holders
                .into_iter()
                .map(|node| call(&cluster, node, Request::Renew { cut })),
        )
        .await;
        sleep(RENEW_INTERVAL).await;
    }
}
