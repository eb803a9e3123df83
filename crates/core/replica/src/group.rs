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
use crate::machine::{Applied, Machine};
use batching::{Batches, JOINING_BYTES_MAX};
use members::LEARNING_STALL;

pub use cut::WriteBarrier;
pub use events::{Events, Pending};
pub use row_changes::{RowChanges, RowKey, RowWatch};

/// How a proposal failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// This node does not lead the partition; nothing was written. The leader, as far as is known.
    #[error("this node is not the partition's leader")]
    NotLeader(Option<NodeId>),
    /// Leadership was lost before the entry was committed: it may still be applied. Propose it again with
    /// the same origin and sequence.
    #[error(
        "this node lost leadership before the write was committed; the write may still be applied"
    )]
    Unknown,
    /// This node has no verified time to stamp the entry with; nothing was written.
    #[error("this node has not compared its clock with a majority of the members")]
    ClockUnverified,
    /// A new member has received nothing more of the partition for a while.
    #[error("replication to the new replica has made no progress for {} s", LEARNING_STALL.as_secs())]
    Stalled,
    /// The replica has stopped.
    #[error("the replica has stopped: {0}")]
    Stopped(String),
}

/// What an operator sees of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    /// The partition.
    pub partition: PartitionId,
    /// The leader that this replica knows.
    pub leader: Option<NodeId>,
    /// Its term.
    pub term: u64,
    /// The last entry in its log.
    pub last_log_index: u64,
    /// The last entry that it applied.
    pub applied_index: u64,
    /// Members that vote.
    pub voters: BTreeSet<NodeId>,
    /// The address of each member.
    pub addresses: BTreeMap<NodeId, String>,
    /// Whether a change of the voters is half done.
    pub changing: bool,
    /// Whether none is half done and this replica has applied the last one, which a majority has then.
    pub settled: bool,
    /// Members that do not vote yet.
    pub learners: BTreeSet<NodeId>,
    /// If this replica leads: how far each member's log is known to reach.
    pub matched: BTreeMap<NodeId, u64>,
}

impl GroupStatus {
    /// Whether a replaced node is still a voter: another voter has its address. It never answers, so the group can lose
    /// one node less than its number of voters suggests.
    pub fn has_replaced_voter(&self) -> bool {
        let addresses: BTreeSet<_> = self.voters.iter().map(|n| self.addresses.get(n)).collect();
        addresses.len() < self.voters.len()
    }
}

/// Who leads a partition, as far as one replica knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lead {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The last term of which this replica has a vote on its disk.
    pub term: u64,
}

/// The leader that a replica knows. openraft takes it from the vote, which may name the replica itself although it does
/// not lead any more: after a restart, or if its copy was removed and added again.
pub(crate) fn leader_of(id: u64, by_vote: Option<u64>, state: ServerState) -> Option<NodeId> {
    by_vote
        .filter(|leader| *leader != id || state.is_leader())
        .map(NodeId)
}

/// One partition's replica.
pub struct Group {
    id: PartitionId,
    raft: Raft<TypeConfig, Machine>,
    log: Arc<LogStore>,
    pub(crate) guard: Arc<CommitGuard>,
    pub(crate) applied: Arc<Applied>,
    clock: Arc<ClusterClock>,
    events: Arc<Events>,
    /// Parts of snapshots that members have received from this replica.
    parts_taken: Arc<AtomicU64>,
    batches: Batches,
    /// Shared by the writes in flight, and held exclusively by a [`WriteBarrier`].
    writes: Arc<RwLock<()>>,
    /// One permit: snapshots are installed one at a time.
    installs: Semaphore,
    commits: AtomicU64,
    commit_us_sum: AtomicU64,
    /// A leader's heartbeat was accepted since the last beat of this node.
    heard_leader: AtomicBool,
    /// A term whose leader is known to have been replaced; 0 for none.
    replaced_term: AtomicU64,
    replaced: Notify,
    stopping: AtomicBool,
}

impl Group {
    pub(crate) fn new(
        id: PartitionId,
        raft: Raft<TypeConfig, Machine>,
        (log, guard): (Arc<LogStore>, Arc<CommitGuard>),
        applied: Arc<Applied>,
        clock: Arc<ClusterClock>,
        events: Arc<Events>,
        parts_taken: Arc<AtomicU64>,
    ) -> Self {
        Self {
            id,
            raft,
            log,
            guard,
            applied,
            clock,
            events,
            parts_taken,
            batches: Batches::default(),
            writes: Arc::default(),
            installs: Semaphore::new(1),
            commits: AtomicU64::new(0),
            commit_us_sum: AtomicU64::new(0),
            heard_leader: AtomicBool::new(false),
            replaced_term: AtomicU64::new(0),
            replaced: Notify::new(),
            stopping: AtomicBool::new(false),
        }
    }

    pub(crate) fn raft(&self) -> &Raft<TypeConfig, Machine> {
        &self.raft
    }

    /// The partition.
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// What applied entries leave for the leader to do. For one listener.
    pub fn events(&self) -> &Events {
        &self.events
    }

    /// Reads the applied state; `read` must be short, as no entry is applied meanwhile.
    pub fn read<T>(&self, read: impl FnOnce(&Partition) -> T) -> T {
        self.applied.read(read)
    }

    /// The partition's time now.
    pub fn now(&self) -> Timestamp {
        self.applied.now(self.clock.now().unwrap_or_default())
    }

    /// This node's cluster time, which can be behind the partition's time.
    pub fn cluster_time(&self) -> Timestamp {
        self.clock.now_or_wall()
    }

    /// The last applied entry.
    pub fn applied_index(&self) -> u64 {
        self.applied.last_index().unwrap_or(0)
    }

    /// The last entry that is applied here and, if this replica leads, has reached every member.
    pub(crate) fn settled_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        let matched = m.replication.iter().flatten().map(|(_, log)| *log);
        let least = matched.fold(m.last_applied, Ord::min);
        least.map_or(0, |id| id.index)
    }

    /// Frees the memory of settled entries: nobody asks for them unless the leader changes. Done with each entry, so that the next
    /// one gets memory that is still in the processor's cache.
    pub(crate) fn release_settled(&self) {
        // The log counts from 1, so the last settled entry stays.
        self.log.release_through(self.id, self.settled_index());
    }

    /// The last entry that it knows to be committed.
    pub fn committed_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let committed = metrics.borrow_watched().local_committed;
        committed.map_or(0, |id| id.index)
    }

    /// The vote by which this replica leads, as term and node, if it leads as far as it knows. Votes of one term are
    /// ordered by node, so a second node may win an election in the same term; the first then commits nothing any more.
    pub fn leads_by_vote(&self) -> Option<(u64, NodeId)> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        m.state
            .is_leader()
            .then_some((m.current_term, NodeId(m.id)))
    }

    /// Whether this node leads the partition, as far as it knows.
    pub fn is_leader(&self) -> bool {
        self.raft.is_leader()
            && (self.replaced_term.load(Ordering::Acquire) == 0
                || !self.is_replaced(self.lead().term))
    }

    /// Stops reporting this node as the leader of `term`. For a replica that cannot store the vote of a later term.
    pub fn mark_replaced(&self, term: u64) {
        self.replaced_term.store(term, Ordering::Release);
        self.replaced.notify_waiters();
    }

    fn is_replaced(&self, term: u64) -> bool {
        term != 0 && term == self.replaced_term.load(Ordering::Acquire)
    }

    fn lead_of(&self, metrics: &RaftServerMetrics<TypeConfig>) -> Lead {
        let term = metrics.vote.leader_id.term;
        let leader = leader_of(metrics.id, metrics.current_leader, metrics.state);
        // Another node may win an election in the same term.
        Lead {
            leader: leader.filter(|leader| leader.0 != metrics.id || !self.is_replaced(term)),
            term,
        }
    }

    /// Whether this node leads the partition and has applied all that earlier leaders committed: only
    /// then is its state current.
    pub fn leads_with_all_applied(&self) -> bool {
        let own = self.leads_by_vote();
        // The whole vote is compared: another node may have led earlier in the same term.
        own.is_some() && self.applied.last_vote() == own
    }

    /// Whether nothing in the log waits to be applied. A follower may apply an entry before its leader
    /// does, so a leader that has yet to apply some does not know what another node has seen already.
    pub fn has_applied_its_log(&self) -> bool {
        let last = self.raft.metrics().borrow_watched().last_log_index;
        self.applied.last_index() >= last
    }

    /// The leader that this replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.lead().leader
    }

    /// Who leads, and in which term, as far as this replica knows.
    pub fn lead(&self) -> Lead {
        // The same watch as `lead_changed` uses, so that a caller that was woken by a change sees it here.
        self.lead_of(&self.raft.server_metrics().borrow_watched())
    }

    /// Waits until the leader that this replica knows differs from `than`, and returns it.
    #[boxed]
    pub async fn leader_changed(&self, than: Option<NodeId>) -> Option<NodeId> {
        self.lead_until(|lead| lead.leader != than).await.leader
    }

    /// Waits until the leader or the term differs from `than`, and returns both.
    #[boxed]
    pub async fn lead_changed(&self, than: Lead) -> Lead {
        self.lead_until(|lead| lead != than).await
    }

    async fn lead_until(&self, is_other: impl Fn(Lead) -> bool) -> Lead {
        let mut metrics = self.raft.server_metrics();
        loop {
            let replaced = self.replaced.notified();
            let now = self.lead_of(&metrics.borrow_watched());
            if is_other(now) {
                return now;
            }
            let changed = tokio::select! {
                changed = metrics.changed() => changed,
                () = replaced => Ok(()),
            };
            if changed.is_err() {
                // The replica has stopped, and nothing changes any more. `end_with_replica` handles that.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Stamps and proposes an encoded `Proposal`. Returns its outcomes when it was applied here, which
    /// is after a majority has it on disk. With `joins`, it may wait a moment to share an entry with other proposals.
    pub fn propose(
        self: &Arc<Self>,
        proposal: Bytes,
        joins: bool,
    ) -> BoxFuture<'_, Result<Vec<Outcome>, ProposeError>> {
        Box::pin(async move {
            let started = std::time::Instant::now();
            let outcomes = if joins && proposal.len() <= JOINING_BYTES_MAX {
                self.join(proposal).await?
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

    async fn join(self: &Arc<Self>, proposal: Bytes) -> Result<Vec<Outcome>, ProposeError> {
        let (outcomes, must_run) = self.batches.join(proposal)?;
        if must_run {
            // On a task of its own, as the caller may be dropped.
            let group = self.clone();
            tokio::spawn(async move {
                group.batches.run(|proposals| group.write(proposals)).await;
            });
        }
        // The sender is dropped without an answer only when the process ends.
        outcomes.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Writes one entry. Returns the outcomes of each proposal.
    async fn write(&self, proposals: Vec<Bytes>) -> Result<Vec<Vec<Outcome>>, ProposeError> {
        let _in_flight = self.writes.read().await;
        self.release_settled();
        let cluster_time = self.clock.verified().ok_or(ProposeError::ClockUnverified)?;
        let command = Command {
            at: self.applied.now(cluster_time),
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

    /// Proposals that were committed through this replica since the start, and the sum of their latencies
    /// in microseconds.
    pub fn commits(&self) -> (u64, u64) {
        (
            self.commits.load(Ordering::Relaxed),
            self.commit_us_sum.load(Ordering::Relaxed),
        )
    }

    /// At the leader: the entry through which a reader must have applied to see all that was
    /// acknowledged before this call. Asks a majority unless the lease holds.
    #[boxed]
    pub async fn read_index(&self) -> Result<u64, ProposeError> {
        match self.raft.get_read_log_id(ReadPolicy::LeaseRead).await {
            Ok((read, _)) => return Ok(read.index()),
            Err(RaftError::Fatal(fatal)) => return Err(ProposeError::Stopped(fatal.to_string())),
            // The lease has run out since the last write. Asking a majority renews it.
            Err(RaftError::APIError(_)) => {}
        }
        self.confirm_leadership().await
    }

    /// Like [`Self::read_index`], but always asks a majority.
    pub(crate) async fn confirm_leadership(&self) -> Result<u64, ProposeError> {
        match self.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => Ok(read.index()),
            Err(RaftError::APIError(_)) => Err(ProposeError::NotLeader(self.leader())),
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Stopped(fatal.to_string())),
        }
    }

    /// Waits until the entry is applied here; false at the time-out.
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

    /// Stands for election now.
    #[boxed]
    pub async fn elect(&self) {
        self.stand_for_election(false).await;
    }

    /// Stands for election if a majority would vote for this replica: a leader that is only slow, and
    /// whose leases hold, is not disturbed by a new term.
    #[boxed]
    pub async fn elect_if_wanted(&self) {
        self.stand_for_election(true).await;
    }

    async fn stand_for_election(&self, ask_first: bool) {
        if let Err(error) = self.raft.trigger().elect(ask_first).await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Sends a heartbeat to every member.
    pub(crate) async fn send_heartbeat(&self) {
        if let Err(error) = self.raft.trigger().heartbeat().await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Notes that Raft has accepted a heartbeat, and so has put off its next election.
    pub(crate) fn note_heartbeat(&self) {
        self.heard_leader.store(true, Ordering::Relaxed);
    }

    /// Runs Raft's timer only while an election may come due: it wakes the node twelve times a second for each group, and does
    /// nothing else. Called at each beat, so the timer runs two beats after the last heartbeat, before the shortest time-out.
    pub(crate) fn watch_for_elections(&self) {
        let is_led = self.heard_leader.swap(false, Ordering::Relaxed) || self.is_leader();
        self.raft.runtime_config().tick(!is_led);
    }

    /// Ends the pause that follows a failure to send to a member.
    pub(crate) async fn catch_up_peer(&self, node: NodeId) {
        if let Err(error) = self.raft.trigger().reset_backoff([node.0]).await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Hands leadership to a member, if this node has it.
    #[boxed]
    pub async fn transfer_leader(&self, to: NodeId) {
        if let Err(error) = self.raft.trigger().transfer_leader(to.0).await {
            tracing::debug!(partition = %self.id, %error, "the replica has stopped");
        }
    }

    /// Bytes of proposals that were applied here since the start.
    pub fn applied_bytes(&self) -> u64 {
        self.applied.applied_bytes()
    }

    /// Bytes of proposals applied since the last checkpoint: what a restart would have to replay.
    pub fn bytes_since_checkpoint(&self) -> u64 {
        self.applied.bytes_since_checkpoint()
    }

    /// The status that an operator sees.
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
            changing: membership.get_joint_config().len() > 1,
            settled: membership.get_joint_config().len() == 1
                && m.membership_config.log_id().map(|id| id.index)
                    <= m.last_applied.map(|id| id.index),
            learners: membership.learner_ids().map(NodeId).collect(),
            matched: m
                .replication
                .iter()
                .flatten()
                .map(|(id, log)| (NodeId(*id), log.as_ref().map_or(0, |l| l.index)))
                .collect(),
        }
    }

    /// Its Raft state, to find out why the group makes no progress.
    pub fn detail(&self) -> GroupDetail {
        GroupDetail::of(&self.raft.metrics().borrow_watched())
    }

    /// Ends the process when the replica stops by itself. If the process went on, the partition's copy here would
    /// neither answer nor vote, and its peers would not notice; after the end of the process they elect at once.
    pub(crate) async fn end_with_replica(group: Arc<Self>, host: Host) {
        let mut metrics = group.raft.server_metrics();
        // The sender is dropped when Raft's task ends, for whatever reason.
        while metrics.changed().await.is_ok() {}
        if group.stopping.load(Ordering::Acquire) {
            return;
        }
        let state = group.raft.metrics().borrow_watched().running_state.clone();
        let why = state
            .err()
            .map_or_else(|| "the Raft task exited".to_owned(), |e| e.to_string());
        // A runtime that shuts down also cancels the Raft task, and an abort would then hide the process's own error and exit
        // code. Such a runtime does not poll new tasks.
        tokio::spawn(async move {
            tracing::error!(partition = %group.id, why, "a replica stopped unexpectedly; aborting the process");
            (host.end_process)();
        });
    }

    /// Stops the replica. What was acknowledged is on disk already.
    #[boxed]
    pub async fn shutdown(&self) {
        self.stopping.store(true, Ordering::Release);
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(partition = %self.id, %error, "the replica did not stop cleanly");
        }
    }
}

#[cfg(test)]
mod tests;
