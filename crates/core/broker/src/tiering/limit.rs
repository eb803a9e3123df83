//! Enforces a node's limit on the bytes of stream data that it stores locally.
//!
//! Only leaders upload, and a follower may have more replicas or a lower limit than they do. A node over its limit
//! therefore computes the size to which shards must shrink, and sends it to the leaders of its partitions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_replica::Group;
use levada_router::tier::TierOptions;
use levada_router::{PeerRequest, method};
use levada_rpc::RemoteError;
use levada_types::{PartitionId, ResourceId};
use prost::Message as _;
use tokio::time::{Instant, sleep, timeout};

use super::plan;
use super::timing::POLL_INTERVAL;
use crate::broker::Broker;
use crate::state::tiering::State;

/// How long a replica's requested limit on a shard's local bytes applies, unless the request is repeated.
const LIMIT_TTL: Duration = Duration::from_secs(3);

/// A local replica of a shard that tiering applies to.
pub(super) struct LocalShard {
    pub(super) group: Arc<Group>,
    pub(super) log: ResourceId,
    /// The total size of the shard's local blocks.
    pub(super) bytes: u64,
}

/// The shards with local blocks.
pub(super) fn local_shards(broker: &Broker, options: &TierOptions) -> Vec<LocalShard> {
    let router = &broker.router;
    let mut shards = Vec::new();
    for group in router.local_groups() {
        for log in group.read(|p| p.shards().collect::<Vec<_>>()) {
            let bytes = router.records().blocks.log_bytes(group.id(), log.0..=log.0);
            let applies = |(stream, shard): (&_, &_)| (options.applies_to)(stream, shard);
            if bytes > 0
                && router
                    .catalog()
                    .read(|catalog| catalog.shard_of(log).is_some_and(applies))
            {
                shards.push(LocalShard {
                    group: group.clone(),
                    log,
                    bytes,
                });
            }
        }
    }
    shards
}

pub(super) async fn run(broker: &Broker, options: &TierOptions) {
    loop {
        let shards = local_shards(broker, options);
        let sizes: Vec<u64> = shards.iter().map(|shard| shard.bytes).collect();
        broker
            .state
            .tiering
            .local_bytes
            .store(sizes.iter().sum(), Relaxed);
        let limit = options
            .local_bytes
            .and_then(|limit| plan::shard_limit(sizes, limit));
        let limit = limit.unwrap_or(u64::MAX);
        let over = shards.into_iter().filter(|shard| shard.bytes > limit);
        let partitions: BTreeSet<_> = over.map(|shard| shard.group.id()).collect();
        // A failed request is repeated in the next iteration.
        join_all(partitions.into_iter().map(|partition| {
            timeout(
                POLL_INTERVAL,
                broker
                    .router
                    .query_leader_bytes(partition, method::TIER_LIMIT, &limit),
            )
        }))
        .await;
        sleep(POLL_INTERVAL).await;
    }
}

/// Records the limit on a shard's local bytes that a replica has requested.
pub(super) fn handle_request(state: &State, request: PeerRequest) -> Result<Bytes, RemoteError> {
    let limit = u64::decode(request.body).map_err(method::malformed)?;
    let (mut limits, now) = (state.limits(), Instant::now());
    limits.retain(|_, (_, at)| now - *at < LIMIT_TTL);
    limits.insert((request.partition, request.from), (limit, now));
    Ok(Bytes::new())
}

/// The lowest limit on a shard's local bytes that any replica of the partition currently requests.
pub(super) fn requested_shard_limit(state: &State, partition: PartitionId) -> Option<u64> {
    let limits = state.limits();
    let current = limits
        .iter()
        .filter(|((other, _), (_, at))| *other == partition && at.elapsed() < LIMIT_TTL);
    current.map(|(_, (limit, _))| *limit).min()
}
