//! One partition's replica on this node.

mod batching;
mod checkpoints;
mod cut;
mod events;
mod install;
mod members;
mod row_changes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_engine::Partition;
use levada_engine::proto::Outcome;
use levada_storage::log::LogStore;
use levada_types::{NodeId, PartitionId, Timestamp, boxed};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::metrics::RaftServerMetrics;
use openraft::{Raft, ReadPolicy, ServerState};
use thiserror::Error;
use tokio::sync::{Notify, RwLock, Semaphore};

use crate::cluster_clock::ClusterClock;
use crate::commit_guard::CommitGuard;
use crate::config::{Command, TypeConfig};
use crate::detail::GroupDetail;
use crate::host::Host;
use crate::machine::{AppliedState, StateMachine};
use batching::{BATCHED_PROPOSAL_BYTES_MAX, ProposalBatcher};
use members::LEARNER_STALL_TIMEOUT;

pub use cut::WriteBarrier;
pub use events::{Events, PendingEvents};
pub use row_changes::{RowChanges, RowKey, RowWatch};

/// Why a proposal failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// This node is not the partition's leader; nothing was written. Contains the leader, if known.
    #[error("this node is not the partition's leader")]
    NotLeader(Option<NodeId>),
    /// Leadership was lost before the entry was committed, so it may still be applied. Retry with the same origin and
    /// sequence number, so that the proposal is deduplicated.
    #[error(
        "this node lost leadership before the write was committed; the write may still be applied"
    )]
    Unknown,
    /// This node has no verified cluster time for the entry's timestamp; nothing was written.
    #[error("this node has not compared its clock with a majority of the members")]
    ClockUnverified,
    /// Replication to a new learner has made no progress within the timeout.
    #[error("replication to the new replica has made no progress for {} s", LEARNER_STALL_TIMEOUT.as_secs())]
    Stalled,
    /// The replica has stopped.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
}

/// The status of one replica, as reported to operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    /// The partition.
    pub partition: PartitionId,
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    /// The current term.
    pub term: u64,
    /// Index of the last log entry.
    pub last_log_index: u64,
    /// Index of the last applied entry.
    pub applied_index: u64,
    /// Voting members.
    pub voters: BTreeSet<NodeId>,
    /// The address of each member.
    pub addresses: BTreeMap<NodeId, String>,
    /// Whether the group is in joint consensus.
    pub is_joint_consensus: bool,
    /// Whether no membership change is in progress: the group is not in joint consensus, and this replica has applied
    /// the latest membership entry, which is therefore committed.
    pub settled: bool,
    /// Non-voting members.
    pub learners: BTreeSet<NodeId>,
    /// On the leader: the match index of each member.
    pub matched: BTreeMap<NodeId, u64>,
}

impl GroupStatus {
    /// Whether a replaced node is still a voter, that is, another voter has the same address. A replaced node never
    /// responds, so the group tolerates one failure fewer than its size suggests.
    pub fn has_replaced_voter(&self) -> bool {
        let addresses: BTreeSet<_> = self.voters.iter().map(|n| self.addresses.get(n)).collect();
        addresses.len() < self.voters.len()
    }
}

/// A partition's leader and term, as known to one replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The term of the last vote that this replica has persisted.
    pub term: u64,
}

/// The leader that a replica knows. openraft derives it from the vote, which can name the replica itself although it is
/// no longer the leader: after a restart, or after the replica was removed and added again.
pub(crate) fn leader_of(id: u64, voted_leader: Option<u64>, state: ServerState) -> Option<NodeId> {
    voted_leader
        .filter(|leader| *leader != id || state.is_leader())
        .map(NodeId)
}

/// One partition's replica.
pub struct Group {
    id: PartitionId,
    raft: Raft<TypeConfig, StateMachine>,
    log: Arc<LogStore>,
    pub(crate) guard: Arc<CommitGuard>,
    pub(crate) applied: Arc<AppliedState>,
    clock: Arc<ClusterClock>,
    events: Arc<Events>,
    /// Number of snapshot chunks that this replica has delivered. Used to detect a stalled learner.
    snapshot_chunks_sent: Arc<AtomicU64>,
    batcher: ProposalBatcher,
    /// Each write in flight holds this lock in shared mode. A [`WriteBarrier`] holds it exclusively to pause writes.
    writes: Arc<RwLock<()>>,
    /// One permit: snapshots are installed one at a time.
    installs: Semaphore,
    commits: AtomicU64,
    commit_us_sum: AtomicU64,
    /// A term in which this node is known to have been deposed as leader; 0 for none.
    deposed_term: AtomicU64,
    deposed: Notify,
    stopping: AtomicBool,
}

impl Group {
    pub(crate) fn new(
        id: PartitionId,
        raft: Raft<TypeConfig, StateMachine>,
        (log, guard): (Arc<LogStore>, Arc<CommitGuard>),
        applied: Arc<AppliedState>,
        clock: Arc<ClusterClock>,
        events: Arc<Events>,
        snapshot_chunks_sent: Arc<AtomicU64>,
    ) -> Self {
        Self {
            id,
            raft,
            log,
            guard,
            applied,
            clock,
            events,
            snapshot_chunks_sent,
            batcher: ProposalBatcher::default(),
            writes: Arc::default(),
            installs: Semaphore::new(1),
            commits: AtomicU64::new(0),
            commit_us_sum: AtomicU64::new(0),
            deposed_term: AtomicU64::new(0),
            deposed: Notify::new(),
            stopping: AtomicBool::new(false),
        }
    }

    pub(crate) fn raft(&self) -> &Raft<TypeConfig, StateMachine> {
        &self.raft
    }

    /// The partition.
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// The effects of applied entries that the leader must act on. Supports only one listener.
    pub fn events(&self) -> &Events {
        &self.events
    }

    /// Reads the applied state. `read` must be quick, because it blocks the application of entries.
    pub fn read<T>(&self, read: impl FnOnce(&Partition) -> T) -> T {
        self.applied.read(read)
    }

    /// The partition's current time.
    pub fn now(&self) -> Timestamp {
        self.applied.now(self.clock.now().unwrap_or_default())
    }

    /// This node's cluster time, which can be behind the partition's time.
    pub fn cluster_time(&self) -> Timestamp {
        self.clock.now_or_wall()
    }

    /// Index of the last applied entry.
    pub fn applied_index(&self) -> u64 {
        self.applied.last_index().unwrap_or(0)
    }

    /// Index of the last entry that is applied here and, on the leader, replicated to every member.
    pub(crate) fn replicated_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        let matched = m.replication.iter().flatten().map(|(_, log)| *log);
        let min = matched.fold(m.last_applied, Ord::min);
        min.map_or(0, |id| id.index)
    }

    /// Evicts replicated entries from the log's cache: they are not read again unless the leader changes. Called once
    /// per entry, so that the next entry can reuse the freed memory while it is still in the CPU cache.
    pub(crate) fn release_replicated_entries(&self) {
        // A log store index is the Raft index plus one, so this call leaves the last replicated entry in the cache.
        self.log.evict_through(self.id, self.replicated_index());
    }

    /// Index of the last entry that is known to be committed.
    pub fn committed_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let committed = metrics.borrow_watched().local_committed;
        committed.map_or(0, |id| id.index)
    }

    /// The term and node ID of this replica's vote, if it considers itself the leader. The term alone does not identify
    /// a leader: openraft orders votes within a term by node ID, so a second node can win the same term and depose the
    /// first.
    pub fn leader_vote(&self) -> Option<(u64, NodeId)> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        m.state
            .is_leader()
            .then_some((m.current_term, NodeId(m.id)))
    }

    /// Whether this node considers itself the partition's leader.
    pub fn is_leader(&self) -> bool {
        self.raft.is_leader()
            && (self.deposed_term.load(Ordering::Acquire) == 0
                || !self.is_deposed(self.leadership().term))
    }

    /// Stops reporting this node as the leader of `term`. Used when the replica cannot persist a later term's vote, and
    /// so cannot step down normally.
    pub fn mark_deposed(&self, term: u64) {
        self.deposed_term.store(term, Ordering::Release);
        self.deposed.notify_waiters();
    }

    fn is_deposed(&self, term: u64) -> bool {
        term != 0 && term == self.deposed_term.load(Ordering::Acquire)
    }

    fn leadership_from(&self, metrics: &RaftServerMetrics<TypeConfig>) -> Leadership {
        let term = metrics.vote.leader_id.term;
        let leader = leader_of(metrics.id, metrics.current_leader, metrics.state);
        // Ignore the leader only if it is this deposed node: another node may win an election in the same term.
        Leadership {
            leader: leader.filter(|leader| leader.0 != metrics.id || !self.is_deposed(term)),
            term,
        }
    }

    /// Whether this node is the leader and has applied everything that earlier leaders committed. Only then is its
    /// state current.
    pub fn is_caught_up_leader(&self) -> bool {
        let own = self.leader_vote();
        // Compares the whole vote, because another node may have been the leader earlier in the same term.
        own.is_some() && self.applied.last_entry_leader() == own
    }

    /// Whether every entry in the log has been applied. A follower can apply an entry before its leader does, so a
    /// leader with unapplied entries may be behind what another node has already seen.
    pub fn has_applied_whole_log(&self) -> bool {
        let last = self.raft.metrics().borrow_watched().last_log_index;
        self.applied.last_index() >= last
    }

    /// The current leader, if known.
    pub fn leader(&self) -> Option<NodeId> {
        self.leadership().leader
    }

    /// The leader and the term, as known to this replica.
    pub fn leadership(&self) -> Leadership {
        // Reads the same watch channel as `leadership_changed`, so that a caller that it wakes sees the new leader.
        self.leadership_from(&self.raft.server_metrics().borrow_watched())
    }

    /// Waits until the known leader differs from `previous`, and returns it.
    #[boxed]
    pub async fn leader_changed(&self, previous: Option<NodeId>) -> Option<NodeId> {
        self.wait_for_leadership(|leadership| leadership.leader != previous)
            .await
            .leader
    }

    /// Waits until the leader or the term differs from `previous`, and returns both.
    #[boxed]
    pub async fn leadership_changed(&self, previous: Leadership) -> Leadership {
        self.wait_for_leadership(|leadership| leadership != previous)
            .await
    }

    async fn wait_for_leadership(&self, is_other: impl Fn(Leadership) -> bool) -> Leadership {
        let mut metrics = self.raft.server_metrics();
        loop {
            let deposed = self.deposed.notified();
            let now = self.leadership_from(&metrics.borrow_watched());
            if is_other(now) {
                return now;
            }
            let changed = tokio::select! {
                changed = metrics.changed() => changed,
                () = deposed => Ok(()),
            };
            if changed.is_err() {
                // The replica has stopped, so nothing changes any more. `abort_on_unexpected_exit` handles that case.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Timestamps and proposes an encoded `Proposal`. Returns its outcomes once it is committed and applied on this
    /// node. With `may_batch`, it may wait briefly to share an entry with other proposals.
    pub fn propose(
        self: &Arc<Self>,
        proposal: Bytes,
        may_batch: bool,
    ) -> BoxFuture<'_, Result<Vec<Outcome>, ProposeError>> {
        Box::pin(async move {
            let started = std::time::Instant::now();
            let outcomes = if may_batch && proposal.len() <= BATCHED_PROPOSAL_BYTES_MAX {
                self.propose_batched(proposal).await?
            } else {
                let mut outcomes = self.write(vec![proposal]).await?;
                outcomes.pop().unwrap_or_default()
            };
            let us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
            self.commits.fetch_add(1, Ordering::Relaxed);
            self.commit_us_sum.fetch_add(us, Ordering::Relaxed);
            Ok(outcomes)
        })
    }

    async fn propose_batched(
        self: &Arc<Self>,
        proposal: Bytes,
    ) -> Result<Vec<Outcome>, ProposeError> {
        let (outcomes, must_run) = self.batcher.push(proposal)?;
        if must_run {
            // Runs in a separate task, because the caller may be cancelled.
            let group = self.clone();
            tokio::spawn(async move {
                group.batcher.run(|proposals| group.write(proposals)).await;
            });
        }
        // The sender is dropped without a reply only when the process exits.
        outcomes.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Writes one entry. Returns the outcomes of each proposal.
    async fn write(&self, proposals: Vec<Bytes>) -> Result<Vec<Vec<Outcome>>, ProposeError> {
        let _in_flight = self.writes.read().await;
        self.release_replicated_entries();
        let cluster_time = self
            .clock
            .verified_now()
            .ok_or(ProposeError::ClockUnverified)?;
        let command = Command {
            timestamp: self.applied.now(cluster_time),
            proposals,
        };
        match self.raft.client_write(command).await {
            Ok(response) => Ok(response.data),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                Err(ProposeError::NotLeader(to.leader_id.map(NodeId)))
            }
            Err(RaftError::APIError(_)) => Err(ProposeError::Unknown),
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Stopped(fatal.to_string())),
        }
    }

    /// The number of proposals committed through this replica since startup, and the sum of their latencies in
    /// microseconds.
    pub fn commits(&self) -> (u64, u64) {
        (
            self.commits.load(Ordering::Relaxed),
            self.commit_us_sum.load(Ordering::Relaxed),
        )
    }

    /// Returns the index that a reader must have applied to see every write acknowledged before this call. Contacts a
    /// majority unless the leader's lease is valid. Leader only.
    #[boxed]
    pub async fn read_index(&self) -> Result<u64, ProposeError> {
        match self.raft.get_read_log_id(ReadPolicy::LeaseRead).await {
            Ok((read, _)) => return Ok(read.index()),
            Err(RaftError::Fatal(fatal)) => return Err(ProposeError::Stopped(fatal.to_string())),
            // The lease has expired since the last write. Contacting a majority renews it.
            Err(RaftError::APIError(_)) => {}
        }
        self.confirm_leadership().await
    }

    /// Like [`Self::read_index`], but always contacts a majority.
    pub(crate) async fn confirm_leadership(&self) -> Result<u64, ProposeError> {
        match self.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => Ok(read.index()),
            Err(RaftError::APIError(_)) => Err(ProposeError::NotLeader(self.leader())),
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Stopped(fatal.to_string())),
        }
    }

    /// Waits until the entry is applied on this node. Returns false on timeout.
    #[boxed]
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> bool {
        if self.applied_index() >= index {
            return true;
        }
        self.raft
            .wait(Some(timeout))
            .applied_index_at_least(Some(index), "catch up")
            .await
            .is_ok()
    }

    /// Starts an election immediately.
    #[boxed]
    pub async fn elect(&self) {
        self.start_election(false).await;
    }

    /// Starts an election if a pre-vote succeeds, so that a slow leader with a valid lease is not disrupted by a new
    /// term.
    #[boxed]
    pub async fn elect_with_pre_vote(&self) {
        self.start_election(true).await;
    }

    async fn start_election(&self, pre_vote: bool) {
        if let Err(error) = self.raft.trigger().elect(pre_vote).await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Sends a heartbeat to every member.
    pub(crate) async fn send_heartbeat(&self) {
        if let Err(error) = self.raft.trigger().heartbeat().await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Cancels the backoff that follows a failure to send to a member.
    pub(crate) async fn reset_backoff(&self, node: NodeId) {
        if let Err(error) = self.raft.trigger().reset_backoff([node.0]).await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Transfers leadership to a member, if this node is the leader.
    #[boxed]
    pub async fn transfer_leader(&self, to: NodeId) {
        if let Err(error) = self.raft.trigger().transfer_leader(to.0).await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Bytes of proposals applied on this node since startup.
    pub fn applied_bytes(&self) -> u64 {
        self.applied.applied_bytes()
    }

    /// Bytes of proposals applied since the last checkpoint: what a restart would have to replay.
    pub fn bytes_since_checkpoint(&self) -> u64 {
        self.applied.bytes_since_checkpoint()
    }

    /// The status that is reported to operators.
    pub fn status(&self) -> GroupStatus {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        let membership = m.membership_config.membership();
        GroupStatus {
            partition: self.id,
            leader: leader_of(m.id, m.current_leader, m.state),
            term: m.current_term,
            last_log_index: m.last_log_index.unwrap_or(0),
            applied_index: m.last_applied.map_or(0, |id| id.index),
            voters: membership.voter_ids().map(NodeId).collect(),
            addresses: membership
                .nodes()
                .map(|(id, node)| (NodeId(*id), node.addr.clone()))
                .collect(),
            is_joint_consensus: membership.get_joint_config().len() > 1,
            settled: membership.get_joint_config().len() == 1
                && m.membership_config.log_id().map(|id| id.index)
                    <= m.last_applied.map(|id| id.index),
            learners: membership.non_write_voter_ids().map(NodeId).collect(),
            matched: m
                .replication
                .iter()
                .flatten()
                .map(|(id, log)| (NodeId(*id), log.as_ref().map_or(0, |l| l.index)))
                .collect(),
        }
    }

    /// The replica's Raft state, for diagnosing a group that makes no progress.
    pub fn detail(&self) -> GroupDetail {
        GroupDetail::from_metrics(&self.raft.metrics().borrow_watched())
    }

    /// Aborts the process if the replica stops unexpectedly. Otherwise the replica would neither respond nor vote, and
    /// its peers would not notice. When the process exits, they hold an election immediately.
    pub(crate) async fn abort_on_unexpected_exit(group: Arc<Self>, host: Host) {
        let mut metrics = group.raft.server_metrics();
        // The sender is dropped when Raft's task ends, for whatever reason.
        while metrics.changed().await.is_ok() {}
        if group.stopping.load(Ordering::Acquire) {
            return;
        }
        let state = group.raft.metrics().borrow_watched().running_state.clone();
        let reason = state
            .err()
            .map_or_else(|| "the Raft task exited".to_owned(), |e| e.to_string());
        // A runtime that shuts down also cancels the Raft task, and an abort would then hide the process's own error
        // and exit code. Aborting from a new task avoids that, because such a runtime does not poll new tasks.
        tokio::spawn(async move {
            tracing::error!(partition = %group.id, why = reason, "a replica stopped unexpectedly; aborting the process");
            (host.end_process)();
        });
    }

    /// Stops the replica. All acknowledged writes are already on disk.
    #[boxed]
    pub async fn shutdown(&self) {
        self.stopping.store(true, Ordering::Release);
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(partition = %self.id, %error, "the replica did not stop cleanly");
        }
        let applied = self.applied.clone();
        // Closing cannot panic.
        let _ = self
            .applied
            .host
            .blocking
            .run(move || applied.close())
            .await;
    }
}

#[cfg(test)]
mod tests;
