//! Raft membership changes: initializing a group, adding learners, and changing voters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_types::{NodeId, boxed};
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::impls::BasicNode;

use super::{Group, ProposeError, leader_of};
use crate::config::TypeConfig;

/// A learner that makes no progress for this long is removed, and added again later.
pub(super) const LEARNER_STALL_TIMEOUT: Duration = Duration::from_secs(10);

impl Group {
    /// Initializes the group with its first members. Must be called on one node only; repeated calls have no effect.
    #[boxed]
    pub async fn initialize(&self, members: &BTreeMap<NodeId, String>) -> Result<(), ProposeError> {
        let stopped = |e: String| ProposeError::Stopped(e);
        if self
            .raft
            .is_initialized()
            .await
            .map_err(|e| stopped(e.to_string()))?
        {
            return Ok(());
        }
        let nodes: BTreeMap<u64, BasicNode> = members
            .iter()
            .map(|(id, addr)| (id.0, BasicNode { addr: addr.clone() }))
            .collect();
        self.raft
            .initialize(nodes)
            .await
            .map_err(|e| stopped(e.to_string()))
    }

    /// Whether this replica has ever been part of a group.
    #[boxed]
    pub async fn is_initialized(&self) -> bool {
        self.raft.is_initialized().await.unwrap_or(false)
    }

    /// The index of the last purged log entry, or 0. A member whose log ends before it needs a snapshot.
    pub fn purged_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let purged = metrics.borrow_watched().purged;
        purged.map_or(0, |id| id.index)
    }

    /// Adds a learner, and waits until it has every entry that was in the log at the time of the call. Leader only.
    #[boxed]
    pub async fn add_learner(&self, new: NodeId, address: &str) -> Result<(), ProposeError> {
        if let Err(error) = self.compact_for_learner().await {
            tracing::warn!(partition = %self.id(), %error, "failed to write a checkpoint; the new replica will replay the log");
        }
        let node = BasicNode {
            addr: address.into(),
        };
        self.raft
            .add_learner(new.0, node, false)
            .await
            .map_err(membership_change_error)?;
        let target = self.status().last_log_index;
        let matched = |m: &openraft::RaftMetrics<TypeConfig>| {
            let log = m.replication.as_ref().and_then(|r| r.get(&new.0));
            log.and_then(|log| log.as_ref()).map(|log| log.index)
        };
        let settled = |m: &openraft::RaftMetrics<TypeConfig>| {
            !m.state.is_leader() || matched(m).is_some_and(|index| index >= target)
        };
        let progress = || {
            let index = matched(&self.raft.metrics().borrow_watched());
            (index, self.snapshot_chunks_sent.load(Ordering::Relaxed))
        };
        let metrics = loop {
            let before = progress();
            let waited = self
                .raft
                .wait(Some(LEARNER_STALL_TIMEOUT))
                .metrics(settled, "new replica catches up")
                .await;
            match waited {
                Ok(metrics) => break metrics,
                Err(_) if progress() != before => {}
                Err(_) => {
                    // openraft may have stopped replicating to the learner permanently. Removing it and adding it again
                    // restarts replication; the learner retains what it has received.
                    let nodes = BTreeSet::from([new.0]);
                    self.raft
                        .change_membership(ChangeMembers::RemoveNodes(nodes), false)
                        .await
                        .map_err(membership_change_error)?;
                    return Err(ProposeError::Stalled);
                }
            }
        };
        if metrics.state.is_leader() {
            return Ok(());
        }
        let leader = leader_of(metrics.id, metrics.current_leader, metrics.state);
        Err(ProposeError::NotLeader(leader))
    }

    /// Replaces the set of voters. The new voters must already be caught up (see [`Self::add_learner`]). With
    /// `retain_as_learners`, former voters become learners. Leader only.
    #[boxed]
    pub async fn set_voters(
        &self,
        voters: BTreeSet<NodeId>,
        retain_as_learners: bool,
    ) -> Result<(), ProposeError> {
        let voters = voters.into_iter().map(|node| node.0).collect();
        self.raft
            .change_membership(ChangeMembers::ReplaceAllVoters(voters), retain_as_learners)
            .await
            .map_err(membership_change_error)?;
        Ok(())
    }

    /// Replaces the addresses of members. Leader only.
    #[boxed]
    pub async fn set_addresses(
        &self,
        addresses: BTreeMap<NodeId, String>,
    ) -> Result<(), ProposeError> {
        let nodes = addresses.into_iter();
        let nodes = nodes.map(|(node, addr)| (node.0, BasicNode { addr }));
        self.raft
            .change_membership(ChangeMembers::SetNodes(nodes.collect()), true)
            .await
            .map_err(membership_change_error)?;
        Ok(())
    }

    /// Removes a learner. Leader only.
    #[boxed]
    pub async fn remove_learner(&self, node: NodeId) -> Result<(), ProposeError> {
        let nodes = BTreeSet::from([node.0]);
        self.raft
            .change_membership(ChangeMembers::RemoveNodes(nodes), false)
            .await
            .map_err(membership_change_error)?;
        Ok(())
    }
}

fn membership_change_error(
    error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
) -> ProposeError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => {
            ProposeError::NotLeader(to.leader_id.map(NodeId))
        }
        RaftError::APIError(_) => ProposeError::Unknown,
        RaftError::Fatal(fatal) => ProposeError::Stopped(fatal.to_string()),
    }
}
