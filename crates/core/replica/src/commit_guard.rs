//! Detects that a replica or its leader has lost committed entries, which Raft assumes to be impossible (ADR 83).
//!
//! Each replica stores the ID of the last entry that it knows to be committed, together with its next log write. Raft
//! never reads that ID: it is only compared with the entries that leaders send.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_rpc::{Class, Fence, Peer, Roster};
use levada_storage::log::{LogStore, StateKey};
use levada_types::PartitionId;
use openraft::raft::AppendEntriesRequest;
use prost::Message as _;

use crate::codec::{self, LogId};
use crate::config::TypeConfig;
use crate::network::method;
use crate::{proto, removed_replicas};

/// The timeout of one request to a leader.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the two entries cannot be in the same log, given that terms never decrease as the index grows.
pub(crate) fn conflicts(a: &LogId, b: &LogId) -> bool {
    (a.index <= b.index && a.leader_id > b.leader_id)
        || (a.index >= b.index && a.leader_id < b.leader_id)
}

fn read_state<M: prost::Message + Default>(
    log: &LogStore,
    partition: PartitionId,
    key: StateKey,
) -> Option<M> {
    M::decode(log.state(partition, key)?).ok()
}

/// Checks that a leader's requests do not conflict with the last entry that this replica knows to be committed.
pub(crate) struct CommitGuard {
    partition: PartitionId,
    log: Arc<LogStore>,
    roster: Arc<Roster>,
    committed: Mutex<Option<LogId>>,
    has_appended: AtomicBool,
}

impl CommitGuard {
    pub(crate) fn new(partition: PartitionId, log: Arc<LogStore>, roster: Arc<Roster>) -> Self {
        let committed = read_state(&log, partition, StateKey::KNOWN_COMMIT);
        Self {
            partition,
            log,
            roster,
            committed: Mutex::new(committed.as_ref().map(codec::log_id_from_proto)),
            has_appended: AtomicBool::new(false),
        }
    }

    pub(crate) fn record_append(&self) {
        if !self.has_appended.swap(true, Ordering::Relaxed) {
            self.roster.mark_replicated_since_start();
        }
    }

    pub(crate) fn record_commit(&self, id: LogId) {
        let mut committed = self
            .committed
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if Some(id) > *committed {
            *committed = Some(id);
            let value = codec::log_id_to_proto(&id).encode_to_vec().into();
            (self.log).defer_state(self.partition, StateKey::KNOWN_COMMIT, value);
        }
    }

    /// Returns false, and fences the node, if a current leader's request shows that it lacks a committed entry.
    pub(crate) fn accepts_append(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let committed = *self
            .committed
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut ids = (request.entries.iter().map(|entry| &entry.log_id))
            .chain(&request.prev_log_id)
            .chain(&request.leader_commit);
        if !committed.is_some_and(|committed| ids.any(|id| conflicts(id, &committed))) {
            return true;
        }
        // A deposed leader may legitimately lack the entry. Raft rejects its request because of its older term.
        let vote = read_state(&self.log, self.partition, StateKey::VOTE);
        if vote.is_some_and(|vote| request.vote.leader_id < codec::vote_from_proto(&vote).leader_id)
        {
            return true;
        }
        self.roster.fence(Fence::Overwritten(self.partition));
        false
    }
}

/// For each replica in a node's log, the last entry that it knows to be committed.
#[derive(Clone, Debug, Default)]
pub struct KnownCommits(BTreeMap<PartitionId, Option<proto::LogId>>);

impl KnownCommits {
    /// Reads the known commits from the log. The catalog is always included.
    pub fn from_log(log: &LogStore) -> Self {
        let mut partitions = log.partitions();
        partitions.retain(|id| {
            !removed_replicas::is_tombstone(*id) && removed_replicas::has_replica(*id, log)
        });
        partitions.push(PartitionId::CATALOG);
        let commit = |id| (id, read_state(log, id, StateKey::KNOWN_COMMIT));
        Self(partitions.into_iter().map(commit).collect())
    }

    /// Only the catalog, without a commit, for a node whose log cannot be trusted.
    pub fn catalog_only() -> Self {
        Self([(PartitionId::CATALOG, None)].into())
    }

    /// The partitions that have a replica in the log.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.0.keys().copied()
    }

    /// Checks whether a peer's log has the partition's last known committed entry. Returns `None` unless the peer is
    /// the partition's leader and a majority has just confirmed that.
    pub async fn verify(&self, peer: &Peer, partition: PartitionId) -> Option<CommitStatus> {
        let committed = self.0.get(&partition).copied().flatten();
        let request = proto::ReadIndexRequest {
            committed: Some(committed.unwrap_or_default()),
        };
        let (method, body) = (method::READ_INDEX, request.encode_to_vec().into());
        let reply = peer.call(Class::Request, method, partition.0, body, VERIFY_TIMEOUT);
        let reply = proto::ReadIndexReply::decode(reply.await.ok()?).ok()?;
        Some(match reply.has_committed {
            _ if committed.is_none() => CommitStatus::Retained,
            Some(true) => CommitStatus::Retained,
            Some(false) => CommitStatus::Lost,
            None => CommitStatus::Unknown,
        })
    }
}

/// Whether a partition's leader has a committed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitStatus {
    /// The leader's log contains the entry.
    Retained,
    /// The leader's log lacks the entry.
    Lost,
    /// The leader cannot tell, because it has purged the entry's index from its log.
    Unknown,
}

#[cfg(test)]
mod tests {
    use levada_rpc::Identity;
    use levada_storage::LogOptions;
    use levada_types::NodeId;
    use openraft::Vote;

    use super::*;

    const PARTITION: PartitionId = PartitionId(1);

    fn id(term: u64, index: u64) -> LogId {
        let node = 1;
        codec::log_id_from_proto(&proto::LogId { term, node, index })
    }

    #[test]
    fn entries_conflict_if_later_term_does_not_have_later_index() {
        for other in [id(5, 10), id(5, 9), id(3, 10), id(3, 11)] {
            assert!(conflicts(&id(4, 10), &other) && conflicts(&other, &id(4, 10)));
        }
        for other in [id(4, 10), id(4, 9), id(4, 11), id(5, 11), id(3, 9)] {
            assert!(!conflicts(&id(4, 10), &other), "{other}");
        }
    }

    #[test]
    fn only_current_leader_lacking_the_commit_fences_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(LogStore::open(&dir.path().join("log"), LogOptions::default()).unwrap());
        let roster = Arc::new(Roster::unchecked(Identity {
            node: NodeId(2),
            cluster: Arc::default(),
        }));
        let vote = codec::vote_to_proto(&Vote::new_committed(6, 1)).encode_to_vec();
        log.defer_state(PARTITION, StateKey::VOTE, vote.into());
        CommitGuard::new(PARTITION, log.clone(), roster.clone()).record_commit(id(4, 10));
        let guard = CommitGuard::new(PARTITION, log, roster.clone());
        let request = |term, prev| AppendEntriesRequest {
            vote: Vote::new_committed(term, 1),
            prev_log_id: Some(prev),
            entries: Vec::new(),
            leader_commit: None,
        };
        assert!(guard.accepts_append(&request(7, id(7, 11))));
        assert!(guard.accepts_append(&request(5, id(5, 10))));
        assert_eq!(roster.fence_reason(), None);
        assert!(!guard.accepts_append(&request(7, id(7, 10))));
        assert_eq!(roster.fence_reason(), Some(Fence::Overwritten(PARTITION)));
    }
}
