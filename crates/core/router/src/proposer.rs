//! Sends a proposal to its partition's leader, local or remote, and retries until it is applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::{Outcome, ReceiveOutcome, outcome};
use levada_replica::{Group, ProposeError};
use levada_rpc::{Class, PeerState};
use levada_types::{NodeId, ResourceId};
use prost::Message as _;
use tokio::time::Instant;

use crate::RouteError;
use crate::compression::Decompressor;
use crate::leader_tracker::LeaderTracker;
use crate::members::Members;
use crate::method;
use crate::pending_receives::PendingReceives;
use crate::proto;
use crate::records::Records;

/// Timeout of one attempt, after which the leader is looked up and the same proposal is sent again. An unresponsive
/// leader is replaced in less time. A leader that is only slow deduplicates the retry.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay between two attempts at the same leader.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Maximum bytes of stream records that are read from disk into one response; the caller reads the rest itself. A
/// single record may be this large.
const ATTACHED_RECORD_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The leader's response to a proposal.
pub(crate) struct ProposalResponse {
    pub(crate) outcomes: Vec<Outcome>,
    /// A replica that has applied this entry sees the proposal's effects.
    pub(crate) applied_index: u64,
}

/// Sends one partition's proposals to its leader.
pub(crate) struct Proposer {
    pub(crate) node: NodeId,
    pub(crate) tracker: Arc<LeaderTracker>,
    pub(crate) members: Arc<Members>,
    pub(crate) records: Arc<Records>,
    pub(crate) pending_receives: Arc<PendingReceives>,
}

/// An encoded proposal, with the metadata that its leader needs without decoding it.
pub(crate) struct EncodedProposal {
    /// An encoded `proto::Proposal`.
    pub(crate) proposal: Bytes,
    /// If every command is a claim, the queues that they claim from; otherwise empty. The leader skips Raft if these
    /// queues have nothing to claim.
    pub(crate) claims_from: Vec<u64>,
    /// The number of commands.
    pub(crate) count: usize,
    /// Whether the leader may wait briefly to batch this proposal with small proposals of other queues.
    pub(crate) can_batch: bool,
    /// The cluster time after which the leader discards the proposal and returns no outcomes.
    pub(crate) expires_at_ms: Option<u64>,
}

impl EncodedProposal {
    /// Returns a copy for retries, which goes through Raft even if its queues are empty. The first attempt may have
    /// claimed every available message, and only a retry that goes through Raft gets that attempt's stored result.
    fn for_retry(&self) -> Self {
        Self {
            proposal: self.proposal.clone(),
            claims_from: Vec::new(),
            ..*self
        }
    }
}

/// An attempt got no response. The proposal may still be applied, so the identical bytes are sent again to the current
/// leader.
struct NoResponse;

impl Proposer {
    /// Whether this is a single-node cluster.
    pub(crate) fn is_single_node(&self) -> bool {
        self.members.count() == 1
    }

    /// Whether a leader is known and reachable.
    pub(crate) fn has_leader(&self) -> bool {
        let is_up = |node| node == self.node || self.members.state(node) == Some(PeerState::Up);
        self.tracker.leader().is_some_and(is_up)
    }

    /// Sends a proposal until it is applied. Gives up at `deadline`, or after a failed attempt when it is `abandoned`.
    pub(crate) async fn propose(
        &self,
        encoded: &EncodedProposal,
        deadline: Instant,
        abandoned: &(dyn Fn() -> bool + Sync),
    ) -> Result<ProposalResponse, RouteError> {
        let retry = encoded.for_retry();
        let mut encoded = encoded;
        loop {
            let leader = self.tracker.leader();
            let attempt = match leader {
                Some(node) if node == self.node => self.propose_locally(encoded).await,
                Some(node) => self.propose_remotely(node, encoded, deadline).await,
                None => Err(NoResponse),
            };
            match attempt {
                // The proposal has expired. An earlier attempt may have been applied.
                Ok((outcomes, _)) if outcomes.is_empty() && encoded.expires_at_ms.is_some() => {
                    return Err(RouteError::Unavailable);
                }
                Ok((outcomes, applied_index)) => {
                    return Ok(ProposalResponse {
                        outcomes,
                        applied_index,
                    });
                }
                // Wait even if the error named another leader: during a leadership transfer, the old leader names its
                // successor before this node knows it. The wait ends as soon as this node learns of the new leader.
                Err(NoResponse) => self.wait_for_new_leader(leader, deadline).await,
            }
            if leader.is_some() {
                encoded = &retry;
            }
            if Instant::now() >= deadline || abandoned() {
                return Err(RouteError::Unavailable);
            }
        }
    }

    /// Waits briefly for a new leader. The wait is short because the same leader may have recovered.
    async fn wait_for_new_leader(&self, leader: Option<NodeId>, deadline: Instant) {
        let delay = if leader.is_none() {
            Duration::from_secs(1)
        } else {
            RETRY_DELAY
        };
        let until = deadline.min(Instant::now() + delay);
        // The result does not matter: the caller looks the leader up again.
        let _ = tokio::time::timeout_at(until, self.tracker.leader_changed(leader)).await;
    }

    /// Proposes to this node's own replica.
    async fn propose_locally(
        &self,
        encoded: &EncodedProposal,
    ) -> Result<(Vec<Outcome>, u64), NoResponse> {
        let group = self.tracker.group().ok_or(NoResponse)?;
        propose_at_leader(&group, &self.records, encoded)
            .await
            .map_err(|_| NoResponse)
    }

    async fn propose_remotely(
        &self,
        leader: NodeId,
        encoded: &EncodedProposal,
        deadline: Instant,
    ) -> Result<(Vec<Outcome>, u64), NoResponse> {
        let peer = self.members.peer(leader).ok_or(NoResponse)?;
        let request = proto::ProposeRequest {
            proposal: encoded.proposal.clone(),
            claims_from: encoded.claims_from.clone(),
            commands: encoded.count as u32,
            expires_at_ms: encoded.expires_at_ms,
        };
        let timeout = ATTEMPT_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        let body = request.encode_to_vec().into();
        let call = peer.call(
            Class::Request,
            method::PROPOSE,
            self.tracker.partition().0,
            body,
            timeout,
        );
        // A deposed leader may never respond.
        let reply = tokio::select! {
            reply = call => reply,
            _ = self.tracker.leader_changed(Some(leader)) => return Err(NoResponse),
        };
        match reply {
            Ok(body) => match proto::ProposeReply::decode(body) {
                Ok(reply) => Ok((reply.outcomes, reply.applied_index)),
                Err(error) => {
                    tracing::error!(%error, %leader, "failed to decode a peer's response");
                    Err(NoResponse)
                }
            },
            Err(_) => Err(NoResponse),
        }
    }
}

/// Returns a unique origin ID: a random base for each process, plus a counter.
pub(crate) fn new_origin_id() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    static BASE: std::sync::OnceLock<u64> = std::sync::OnceLock::new();
    let base = *BASE.get_or_init(|| rand::random::<u64>() & !0xffff);
    (base.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed))).max(1)
}

/// On the leader: proposes, and attaches the payloads of claimed messages to the outcomes. Also returns the index that
/// a replica must have applied to see the effects.
pub(crate) async fn propose_at_leader(
    group: &Arc<Group>,
    records: &Records,
    encoded: &EncodedProposal,
) -> Result<(Vec<Outcome>, u64), ProposeError> {
    if !encoded.claims_from.is_empty()
        && group.is_caught_up_leader()
        // Skip Raft only if the log is fully applied: a follower may apply a send before the leader and wake a poll,
        // which would get nothing here and not be woken again.
        && group.has_applied_whole_log()
        && !any_claimable(group, &encoded.claims_from)
    {
        return Ok((vec![empty_receive_outcome(); encoded.count], 0));
    }
    if encoded
        .expires_at_ms
        .is_some_and(|at_ms| at_ms < group.cluster_time().as_millis())
    {
        return Ok((Vec::new(), 0));
    }
    let mut outcomes = group
        .propose(encoded.proposal.clone(), encoded.can_batch)
        .await?;
    attach_records(group, records, &mut outcomes).await;
    Ok((outcomes, group.applied_index()))
}

/// Whether a claim on any of these queues must go through Raft. That includes a queue that this replica does not know,
/// so that the caller gets the outcome `Misconfigured`.
fn any_claimable(group: &Group, queues: &[u64]) -> bool {
    let now = group.now();
    group.read(|partition| {
        partition.next_due().is_some_and(|due| due <= now)
            || queues.iter().any(|q| {
                partition
                    .view_any_queue(ResourceId(*q))
                    .is_none_or(|view| view.claimable_now() || view.at_in_flight_limit)
            })
    })
}

fn empty_receive_outcome() -> Outcome {
    Outcome {
        kind: Some(outcome::Kind::Receive(ReceiveOutcome::default())),
    }
}

/// Adds to receive outcomes the claimed records that are compressed or no longer in memory.
async fn attach_records(group: &Arc<Group>, records: &Records, outcomes: &mut [Outcome]) {
    let (mut bytes, mut decompressor) = (0, Decompressor::default());
    for outcome in outcomes {
        let Some(outcome::Kind::Receive(received)) = &mut outcome.kind else {
            continue;
        };
        for claimed in received.claimed.iter_mut().filter(|c| c.record.is_none()) {
            let is_stream_record = claimed.log != 0;
            let log = if is_stream_record {
                claimed.log
            } else {
                received.queue
            };
            if is_stream_record && bytes >= ATTACHED_RECORD_BYTES_MAX {
                continue;
            }
            let log = ResourceId(log);
            let record = match records.next_record(group, log, claimed.position).await {
                Some(stored) => {
                    records
                        .decompress(group, log, stored, &mut decompressor)
                        .await
                }
                None => None,
            };
            if is_stream_record {
                bytes += record.as_ref().map_or(0, |record| record.payload.len());
            }
            claimed.record =
                record.filter(|_| !is_stream_record || bytes <= ATTACHED_RECORD_BYTES_MAX);
        }
    }
}
