//! Opens, tracks and removes the Raft groups of a node.

mod peer_requests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use bytes::Bytes;
use levada_rpc::Peers;
use levada_storage::blocks::BlockStore;
use levada_storage::checkpoint::CheckpointStore;
use levada_storage::log::LogStore;
use levada_types::{NodeId, PartitionId, boxed};
use openraft::Raft;
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use crate::cluster_clock::ClusterClock;
use crate::codec::LogId;
use crate::commit_guard::CommitGuard;
use crate::config::{ReplicaOptions, TypeConfig};
use crate::group::{Events, Group};
use crate::incoming_snapshots::IncomingSnapshots;
use crate::log_store::GroupLog;
use crate::machine::{AppliedState, StateMachine};
use crate::network::{Network, method};
use crate::receive_limit::ReceiveLimit;
use crate::session::BatchingSlot;
use crate::{proto, removed_replicas};

/// Whether an RPC method is handled by [`Replicas`].
pub fn is_raft_method(method: u32) -> bool {
    method < method::RAFT_METHODS_END
}

/// The Raft groups of a node, and the resources that they share.
pub struct Replicas {
    node: NodeId,
    pub(crate) peers: Peers,
    log: Arc<LogStore>,
    blocks: Arc<BlockStore>,
    checkpoints: Arc<CheckpointStore>,
    clock: Arc<ClusterClock>,
    options: ReplicaOptions,
    groups: RwLock<BTreeMap<PartitionId, Arc<Group>>>,
    /// For each replica that was removed and added again, the entry that its log must reach before it may vote.
    required_log_id: RwLock<BTreeMap<PartitionId, LogId>>,
    /// Nodes whose process is known to have exited; see [`Replicas::peer_died`].
    dead: watch::Sender<BTreeSet<NodeId>>,
    /// Nodes that should not become leaders; see [`Replicas::set_ineligible_leaders`].
    ineligible_leaders: RwLock<BTreeSet<NodeId>>,
    incoming: Arc<IncomingSnapshots>,
    /// Limits the rate at which replicas are copied to this node.
    pub receive_limit: Arc<ReceiveLimit>,
}

impl Replicas {
    /// Creates the registry on top of open stores. No group is started yet.
    pub fn new(
        node: NodeId,
        peers: Peers,
        log: Arc<LogStore>,
        blocks: Arc<BlockStore>,
        checkpoints: Arc<CheckpointStore>,
        options: ReplicaOptions,
    ) -> Self {
        let incoming = Arc::new(IncomingSnapshots::new(blocks.clone(), checkpoints.clone()));
        Self {
            node,
            peers,
            log,
            blocks,
            checkpoints,
            clock: Arc::new(ClusterClock::new(
                options.host.wall.clone(),
                options.members,
            )),
            options,
            groups: RwLock::default(),
            required_log_id: RwLock::default(),
            dead: watch::Sender::new(BTreeSet::new()),
            ineligible_leaders: RwLock::default(),
            incoming,
            receive_limit: Arc::new(ReceiveLimit::new()),
        }
    }

    /// Starts this node's replica of a partition from its stored state.
    #[boxed]
    pub async fn open(&self, partition: PartitionId) -> io::Result<Arc<Group>> {
        let required_log_id =
            removed_replicas::restore_vote(partition, &self.log, &self.checkpoints).await?;
        if let Some(required_log_id) = required_log_id {
            self.required_log_id().insert(partition, required_log_id);
        }
        self.receive_limit.record_replica_opened(partition);
        let guard = Arc::new(CommitGuard::new(
            partition,
            self.log.clone(),
            self.peers.clone(),
        ));
        let log = GroupLog::new(partition, self.log.clone()).with_guard(guard.clone());
        // Must happen before `AppliedState::load` checks that the checkpoint reaches the start of the log.
        log.finish_purge()?;
        let events = Arc::new(Events::default());
        let (blocks, checkpoints) = (self.blocks.clone(), self.checkpoints.clone());
        let (loading, store) = (events.clone(), self.log.clone());
        let host = self.options.host.clone();
        let blocking = host.blocking;
        let applied = blocking
            .run(move || AppliedState::load(partition, loading, blocks, checkpoints, store, host))
            .await??;
        let applied = Arc::new(applied);
        let config = self
            .options
            .raft_config()
            .validate()
            .map_err(io::Error::other)?;
        let snapshot_chunks_sent = Arc::new(AtomicU64::new(0));
        let network = Network {
            partition,
            peers: self.peers.clone(),
            blocks: self.blocks.clone(),
            blocking,
            events: events.clone(),
            snapshot_chunks_sent: snapshot_chunks_sent.clone(),
            batching_slot: BatchingSlot::new(self.log.slow_disk()),
        };
        let has_system_error = log.has_system_error.clone();
        let raft = Raft::<TypeConfig, StateMachine>::new(
            self.node.0,
            Arc::new(config),
            network,
            log,
            StateMachine::new(applied.clone()),
        )
        .await
        .map_err(|error| {
            crate::codec::load_error(!has_system_error.load(Ordering::Relaxed), error)
        })?;
        if let Some(required_log_id) = required_log_id {
            // Disable elections until the log reaches the removed replica's last entry. Old membership entries that
            // the replica receives again may make it a voter before then.
            raft.runtime_config().elect(false);
            let (raft, log) = (raft.clone(), self.log.clone());
            tokio::spawn(async move {
                if removed_replicas::wait_until_log_reaches(partition, required_log_id, &raft, log)
                    .await
                {
                    raft.runtime_config().elect(true);
                }
            });
        }
        let log = self.log.clone();
        let group = Arc::new(Group::new(
            partition,
            raft,
            (log, guard),
            applied,
            self.clock.clone(),
            events,
            snapshot_chunks_sent,
        ));
        tokio::spawn(Group::abort_on_unexpected_exit(
            group.clone(),
            self.options.host.clone(),
        ));
        self.groups
            .write()
            .unwrap_or_else(|e| e.into_inner())
            .insert(partition, group.clone());
        Ok(group)
    }

    /// The counters of the node's Raft log.
    pub fn log_stats(&self) -> &levada_storage::log::LogStats {
        self.log.stats()
    }

    /// The node's memory.
    pub const fn memory(&self) -> &levada_capacity::MemoryPool {
        &self.options.host.memory
    }

    /// Whether the disk holds a replica of the partition that has a vote or entries.
    pub fn has_replica(&self, partition: PartitionId) -> bool {
        removed_replicas::has_replica(partition, &self.log)
    }

    /// Whether a replica of the partition was ever removed from this node.
    pub fn was_removed(&self, partition: PartitionId) -> bool {
        removed_replicas::has_tombstone(partition, &self.log)
    }

    /// Stops this node's replica of a partition and deletes its data. The replica must no longer be a member of its
    /// group.
    #[boxed]
    pub async fn remove_replica(&self, partition: PartitionId) -> io::Result<()> {
        let group = self
            .groups
            .write()
            .unwrap_or_else(|e| e.into_inner())
            .remove(&partition);
        if let Some(group) = group {
            group.shutdown().await;
        }
        let before = self.required_log_id().remove(&partition);
        removed_replicas::remove_replica(
            partition,
            before,
            &self.log,
            &self.blocks,
            &self.checkpoints,
        )
        .await
    }

    fn required_log_id(&self) -> std::sync::RwLockWriteGuard<'_, BTreeMap<PartitionId, LogId>> {
        self.required_log_id
            .write()
            .unwrap_or_else(|e| e.into_inner())
    }

    /// Whether the replica was removed and added again, and its log has not yet reached the removed replica's last
    /// entry.
    fn must_not_vote(&self, partition: PartitionId) -> io::Result<bool> {
        let required_log_id = self.required_log_id().get(&partition).copied();
        let Some(required_log_id) = required_log_id else {
            return Ok(false);
        };
        let reached = removed_replicas::log_reaches(partition, required_log_id, &self.log)?;
        if reached {
            self.required_log_id().remove(&partition);
        }
        Ok(!reached)
    }

    /// This node's replica of a partition, if it has one.
    pub fn group(&self, partition: PartitionId) -> Option<Arc<Group>> {
        self.groups
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .get(&partition)
            .cloned()
    }

    /// Returns and clears the set of groups whose old entries prevent log files from being recycled.
    /// [`Group::release_log`] frees that space. Even idle groups can be affected, because every node start appends an
    /// entry to each group.
    pub fn take_checkpoint_requests(&self) -> Vec<Arc<Group>> {
        let purge_requests = self.log.take_purge_requests();
        purge_requests
            .into_iter()
            .filter_map(|p| self.group(p))
            .collect()
    }

    /// This node's view of cluster time.
    pub fn clock(&self) -> &Arc<ClusterClock> {
        &self.clock
    }

    /// All groups, sorted by partition.
    pub fn groups(&self) -> Vec<Arc<Group>> {
        self.groups
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .values()
            .cloned()
            .collect()
    }

    /// Handles a peer whose connection broke and whose port now returns "connection refused": its process has exited,
    /// so its leases are void. For each partition that it led, one other voter starts an election without waiting for
    /// the election timeout. To avoid split votes, that voter is chosen by partition ID and by `attempts`, the number
    /// of earlier calls for this failure. The normal election timeouts still apply.
    #[boxed]
    pub async fn peer_died(&self, dead: NodeId, attempts: usize) {
        self.dead.send_modify(|dead_nodes| {
            dead_nodes.insert(dead);
        });
        for group in self.groups() {
            let status = group.status();
            if status.leader == Some(dead)
                && self.is_next_candidate(&status.voters, dead, group.id(), attempts)
            {
                group.elect().await;
            }
        }
    }

    /// Handles a peer that is connected but does not respond. It may only be slow, so its leases remain valid. A
    /// pre-vote shows whether they have expired on the other members too.
    #[boxed]
    pub async fn peer_unresponsive(&self, silent: NodeId, attempts: usize) {
        for group in self.groups() {
            let status = group.status();
            if status.leader == Some(silent)
                && self.is_next_candidate(&status.voters, silent, group.id(), attempts)
            {
                group.elect_with_pre_vote().await;
            }
        }
    }

    /// Handles a peer that responds again: its missing entries are sent immediately instead of after the backoff.
    #[boxed]
    pub async fn peer_recovered(&self, node: NodeId) {
        self.dead.send_modify(|dead_nodes| {
            dead_nodes.remove(&node);
        });
        for group in self.groups().iter().filter(|group| group.is_leader()) {
            group.reset_backoff(node).await;
        }
    }

    /// Sets the nodes that do not start an election after a leader fails, unless no other voter can.
    pub fn set_ineligible_leaders(&self, nodes: BTreeSet<NodeId>) {
        *self
            .ineligible_leaders
            .write()
            .unwrap_or_else(|e| e.into_inner()) = nodes;
    }

    /// Whether this node is the voter that should start the election in this attempt.
    fn is_next_candidate(
        &self,
        voters: &BTreeSet<NodeId>,
        dead: NodeId,
        partition: PartitionId,
        attempts: usize,
    ) -> bool {
        if self.required_log_id().contains_key(&partition) {
            return false;
        }
        let dead_nodes = self.dead.borrow();
        let mut alive: Vec<NodeId> = voters
            .iter()
            .copied()
            .filter(|n| *n != dead && !dead_nodes.contains(n))
            .collect();
        let ineligible_leaders = self
            .ineligible_leaders
            .read()
            .unwrap_or_else(|e| e.into_inner());
        if alive.iter().any(|n| !ineligible_leaders.contains(n)) {
            alive.retain(|n| !ineligible_leaders.contains(n));
        }
        if alive.is_empty() {
            return false;
        }
        alive[(partition.0 as usize + attempts) % alive.len()] == self.node
    }

    /// Requests the read index from a partition's leader.
    #[boxed]
    pub async fn remote_read_index(
        &self,
        address: &str,
        partition: PartitionId,
        timeout: Duration,
    ) -> Result<u64, levada_rpc::CallError> {
        let peer = self.peers.get(address);
        let reply = peer
            .call(
                levada_rpc::Class::Request,
                method::READ_INDEX,
                partition.0,
                Bytes::new(),
                timeout,
            )
            .await?;
        let reply = proto::ReadIndexReply::decode(reply).unwrap_or_default();
        // Without an index the reader could proceed too early, so make it wait for an index that is never reached.
        Ok(reply.log_id.map_or(u64::MAX, |id| id.index))
    }

    /// Sends heartbeats for every group that this node leads, until the future is dropped. All groups send together, so
    /// that heartbeats to one peer share a packet: an idle node with 24 groups wakes a few times per second instead of
    /// hundreds. Each tick also evicts replicated entries from memory.
    #[boxed]
    pub async fn run_heartbeats(&self) {
        let mut ticks = tokio::time::interval(Duration::from_millis(self.options.heartbeat_ms));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            for group in self.groups().iter() {
                if group.is_leader() {
                    group.send_heartbeat().await;
                }
                group.release_replicated_entries();
            }
        }
    }

    /// Stops every group.
    #[boxed]
    pub async fn shutdown(&self) {
        futures::future::join_all(self.groups().iter().map(|g| g.shutdown())).await;
    }
}
