//! Handles the Raft requests of other nodes' replicas.

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use levada_rpc::{Fence, RemoteError, StreamReceiver, StreamSender};
use levada_types::{NodeId, PartitionId, boxed};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendError, TransferLeaderRequest, VoteRequest};
use prost::Message as _;

use super::Replicas;
use crate::codec::Vote;
use crate::config::TypeConfig;
use crate::group::{Group, ProposeError};
use crate::incoming_snapshots::IncomingSnapshots;
use crate::log_store::GroupLog;
use crate::machine::memory::wait_for_disk;
use crate::network::{self, error_code, method};
use crate::receive_limit::MESSAGE_DELAY_MAX;
use crate::{codec, proto};

/// How long a vote request waits for this node to detect by itself that the leader's process has exited.
const EXIT_DETECTION_TIMEOUT: Duration = Duration::from_millis(60);

impl Replicas {
    /// Whether the node's process is known to have exited. Waits briefly, because this node may detect the exit a few
    /// milliseconds later than the candidate did.
    async fn is_dead(&self, node: NodeId) -> bool {
        let mut dead = self.dead.subscribe();
        let seen = dead.wait_for(|dead_nodes| dead_nodes.contains(&node));
        tokio::time::timeout(EXIT_DETECTION_TIMEOUT, seen)
            .await
            .is_ok()
    }

    fn require_group(&self, partition: PartitionId) -> Result<Arc<Group>, RemoteError> {
        self.group(partition).ok_or_else(|| {
            RemoteError::new(
                error_code::NO_SUCH_PARTITION,
                format!("this node has no replica of {partition} yet"),
            )
        })
    }

    fn check_recipient(&self, to: u64) -> Result<(), RemoteError> {
        if to == self.node.0 {
            return Ok(());
        }
        let message = format!(
            "this is node {}, not node {to}, which previously had this address",
            self.node.0
        );
        Err(RemoteError::new(error_code::NOT_FOR_THIS_NODE, message))
    }

    /// Handles one call from a peer.
    #[boxed]
    pub async fn call(
        &self,
        from: NodeId,
        method: u32,
        partition: PartitionId,
        body: Bytes,
    ) -> Result<Bytes, RemoteError> {
        let group = self.require_group(partition)?;
        match method {
            method::HEARTBEAT => self.heartbeat(from, &group, body).await,
            method::VOTE | method::PRE_VOTE => self.vote(&group, method, body).await,
            method::TRANSFER_LEADER => handle_leader_transfer(&group, body).await,
            method::READ_INDEX => self.read_index(&group, body).await,
            method::SNAPSHOT_BEGIN | method::SNAPSHOT_CHUNK
                if self.receive_limit.space_limit().rejects(partition, true) =>
            {
                Err(RemoteError::new(error_code::DISK_FULL, "the disk is full"))
            }
            method::SNAPSHOT_BEGIN => {
                let begin: proto::SnapshotBegin =
                    codec::decode(body, "snapshot").map_err(malformed)?;
                self.check_recipient(begin.to)?;
                self.receive(move |incoming| incoming.begin(from, partition, begin))
                    .await
            }
            method::SNAPSHOT_CHUNK => {
                let bytes = body.len();
                let chunk = codec::decode(body, "snapshot part").map_err(malformed)?;
                let reply = self
                    .receive(move |incoming| incoming.add_chunk(from, partition, chunk))
                    .await?;
                let disk = tokio::time::timeout(
                    MESSAGE_DELAY_MAX,
                    wait_for_disk(self.memory(), &self.blocks),
                );
                let ((), _in_time) = futures::future::join(
                    self.receive_limit.throttle_snapshot(partition, bytes),
                    disk,
                )
                .await;
                Ok(reply)
            }
            method::SNAPSHOT_END => {
                let end = codec::decode(body, "snapshot end").map_err(malformed)?;
                let snapshot = self
                    .receive(move |incoming| incoming.end(from, partition, end))
                    .await?;
                let vote = group.install(snapshot).await.map_err(|reason| {
                    match group.checkpoint_failure() {
                        // This code makes the leader wait before it tries again.
                        Some(_) => RemoteError::new(error_code::DISK_FULL, reason),
                        None => stopped_error(reason),
                    }
                })?;
                self.receive_limit.record_snapshot_installed(partition);
                let vote = Some(codec::vote_to_proto(&vote));
                Ok(proto::SnapshotReply { vote }.encode_to_vec().into())
            }
            other => Err(RemoteError::new(
                error_code::MALFORMED,
                format!("unknown RPC method: {other}"),
            )),
        }
    }

    /// Runs a step of a snapshot transfer on a blocking thread.
    async fn receive<T: Send + 'static>(
        &self,
        step: impl FnOnce(&IncomingSnapshots) -> io::Result<T> + Send + 'static,
    ) -> Result<T, RemoteError> {
        let incoming = self.incoming.clone();
        self.options
            .host
            .blocking
            .run(move || step(&incoming))
            .await
            .flatten()
            .map_err(malformed)
    }

    async fn heartbeat(
        &self,
        from: NodeId,
        group: &Group,
        body: Bytes,
    ) -> Result<Bytes, RemoteError> {
        let (rpc, to) = network::decode_append(body).map_err(malformed)?;
        self.check_recipient(to)?;
        let rpc = group.guard.admit(rpc).ok_or_else(|| {
            stopped_error("the leader lacks entries that this replica has committed")
        })?;
        let reply = group
            .raft()
            .append_entries(rpc)
            .await
            .map_err(stopped_error)?;
        // A heartbeat refers to the last entry that this replica has acknowledged, so a conflict means that the log has
        // lost entries. This check is skipped if a
        // replica was removed from this node, because a delayed heartbeat may be meant for that replica.
        if matches!(reply, Err(AppendError::Conflict { .. }))
            && self.peers.roster().has_timeline()
            && !self.was_removed(group.id())
        {
            self.peers.roster().fence(Fence::Reverted(from));
            return Err(stopped_error(
                "this replica has lost entries that it had confirmed",
            ));
        }
        Ok(network::encode_append_reply(reply))
    }

    async fn read_index(&self, group: &Group, body: Bytes) -> Result<Bytes, RemoteError> {
        let request: proto::ReadIndexRequest =
            codec::decode(body, "read index request").map_err(malformed)?;
        let index = match request.committed {
            Some(_) => group.confirm_leadership().await,
            None => group.read_index().await,
        };
        let index = index.map_err(|error| match error {
            ProposeError::Stopped(reason) => RemoteError::new(error_code::STOPPED, reason),
            other => RemoteError::new(error_code::NOT_LEADER, other.to_string()),
        })?;
        let has_committed = match request.committed.as_ref().map(codec::log_id_from_proto) {
            Some(id) => GroupLog::new(group.id(), self.log.clone()).contains(&id),
            None => Ok(None),
        };
        let reply = proto::ReadIndexReply {
            log_id: Some(proto::LogId {
                index,
                ..Default::default()
            }),
            has_committed: has_committed.map_err(stopped_error)?,
        };
        Ok(reply.encode_to_vec().into())
    }

    async fn vote(&self, group: &Group, method: u32, body: Bytes) -> Result<Bytes, RemoteError> {
        let request: proto::VoteRequest = codec::decode(body, "vote request").map_err(malformed)?;
        self.check_recipient(request.to)?;
        if self.must_not_vote(group.id()).map_err(malformed)? {
            let message = format!(
                "this node cannot vote until its replica of {} has been restored",
                group.id()
            );
            return Err(RemoteError::new(error_code::NO_SUCH_PARTITION, message));
        }
        let mut rpc = VoteRequest::<TypeConfig>::new(
            codec::required_vote(request.vote).map_err(malformed)?,
            request.last.as_ref().map(codec::log_id_from_proto),
        );
        let reply = if method == method::VOTE {
            rpc.leadership_transfer_from = self.waived_lease(group, &request).await;
            group.raft().vote(rpc).await.map_err(stopped_error)?
        } else {
            group.raft().pre_vote(rpc).await.map_err(stopped_error)?
        };
        let reply = proto::VoteReply {
            vote: Some(codec::vote_to_proto(&reply.vote)),
            granted: reply.vote_granted,
            last: reply.last_log_id.as_ref().map(codec::log_id_to_proto),
        };
        Ok(reply.encode_to_vec().into())
    }

    /// The vote of the leader whose lease does not prevent granting `request`, if any.
    async fn waived_lease(&self, group: &Group, request: &proto::VoteRequest) -> Option<Vote> {
        if let Some(leader) = &request.transfer_from {
            return Some(codec::vote_from_proto(leader));
        }
        let vote = group.raft().server_metrics().borrow_watched().vote;
        // A dead leader's lease can be ignored. This node does not take the candidate's word that the leader is dead:
        // it must itself have seen the connection break, followed by "connection refused".
        let leader = NodeId(vote.leader_id.node_id);
        (vote.committed && leader != self.node && self.is_dead(leader).await).then_some(vote)
    }

    /// Handles a peer's stream of AppendEntries requests in order, until either side closes it.
    #[boxed]
    pub async fn stream(
        &self,
        method: u32,
        partition: PartitionId,
        inbound: StreamReceiver,
        outbound: StreamSender,
    ) {
        let Some(group) = self
            .group(partition)
            .filter(|_| method == method::APPEND_STREAM)
        else {
            return;
        };
        let limit = self.receive_limit.clone();
        let requests = limit.decode_append_stream(
            self.node,
            partition,
            group.status().last_log_index,
            inbound,
        );
        let guard = group.guard.clone();
        let requests = requests.scan((), move |(), request| ready(guard.admit(request)));
        let mut replies = std::pin::pin!(group.raft().stream_append(requests));
        while let Some(Ok(reply)) = replies.next().await {
            if outbound
                .send(network::encode_append_reply(reply))
                .await
                .is_err()
            {
                return;
            }
            group.release_replicated_entries();
        }
    }
}

async fn handle_leader_transfer(group: &Group, body: Bytes) -> Result<Bytes, RemoteError> {
    let request: proto::TransferRequest =
        codec::decode(body, "transfer request").map_err(malformed)?;
    let from = codec::required_vote(request.from).map_err(malformed)?;
    let rpc = TransferLeaderRequest::<TypeConfig>::new(
        from,
        request.to,
        request.last.as_ref().map(codec::log_id_from_proto),
    );
    let reply = match group
        .raft()
        .handle_transfer_leader(rpc)
        .await
        .map_err(stopped_error)?
    {
        Ok(()) => proto::TransferReply {
            accepted: true,
            reason: String::new(),
        },
        Err(rejection) => proto::TransferReply {
            accepted: false,
            reason: rejection.to_string(),
        },
    };
    Ok(reply.encode_to_vec().into())
}

fn malformed(error: io::Error) -> RemoteError {
    RemoteError::new(error_code::MALFORMED, error.to_string())
}

fn stopped_error(error: impl std::fmt::Display) -> RemoteError {
    RemoteError::new(error_code::STOPPED, error.to_string())
}
