//! Implements openraft's network on the connection that all groups share between two nodes.
//!
//! AppendEntries requests use one stream per group and follower. Heartbeats, votes and leadership transfers are single
//! calls. A snapshot is a series of calls on the bulk link, so that it does not delay other traffic.

mod snapshot;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use levada_rpc::{CallError, Class, Peer, Peers};
use levada_storage::blocks::{BlockId, BlockStore};
use levada_types::{NodeId, PartitionId, ResourceId};
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::impls::BasicNode;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message as _;

use crate::codec::{self, Vote};
use crate::config::TypeConfig;
use crate::group::Events;
use crate::host::Blocking;
use crate::proto;
use crate::session::{BatchingSlot, Session};
use crate::snapshot::{PartitionSnapshot, RaftSnapshot};

/// The RPC method numbers that Raft uses.
pub(crate) mod method {
    pub(crate) const APPEND_STREAM: u32 = 1;
    pub(crate) const HEARTBEAT: u32 = 2;
    pub(crate) const VOTE: u32 = 3;
    pub(crate) const PRE_VOTE: u32 = 4;
    pub(crate) const TRANSFER_LEADER: u32 = 5;
    pub(crate) const SNAPSHOT_BEGIN: u32 = 6;
    pub(crate) const SNAPSHOT_CHUNK: u32 = 7;
    pub(crate) const SNAPSHOT_END: u32 = 8;
    pub(crate) const READ_INDEX: u32 = 9;
    /// Method numbers from this value up belong to other crates.
    pub(crate) const RAFT_METHODS_END: u32 = 32;
}

/// The error codes that a replica returns to a peer.
pub(crate) mod error_code {
    pub(crate) const NO_SUCH_PARTITION: u32 = 100;
    pub(crate) const NOT_FOR_THIS_NODE: u32 = 101;
    pub(crate) const MALFORMED: u32 = 102;
    pub(crate) const STOPPED: u32 = 103;
    pub(crate) const NOT_LEADER: u32 = 104;
    pub(crate) const DISK_FULL: u32 = 105;
}

/// Delay before a snapshot is retried for a node with a full disk.
const DISK_FULL_RETRY_DELAY: Duration = Duration::from_secs(4);
/// The longest delay before a snapshot is sent again to a member that is down.
const PEER_DOWN_RETRY_DELAY: Duration = Duration::from_secs(60);

pub(crate) type RpcError = RPCError<TypeConfig>;
type BoxFuture<'a, T> = futures::future::BoxFuture<'a, T>;
type BoxStream<'a, T> = futures::stream::BoxStream<'a, T>;

/// Creates a group's connections to its members.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) partition: PartitionId,
    pub(crate) peers: Peers,
    pub(crate) blocks: Arc<BlockStore>,
    pub(crate) blocking: Blocking,
    /// Receives reports of blocks that could not be read for a snapshot.
    pub(crate) events: Arc<Events>,
    /// Number of snapshot chunks that this replica has delivered.
    pub(crate) snapshot_chunks_sent: Arc<AtomicU64>,
    pub(crate) batching_slot: BatchingSlot,
}

/// A group's connection to one member.
pub(crate) struct Connection {
    partition: PartitionId,
    target: u64,
    peer: Peer,
    blocks: Arc<BlockStore>,
    blocking: Blocking,
    events: Arc<Events>,
    snapshot_chunks_sent: Arc<AtomicU64>,
    batching_slot: BatchingSlot,
    heartbeat: bool,
    /// The member rejected a snapshot for lack of space.
    is_disk_full: AtomicBool,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Connection {
        self.connection(target, node, false)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &BasicNode) -> Connection {
        self.connection(target, node, true)
    }
}

impl Network {
    fn connection(&self, target: u64, node: &BasicNode, heartbeat: bool) -> Connection {
        // Prefer the roster's address: after the members' addresses change, those in the Raft membership are briefly
        // outdated.
        let address = self.peers.roster().address_of(NodeId(target));
        Connection {
            partition: self.partition,
            target,
            peer: self.peers.get(address.as_ref().unwrap_or(&node.addr)),
            blocks: self.blocks.clone(),
            blocking: self.blocking,
            events: self.events.clone(),
            snapshot_chunks_sent: self.snapshot_chunks_sent.clone(),
            batching_slot: self.batching_slot.clone(),
            heartbeat,
            is_disk_full: AtomicBool::new(false),
        }
    }
}

fn rpc_error(error: CallError) -> RpcError {
    match error {
        // openraft backs off after `Unreachable`. An immediate retry would only fail again.
        CallError::Unreachable { .. } | CallError::TimedOut => {
            RPCError::Unreachable(Unreachable::new(&error))
        }
        CallError::Overloaded | CallError::TooLarge { .. } | CallError::Remote(_) => {
            RPCError::Network(NetworkError::new(&error))
        }
    }
}

pub(crate) fn invalid_response(error: io::Error) -> RpcError {
    RPCError::Network(NetworkError::new(&error))
}

pub(crate) fn connection_lost() -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(
        "the connection to the peer was lost",
    ))
}

impl Connection {
    async fn call(
        &self,
        class: Class,
        method: u32,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        self.peer
            .call(class, method, self.partition.0, body, timeout)
            .await
            .inspect_err(|error| {
                let is_full =
                    matches!(error, CallError::Remote(error) if error.code == error_code::DISK_FULL);
                self.is_disk_full.store(is_full, Ordering::Relaxed);
            })
            .map_err(rpc_error)
    }

    async fn request_vote(
        &self,
        method: u32,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let body = vote_request_to_proto(&rpc, self.target)
            .encode_to_vec()
            .into();
        let reply = self
            .call(Class::Raft, method, body, option.hard_ttl())
            .await?;
        let reply: proto::VoteReply =
            codec::decode(reply, "vote reply").map_err(invalid_response)?;
        let vote = codec::required_vote(reply.vote).map_err(invalid_response)?;
        Ok(VoteResponse::new(
            vote,
            reply.last.as_ref().map(codec::log_id_from_proto),
            reply.granted,
        ))
    }

    async fn heartbeat(
        &self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let body = encode_append(rpc, self.target);
        let reply = self
            .call(Class::Raft, method::HEARTBEAT, body, option.hard_ttl())
            .await?;
        decode_append_reply(reply).map_err(invalid_response)
    }
}

/// Returns a replication session that fails, for an unreachable peer. It reads one request first, because openraft
/// applies its backoff in the request stream. Otherwise openraft would reopen sessions in a tight loop.
fn failed_session<'s, S>(
    mut requests: S,
    error: RpcError,
) -> BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>
where
    S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 's,
{
    let failing = async move {
        let _paused = requests.next().await;
        Err(error)
    };
    futures::stream::once(failing).boxed()
}

impl RaftNetworkV2<TypeConfig> for Connection {
    type SnapshotData = PartitionSnapshot;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        self.heartbeat(rpc, &option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<TypeConfig>>
            + OptionalSend
            + Unpin
            + 'static,
    {
        Box::pin(async move {
            if self.heartbeat {
                let this = &*self;
                let replies = input.then(move |rpc| {
                    let option = option.clone();
                    async move { this.heartbeat(rpc, &option).await }
                });
                return Ok(replies.boxed());
            }
            let opened = self
                .peer
                .open(Class::Raft, method::APPEND_STREAM, self.partition.0)
                .await;
            let (tx, rx) = match opened {
                Ok(opened) => opened,
                Err(error) => return Ok(failed_session(input, rpc_error(error))),
            };
            let session = Session::new(input, self.target, tx, rx, self.batching_slot.clone());
            Ok(session.responses())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.request_vote(method::VOTE, rpc, option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.request_vote(method::PRE_VOTE, rpc, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let send = async {
            let result = self.send_snapshot(vote, snapshot).await;
            // Back off if the member's disk is full. The snapshot has been dropped, so no blocks stay pinned meanwhile.
            if self.is_disk_full.swap(false, Ordering::Relaxed) {
                tokio::time::sleep(DISK_FULL_RETRY_DELAY).await;
            } else if result.is_err() {
                // Each attempt copies the partition's unsaved changes, so none is made while the member is down.
                let mut state = self.peer.state();
                let is_up = state.wait_for(|state| *state == levada_rpc::PeerState::Up);
                let _in_time = tokio::time::timeout(PEER_DOWN_RETRY_DELAY, is_up)
                    .await
                    .is_ok();
            }
            result
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            result = send => result.map_err(|error| match error {
                RPCError::Unreachable(e) => StreamingError::Unreachable(e),
                RPCError::Network(e) => StreamingError::Network(e),
                other => StreamingError::Network(NetworkError::new(&other)),
            }),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let body = proto::TransferRequest {
            from: Some(codec::vote_to_proto(rpc.from_leader())),
            to: *rpc.to_node_id(),
            last: rpc.last_log_id().map(codec::log_id_to_proto),
        };
        let reply = self
            .call(
                Class::Raft,
                method::TRANSFER_LEADER,
                body.encode_to_vec().into(),
                option.hard_ttl(),
            )
            .await?;
        let reply: proto::TransferReply =
            codec::decode(reply, "transfer reply").map_err(invalid_response)?;
        if reply.accepted {
            Ok(Ok(()))
        } else {
            Err(RPCError::Network(NetworkError::from_string(reply.reason)))
        }
    }
}

pub(crate) fn block_id_from_proto(partition: PartitionId, name: &proto::BlockName) -> BlockId {
    BlockId {
        partition,
        log: ResourceId(name.queue).0,
        first: name.first,
    }
}

pub(crate) fn block_name(id: &BlockId) -> proto::BlockName {
    proto::BlockName {
        queue: id.log,
        first: id.first,
    }
}

fn vote_request_to_proto(rpc: &VoteRequest<TypeConfig>, to: u64) -> proto::VoteRequest {
    proto::VoteRequest {
        vote: Some(codec::vote_to_proto(&rpc.vote)),
        last: rpc.last_log_id.as_ref().map(codec::log_id_to_proto),
        leadership_transfer: rpc.leadership_transfer_from.is_some(),
        transfer_from: rpc
            .leadership_transfer_from
            .as_ref()
            .map(codec::vote_to_proto),
        to,
    }
}

pub(crate) fn encode_append(rpc: AppendEntriesRequest<TypeConfig>, to: u64) -> Bytes {
    let request = proto::AppendRequest {
        vote: Some(codec::vote_to_proto(&rpc.vote)),
        prev: rpc.prev_log_id.as_ref().map(codec::log_id_to_proto),
        entries: rpc.entries.iter().map(codec::entry_to_proto).collect(),
        commit: rpc.leader_commit.as_ref().map(codec::log_id_to_proto),
        to,
    };
    request.encode_to_vec().into()
}

/// Decodes an AppendEntries request. Also returns the ID of the intended recipient.
pub(crate) fn decode_append(body: Bytes) -> io::Result<(AppendEntriesRequest<TypeConfig>, u64)> {
    let request: proto::AppendRequest = codec::decode(body, "append request")?;
    let rpc = AppendEntriesRequest {
        vote: codec::required_vote(request.vote)?,
        prev_log_id: request.prev.as_ref().map(codec::log_id_from_proto),
        entries: request
            .entries
            .into_iter()
            .map(codec::entry_from_proto)
            .collect::<io::Result<_>>()?,
        leader_commit: request.commit.as_ref().map(codec::log_id_from_proto),
    };
    Ok((rpc, request.to))
}

pub(crate) fn encode_append_reply(result: AppendResult<TypeConfig>) -> Bytes {
    use proto::append_reply::Kind;
    let kind = match result {
        Ok(matched) => Kind::Matched(proto::Matched {
            log_id: matched.as_ref().map(codec::log_id_to_proto),
        }),
        Err(AppendError::Conflict { log_id, hint: _ }) => {
            Kind::Conflict(codec::log_id_to_proto(&log_id))
        }
        Err(AppendError::HigherVote(vote)) => Kind::HigherVote(codec::vote_to_proto(&vote)),
    };
    proto::AppendReply { kind: Some(kind) }
        .encode_to_vec()
        .into()
}

pub(crate) fn decode_append_reply(body: Bytes) -> io::Result<AppendResult<TypeConfig>> {
    use proto::append_reply::Kind;
    let reply: proto::AppendReply = codec::decode(body, "append reply")?;
    Ok(
        match reply
            .kind
            .ok_or_else(|| codec::malformed("append reply: empty"))?
        {
            Kind::Matched(m) => Ok(m.log_id.as_ref().map(codec::log_id_from_proto)),
            Kind::Conflict(at) => Err(AppendError::Conflict {
                log_id: codec::log_id_from_proto(&at),
                hint: None,
            }),
            Kind::HigherVote(vote) => Err(AppendError::HigherVote(codec::vote_from_proto(&vote))),
        },
    )
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use openraft::Vote;

    use super::*;

    /// openraft applies its backoff only when a request is taken from the stream.
    #[test]
    fn failed_session_reads_one_request_before_returning_its_error() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let (paused, requests) = futures::channel::mpsc::unbounded();
        let mut session = failed_session(requests, connection_lost());
        assert!(
            session.next().now_or_never().is_none(),
            "the session waits for a request"
        );
        paused.unbounded_send(request).expect("the session is open");
        assert!(matches!(
            session.next().now_or_never(),
            Some(Some(Err(RPCError::Unreachable(_))))
        ));
        assert!(matches!(session.next().now_or_never(), Some(None)));
    }
}
