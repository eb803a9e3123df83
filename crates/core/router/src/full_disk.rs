//! Pauses the replicas of a node with a full disk, so that the other nodes can continue to accept sends.
//!
//! A paused replica applies no deletes. To regain space, it removes the data that its leader has removed. This is safe
//! because the entries that delete the data are committed, and the replica applies them before it serves reads again.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::{BlockRef, Location};
use levada_replica::{SpaceLimit, block_id};
use levada_rpc::RemoteError;
use levada_types::ResourceId;
use prost::Message as _;

use crate::compaction::{compaction_budget_bytes, free_replaced_blocks, total_bytes};
use crate::proto::{BlockCountsReply, BlockCountsRequest, FetchBlockRequest};
use crate::{PartitionRoute, PeerRequest, RouteError, Router, method};

const PAUSED_REPLICA_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The number of blocks whose record counts are requested from the leader at a time.
const BLOCKS_PER_REQUEST: usize = 4_096;
/// Delay between two requests for record counts, which limits the leader to about 80,000 block lookups per second.
const BLOCK_COUNTS_REQUEST_DELAY: Duration = Duration::from_millis(50);

impl Router {
    /// Pauses the replicas that their partitions do not need for a majority, or resumes them.
    pub(crate) fn limit_replication(&self, is_exhausted: bool) {
        let mut limit = SpaceLimit {
            is_exhausted,
            ..SpaceLimit::default()
        };
        let mut has_changed = false;
        for route in self
            .routes()
            .iter()
            .filter(|route| self.is_disk_full() && route.group().is_some())
        {
            let partition = route.partition();
            limit
                .paused
                .extend(self.has_majority_with_space(partition).then_some(partition));
            has_changed |=
                limit.rejects(partition, true) && !route.paused.swap(true, Ordering::AcqRel);
        }
        self.replicas().receive_limit.set_space_limit(limit);
        if has_changed {
            // A paused replica wakes no long polls, so make them start waiting at the leader.
            self.waiters().wake_all();
        }
    }

    /// Whether replication to this node is paused because its disk is full, or the node is still catching up after such
    /// a pause.
    pub fn is_replication_paused(&self) -> bool {
        if self.is_disk_full() {
            return !self
                .replicas()
                .receive_limit
                .space_limit()
                .paused
                .is_empty();
        }
        self.routes()
            .iter()
            .any(|route| route.group().is_some() && route.paused.load(Ordering::Acquire))
    }
}

/// Frees the space of paused replicas, and lets them serve reads once they have caught up. Runs until the node stops.
pub async fn recover_paused_replicas(router: Router) {
    loop {
        tokio::time::sleep(PAUSED_REPLICA_CHECK_INTERVAL).await;
        let mut written = 0;
        for route in router.routes() {
            let Some(group) = route
                .group()
                .filter(|_| route.paused.load(Ordering::Acquire) && route.is_healthy())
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
                route.paused.store(false, Ordering::Release);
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
                && let Ok(compacted) = records.fetch(leader, id).await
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
    router: &Router,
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
