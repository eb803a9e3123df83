//! Replaces an unreadable block with a peer's copy. Blocks have the same live records on every replica.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_engine::{BlockRef, Location, Partition};
use levada_replica::Group;
use levada_router::method::{self, NO_REPLICA, UNREADABLE, malformed};
use levada_router::{BlockRepair, PeerRequest, Records, Router, proto};
use levada_rpc::{CallError, Class, PeerState, RemoteError};
use levada_storage::blocks::{BlockError, BlockId};
use levada_types::{NodeId, ResourceId, boxed};
use prost::Message as _;

use crate::State;

/// Timeout of fetching a block from a peer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Why no peer returned a block.
pub struct FetchFailure {
    /// Whether every peer has responded.
    pub has_all_responses: bool,
    /// Why a peer may still have a good copy; `None` if all have reported damage.
    pub retry_reason: Option<String>,
}

pub(crate) fn is_damage(error: &BlockError) -> bool {
    matches!(error, BlockError::Corrupt { .. } | BlockError::Missing(_))
}

fn refers_to(state: &Partition, id: BlockId) -> bool {
    let (queue, first) = (ResourceId(id.log), id.first);
    state.locate(queue, first) == Some(Location::Block(BlockRef { queue, first }))
}

/// Whether the local replica refers to a block.
pub(crate) fn needs_block(router: &Router, id: BlockId) -> bool {
    let group = router.replicas().group(id.partition);
    group.is_some_and(|group| group.read(|state| refers_to(state, id)))
}

impl BlockRepair for State {
    fn restore_block<'a>(
        &'a self,
        records: &'a Records,
        group: &'a Group,
        id: BlockId,
        error: &'a BlockError,
    ) -> BoxFuture<'a, Option<Vec<(u64, Bytes)>>> {
        Box::pin(async move {
            let Ok(copy) = fetch_from_peers(records, group, id).await else {
                tracing::error!(%error, "failed to read a stored message from the local disk or from any peer");
                if !error.is_out_of_descriptors() {
                    self.failed_reads.add(id);
                }
                return None;
            };
            if error.is_out_of_descriptors() {
                tracing::warn!(%error, "read a data block from a peer's replica");
            } else {
                replace_block(records, group, id, copy.clone());
                tracing::warn!(%error, "repaired a data block from a peer's replica");
            }
            Some(copy)
        })
    }
}

/// Stores a good copy of a block. Holds the replica's lock, so that a block that was removed meanwhile is skipped.
pub(crate) fn replace_block(
    records: &Records,
    group: &Group,
    id: BlockId,
    copy: Vec<(u64, Bytes)>,
) {
    group.read(|state| {
        if refers_to(state, id) {
            records.has_repaired_block.store(true, Ordering::SeqCst);
            records.blocks.put(id, copy);
        }
    });
}

/// Fetches a block from the first other replica that can read it. Tries the nodes that are up first.
#[boxed]
pub async fn fetch_from_peers(
    records: &Records,
    group: &Group,
    id: BlockId,
) -> Result<Vec<(u64, Bytes)>, FetchFailure> {
    let status = group.status();
    let replicas = status.voters.iter().chain(&status.learners).copied();
    let mut nodes = Vec::from_iter(replicas.filter(|node| *node != records.node));
    nodes.sort_by_cached_key(|node| records.members.state(*node) != Some(PeerState::Up));
    let mut failure = FetchFailure {
        has_all_responses: true,
        retry_reason: None,
    };
    for node in nodes {
        match fetch(records, node, id).await {
            Ok(copy) => return Ok(copy),
            Err(CallError::Remote(error)) if error.code == UNREADABLE => {}
            Err(error) => {
                failure.has_all_responses &= matches!(error, CallError::Remote(_));
                failure.retry_reason =
                    Some(format!("failed to fetch a copy from node {node}: {error}"));
            }
        }
    }
    Err(failure)
}

pub(crate) async fn fetch(
    records: &Records,
    node: NodeId,
    id: BlockId,
) -> Result<Vec<(u64, Bytes)>, CallError> {
    let peer = records.members.peer(node);
    let peer = peer.ok_or(CallError::Unreachable { sent: false })?;
    let request = proto::FetchBlockRequest {
        queue: id.log,
        first: id.first,
    };
    let body = request.encode_to_vec().into();
    let reply = peer
        .call(
            Class::Bulk,
            method::FETCH_BLOCK,
            id.partition.0,
            body,
            FETCH_TIMEOUT,
        )
        .await;
    let reply = proto::FetchBlockReply::decode(reply?).map_err(malformed)?;
    Ok(reply
        .records
        .into_iter()
        .map(|r| (r.position, r.record))
        .collect())
}

/// Sends a block to a peer.
pub(crate) async fn handle_fetch_block(
    router: Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = proto::FetchBlockRequest::decode(peer_request.body).map_err(malformed)?;
    let id = BlockId {
        partition: peer_request.partition,
        log: request.queue,
        first: request.first,
    };
    let blocks = router.records().blocks.clone();
    let read = router
        .records()
        .blocking
        .run(move || blocks.read_block(id))
        .await;
    let records = read.map_err(malformed)?.map_err(|error| {
        // `UNREADABLE` tells the caller's scrubber that this replica's block is damaged too, so a retry cannot succeed.
        let is_lost = is_damage(&error) && needs_block(&router, id);
        RemoteError::new(
            if is_lost { UNREADABLE } else { NO_REPLICA },
            error.to_string(),
        )
    })?;
    let records = records
        .iter()
        .map(|(position, record)| proto::StoredRecord {
            position: *position,
            record: record.clone(),
        });
    Ok(proto::FetchBlockReply {
        records: records.collect(),
    }
    .encode_to_vec()
    .into())
}
