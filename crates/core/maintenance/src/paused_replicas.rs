//! Frees the space of the replicas that a full disk has paused, and resumes them.
//!
//! A paused replica applies no deletes. To regain space, it removes the data that its leader has removed. This is safe
//! because the entries that delete the data are committed, and the replica applies them before it serves reads again.

use std::time::Duration;

use bytes::Bytes;
use levada_engine::{BlockRef, Location};
use levada_replica::block_id;
use levada_rpc::RemoteError;
use levada_types::ResourceId;
use prost::Message as _;

use crate::compaction::{compaction_budget_bytes, free_replaced_blocks, total_bytes};
use crate::repair::fetch;
use levada_router::proto::{BlockCountsReply, BlockCountsRequest, FetchBlockRequest};
use levada_router::{PartitionRoute, PeerRequest, RouteError, Router, method};

const PAUSED_REPLICA_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The number of blocks whose record counts are requested from the leader at a time.
const BLOCKS_PER_REQUEST: usize = 4_096;
/// Delay between two requests for record counts, which limits the leader to about 80,000 block lookups per second.
const BLOCK_COUNTS_REQUEST_DELAY: Duration = Duration::from_millis(50);

/// Frees the space of paused replicas, and lets them serve reads once they have caught up. Runs until the node stops.
pub(crate) async fn recover_paused_replicas(router: Router) {
    loop {
        tokio::time::sleep(PAUSED_REPLICA_CHECK_INTERVAL).await;
        let mut written = 0;
        for route in router.routes() {
            let Some(group) = route
                .group()
                .filter(|_| route.is_paused() && route.is_healthy())
            else {
                continue;
            };
            if router
                .replicas()
                .receive_limit
                .space_limit()
                .rejects(group.id(), true)
            {
                if let Err(error) = trim_paused_replica(&router, &route, &mut written).await {
                    tracing::debug!(partition = %group.id(), %error, "failed to free the space of a paused replica");
                }
            } else if router.catch_up(&group).await.is_ok() {
                route.resume();
                router.waiters().wake_all();
            }
        }
        if written > 0 {
            free_replaced_blocks(&router).await;
        }
    }
}

/// Drops the blocks that the leader has dropped, and copies those that it has compacted.
async fn trim_paused_replica(
    router: &Router,
    route: &PartitionRoute,
    written: &mut u64,
) -> Result<(), RouteError> {
    let (partition, records) = (route.partition(), router.records());
    for ids in records.blocks.ids(partition).chunks(BLOCKS_PER_REQUEST) {
        let blocks = ids
            .iter()
            .map(|id| FetchBlockRequest {
                queue: id.log,
                first: id.first,
            })
            .collect();
        let reply: BlockCountsReply = router
            .query_leader(
                partition,
                method::BLOCK_COUNTS,
                &BlockCountsRequest { blocks },
            )
            .await?;
        for (id, count) in ids.iter().copied().zip(reply.records) {
            if count == 0 {
                records.blocks.drop_block(id);
            } else if records
                .blocks
                .stored(id)
                .is_some_and(|local| count < local.records)
                && *written < compaction_budget_bytes(router)
                && let Some(leader) = route.leader()
                && let Ok(compacted) = fetch(records, leader, id).await
            {
                *written += total_bytes(&compacted);
                records.blocks.shrink(id, compacted);
            }
        }
        tokio::time::sleep(BLOCK_COUNTS_REQUEST_DELAY).await;
    }
    Ok(())
}

pub(crate) async fn handle_block_counts(
    router: Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = BlockCountsRequest::decode(peer_request.body).map_err(method::malformed)?;
    let group = router
        .confirmed_leader_group(peer_request.partition)
        .await?;
    let count = |name: &FetchBlockRequest| {
        let block = BlockRef {
            queue: ResourceId(name.queue),
            first: name.first,
        };
        if group.read(|state| state.locate(block.queue, block.first))
            != Some(Location::Block(block))
        {
            return 0;
        }
        router
            .records()
            .blocks
            .stored(block_id(group.id(), block))
            .map_or(u32::MAX, |stored| stored.records)
    };
    let records = request.blocks.iter().map(count).collect();
    Ok(BlockCountsReply { records }.encode_to_vec().into())
}
