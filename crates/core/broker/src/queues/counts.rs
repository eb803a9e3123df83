//! Reads the message counts of queue partitions from their leaders.

use std::time::Duration;

use bytes::Bytes;
use levada_router::method::{self, malformed, not_leader};
use levada_router::{PeerRequest, RouteError, Router, proto};
use levada_rpc::{Class, RemoteError};
use levada_types::{PartitionId, ResourceId};
use prost::Message as _;

use crate::broker::Queues;
use crate::model::QueueCounts;

impl Queues {
    /// The message counts of a queue partition from its leader, or from the local replica if the leader does not
    /// respond.
    pub(crate) async fn partition_counts(
        &self,
        queue: ResourceId,
        partition: PartitionId,
    ) -> Result<QueueCounts, RouteError> {
        let route = self
            .router
            .route(partition)
            .ok_or(RouteError::Unavailable)?;
        if route.leader() != Some(self.router.node())
            && let Some(leader) = route.leader()
            && let Some(peer) = self.router.members().peer(leader)
        {
            let body = proto::CountsRequest { queue: queue.0 }
                .encode_to_vec()
                .into();
            let reply = peer
                .call(
                    Class::Request,
                    method::QUEUE_COUNTS,
                    partition.0,
                    body,
                    Duration::from_secs(1),
                )
                .await;
            if let Ok(Ok(counts)) = reply.map(proto::CountsReply::decode) {
                return Ok(QueueCounts {
                    ready: counts.ready,
                    in_flight: counts.in_flight,
                    delayed: counts.delayed,
                });
            }
        }
        Ok(local_counts(&self.router, queue, partition).await)
    }
}

/// The message counts of a queue partition from the local replica. A leader first applies expired timers, such as
/// message delays.
async fn local_counts(router: &Router, queue: ResourceId, partition: PartitionId) -> QueueCounts {
    let Some(route) = router.route(partition) else {
        return QueueCounts::default();
    };
    let Some(group) = route.group() else {
        return QueueCounts::default();
    };
    if group.is_leader()
        && !group.is_caught_up_leader()
        && let Ok(index) = group.read_index().await
    {
        // A new leader may not have applied the entries of earlier terms yet.
        group.wait_applied(index, Duration::from_secs(1)).await;
    }
    route.tick_if_due(&group).await;
    group.read(|p| {
        p.queue(queue)
            .map_or_else(QueueCounts::default, |view| QueueCounts {
                ready: view.counts.ready,
                in_flight: view.counts.in_flight,
                delayed: view.counts.delayed,
            })
    })
}

/// Handles a peer's request for the counts of a queue partition.
pub(super) async fn handle_request(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = proto::CountsRequest::decode(peer_request.body).map_err(malformed)?;
    let partition = peer_request.partition;
    let leads = router
        .route(partition)
        .and_then(|route| route.leader_group());
    if leads.is_none() {
        return Err(not_leader());
    }
    let counts = local_counts(router, ResourceId(request.queue), partition).await;
    let reply = proto::CountsReply {
        ready: counts.ready,
        in_flight: counts.in_flight,
        delayed: counts.delayed,
    };
    Ok(reply.encode_to_vec().into())
}
