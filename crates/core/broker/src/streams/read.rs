//! Reads the records of shards and topic archives, from the local replica if there is one, and otherwise from the
//! leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::ShardRow;
use levada_replica::Group;
use levada_router::method::{self, TIER_UNREADABLE, UNREADABLE, malformed};
use levada_router::{PeerRequest, RouteError, Router, proto as peer};
use levada_rpc::RemoteError;
use levada_types::{PartitionId, ResourceId, Timestamp, boxed};
use prost::Message as _;
use tokio::time::Instant;

use super::read_local::{
    OBJECT_READ_TIMEOUT, ShardRead, decode, first_position_since, read_local, record_at,
};
use crate::broker::Streams;
use crate::model::{Stream, log_id};
use crate::state::streams::read_budgets::ReadBudgets;

/// Interval at which a waiting reader polls the leader of a shard that has no local replica.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of shards whose first and last positions are queried concurrently. Each query may need a disk read.
const CONCURRENT_QUERIES_MAX: usize = 64;

/// The first and last positions of a shard, according to its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardEnds {
    /// The first position that can still be read; `next` if there is none.
    pub horizon: u64,
    /// The position that the next record gets.
    pub next: u64,
    /// The position of the first record that arrived at the requested time or later; `next` if there is none.
    pub since: u64,
    /// The total bytes ever written to the shard, including partition keys.
    pub bytes_written: u64,
    /// When the last record arrived, if that was requested and the record can be read.
    pub newest_at: Option<Timestamp>,
}

impl Streams {
    /// Reads from position `from`, up to `records_max` records and `bytes_max` bytes, but at least one record.
    #[boxed]
    pub async fn read_shard(
        &self,
        shard: &ShardRow,
        from: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<ShardRead, RouteError> {
        let route = self.router.route(PartitionId(shard.partition));
        if let Some(group) = route.ok_or(RouteError::Unavailable)?.serving_group() {
            let (records, log) = (self.router.records(), log_id(shard));
            let found = read_local(records, &group, log, from, records_max, bytes_max);
            match found.await {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => {}
                // Retry at the leader: this replica may not know that the object was deleted, or this node may lack the
                // settings or access to the store.
                Err(local @ RouteError::TierUnreadable(_)) if !group.is_leader() => {
                    let read = self.read_at_leader(shard, from, records_max, bytes_max, false);
                    return read.await.map_err(|remote| match remote {
                        RouteError::TierUnreadable(_) if records.tier.options.is_none() => remote,
                        _ => local,
                    });
                }
                Err(error) => return Err(error),
            }
        }
        self.read_at_leader(shard, from, records_max, bytes_max, false)
            .await
    }

    /// Like [`Self::read_shard`], for a reader that must not miss records. It returns an empty read only if the shard
    /// ends at `from`, never because the local replica lags.
    #[boxed]
    pub async fn read_shard_current(
        &self,
        shard: &ShardRow,
        from: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<ShardRead, RouteError> {
        let read = self.read_shard(shard, from, records_max, bytes_max).await?;
        // The first position of a shard is 1, so a `from` of 0 is treated as 1.
        if read.next > from || self.shard_ends(shard, None).await?.next <= from.max(1) {
            return Ok(read);
        }
        let read = self.read_at_leader(shard, from, records_max, bytes_max, false);
        // The shard has more records, so an empty response came from a deposed leader, and is an error.
        let read = Some(read.await?).filter(|read| read.next > from);
        read.ok_or(RouteError::Unavailable)
    }

    /// Like [`Self::read_shard`], within AWS's read limits for a shard. The leader enforces them, so the read always
    /// goes to the leader.
    #[boxed]
    pub async fn read_shard_within_limits(
        &self,
        shard: &ShardRow,
        from: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<ShardRead, RouteError> {
        self.read_at_leader(shard, from, records_max, bytes_max, true)
            .await
    }

    async fn read_at_leader(
        &self,
        shard: &ShardRow,
        from: u64,
        records_max: usize,
        bytes_max: usize,
        limited: bool,
    ) -> Result<ShardRead, RouteError> {
        let partition = PartitionId(shard.partition);
        let request = peer::ReadShardRequest {
            log: shard.log,
            from,
            records_max: u32::try_from(records_max).unwrap_or(u32::MAX),
            bytes_max: bytes_max as u64,
            limited,
        };
        let reply = self
            .router
            .query_leader_bytes(partition, method::READ_SHARD, &request)
            .await?;
        let reply = peer::ReadShardReply::decode(reply).map_err(|_| RouteError::Unavailable)?;
        let records = reply.records.into_iter().map(decode);
        Ok(ShardRead {
            records: records.collect::<Result<_, _>>()?,
            next: reply.next,
            behind_ms: reply.behind_ms,
            at_end: reply.at_end,
            throttled: reply.throttled,
        })
    }

    /// Like [`Self::read_shard`], but waits up to `wait` for a first record or the shard's end.
    #[boxed]
    pub async fn await_shard(
        &self,
        shard: &ShardRow,
        from: u64,
        records_max: usize,
        bytes_max: usize,
        wait: Duration,
    ) -> Result<ShardRead, RouteError> {
        let deadline = Instant::now() + wait;
        let listener = self.router.waiters().listen(log_id(shard));
        loop {
            let mut notified = std::pin::pin!(listener.wake_ups.notified());
            notified.as_mut().enable();
            let read = self.read_shard(shard, from, records_max, bytes_max).await?;
            if !read.records.is_empty() || read.at_end || Instant::now() >= deadline {
                return Ok(read);
            }
            let route = self.router.route(PartitionId(shard.partition));
            let has_replica = route.is_some_and(|route| route.serving_group().is_some());
            let until = if has_replica {
                deadline
            } else {
                deadline.min(Instant::now() + POLL_INTERVAL)
            };
            // The result does not matter: the shard is read again.
            let _ = tokio::time::timeout_at(until, notified).await;
        }
    }

    /// Queries the leader for the shard's first and last positions, and for that of the first record at or after `at`.
    #[boxed]
    pub async fn shard_ends(
        &self,
        shard: &ShardRow,
        at: Option<Timestamp>,
    ) -> Result<ShardEnds, RouteError> {
        let request = peer::ShardEndsRequest {
            log: shard.log,
            since: at.map(Timestamp::as_millis),
            newest: false,
        };
        self.query_shard_ends(shard, &request).await
    }

    /// The shard's first and last positions, and the arrival time of its last record.
    async fn inspect_shard(&self, shard: &ShardRow) -> Result<ShardEnds, RouteError> {
        let request = peer::ShardEndsRequest {
            log: shard.log,
            since: None,
            newest: true,
        };
        self.query_shard_ends(shard, &request).await
    }

    /// Returns each of the stream's shards, ordered by number, with its first and last positions and its last arrival
    /// time. A shard has `None` if its leader does not respond.
    #[boxed]
    pub async fn inspect_shards(&self, stream: &Stream) -> Vec<(ShardRow, Option<ShardEnds>)> {
        let shards: Vec<ShardRow> = stream.shards().cloned().collect();
        let mut inspected = Vec::with_capacity(shards.len());
        for chunk in shards.chunks(CONCURRENT_QUERIES_MAX) {
            let requests = chunk.iter().map(|shard| self.inspect_shard(shard));
            let ends = futures::future::join_all(requests).await;
            inspected.extend(chunk.iter().cloned().zip(ends.into_iter().map(Result::ok)));
        }
        inspected
    }

    async fn query_shard_ends(
        &self,
        shard: &ShardRow,
        request: &peer::ShardEndsRequest,
    ) -> Result<ShardEnds, RouteError> {
        let partition = PartitionId(shard.partition);
        let reply = self
            .router
            .query_leader_bytes(partition, method::SHARD_ENDS, request)
            .await?;
        let reply = peer::ShardEndsReply::decode(reply).map_err(|_| RouteError::Unavailable)?;
        Ok(ShardEnds {
            horizon: reply.horizon,
            next: reply.next,
            since: reply.since,
            bytes_written: reply.bytes_written,
            newest_at: reply.newest_at.map(Timestamp::from_millis),
        })
    }

    /// The position of an open shard's next record and the total bytes written to it, from the local replica or else
    /// from the leader.
    pub(super) async fn shard_progress(&self, shard: &ShardRow) -> Result<(u64, u64), RouteError> {
        let partition = PartitionId(shard.partition);
        let group = self
            .router
            .route(partition)
            .and_then(|route| route.serving_group());
        let view = group.and_then(|group| group.read(|p| p.shard(log_id(shard))));
        if let Some(view) = view {
            return Ok((view.next, view.bytes_written));
        }
        let ends = self.shard_ends(shard, None).await?;
        Ok((ends.next, ends.bytes_written))
    }
}

/// Handles a read of a shard that this node leads.
pub(super) async fn handle_read(
    router: &Router,
    budgets: &ReadBudgets,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = peer::ReadShardRequest::decode(peer_request.body).map_err(malformed)?;
    let group = readable_leader_group(router, peer_request.partition).await?;
    let log = ResourceId(request.log);
    if request.limited && !budgets.try_count_read(log, Instant::now()) {
        let reply = peer::ReadShardReply {
            next: request.from,
            throttled: true,
            ..peer::ReadShardReply::default()
        };
        return Ok(reply.encode_to_vec().into());
    }
    let read = read_local(
        router.records(),
        &group,
        log,
        request.from,
        request.records_max as usize,
        usize::try_from(request.bytes_max).unwrap_or(usize::MAX),
    );
    let read = read.await.map_err(to_remote_error)?;
    // A shard that is not configured yet is empty.
    let read = read.unwrap_or(ShardRead {
        next: request.from,
        ..ShardRead::default()
    });
    if request.limited {
        let bytes = read.records.iter().map(|r| r.payload.len() as u64).sum();
        budgets.count_bytes(log, bytes, Instant::now());
    }
    let reply = peer::ReadShardReply {
        records: read
            .records
            .iter()
            .map(|r| r.encode_to_vec().into())
            .collect(),
        next: read.next,
        behind_ms: read.behind_ms,
        at_end: read.at_end,
        throttled: false,
    };
    Ok(reply.encode_to_vec().into())
}

/// Handles a request for the first and last positions of a shard that this node leads.
pub(super) async fn handle_shard_ends(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = peer::ShardEndsRequest::decode(peer_request.body).map_err(malformed)?;
    let log = ResourceId(request.log);
    let group = router
        .confirmed_leader_group(peer_request.partition)
        .await?;
    let records = router.records();
    let view = group.read(|p| p.shard_or_archive(log));
    let (horizon, next) = view.map_or((1, 1), |view| (view.horizon, view.next));
    let bytes_written = view.map_or(0, |view| view.bytes_written);
    let since = match request.since {
        Some(at) => first_position_since(records, &group, log, Timestamp::from_millis(at))
            .await
            .map_err(to_remote_error)?,
        None => next,
    };
    let newest = (request.newest && horizon < next).then(|| next - 1);
    let newest_at = match newest {
        Some(newest) => record_at(
            records,
            &group,
            log,
            newest,
            Instant::now() + OBJECT_READ_TIMEOUT,
        )
        .await
        .unwrap_or_default(),
        None => None,
    };
    let newest_at = newest_at.map(|record| record.sent_at);
    let reply = peer::ShardEndsReply {
        horizon,
        next,
        since: since.clamp(horizon, next),
        bytes_written,
        newest_at,
    };
    Ok(reply.encode_to_vec().into())
}

/// Returns the partition's Raft group if this node leads it and has applied the entries of earlier terms. A quorum is
/// contacted only if the local replica does not show both conditions yet.
async fn readable_leader_group(
    router: &Router,
    partition: PartitionId,
) -> Result<Arc<Group>, RemoteError> {
    let group = router
        .route(partition)
        .and_then(|route| route.leader_group());
    match group {
        Some(group) if group.is_caught_up_leader() => Ok(group),
        _ => router.confirmed_leader_group(partition).await,
    }
}

fn to_remote_error(error: RouteError) -> RemoteError {
    match error {
        RouteError::TierUnreadable(message) => RemoteError::new(TIER_UNREADABLE, message),
        other => RemoteError::new(UNREADABLE, other.to_string()),
    }
}
