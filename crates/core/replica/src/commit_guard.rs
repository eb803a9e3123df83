//! Detects that a replica or its leader has lost committed entries, which Raft assumes to be impossible (ADR 83).
//!
//! Each replica stores the ID of the last entry that it knows to be committed, together with its next log write. Raft
//! never reads that ID: it is only compared with the entries that leaders send.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures::future::OptionFuture;
use levada_rpc::{Class, Fence, Peer, Peers};
use levada_storage::log::{LogStore, StateKey};
use levada_types::{NodeId, PartitionId};
use openraft::raft::AppendEntriesRequest;
use prost::Message as _;

use crate::codec::{self, LogId, Vote};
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
    peers: Peers,
    state: Mutex<GuardState>,
    /// Whether a leader is being asked to confirm its majority.
    is_verifying: AtomicBool,
    has_appended: AtomicBool,
}

struct GuardState {
    committed: Option<LogId>,
    /// The last leader whose log conflicts with `committed`.
    rejected: Option<Vote>,
}

impl CommitGuard {
    pub(crate) fn new(partition: PartitionId, log: Arc<LogStore>, peers: Peers) -> Self {
        let committed = read_state(&log, partition, StateKey::KNOWN_COMMIT);
        Self {
            partition,
            log,
            peers,
            state: Mutex::new(GuardState {
                committed: committed.as_ref().map(codec::log_id_from_proto),
                rejected: None,
            }),
            is_verifying: AtomicBool::new(false),
            has_appended: AtomicBool::new(false),
        }
    }

    pub(crate) fn record_append(&self) {
        if !self.has_appended.swap(true, Ordering::Relaxed) {
            self.peers.roster().mark_replicated_since_start();
        }
    }

    fn lock(&self) -> MutexGuard<'_, GuardState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_commit(&self, id: LogId) {
        let mut state = self.lock();
        if Some(id) > state.committed {
            state.committed = Some(id);
            let value = codec::log_id_to_proto(&id).encode_to_vec().into();
            (self.log).defer_state(self.partition, StateKey::KNOWN_COMMIT, value);
        }
    }

    /// Returns the request that Raft may process, if any.
    pub(crate) fn admit(
        self: &Arc<Self>,
        mut request: AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendEntriesRequest<TypeConfig>> {
        let last = request
            .entries
            .last()
            .map(|entry| entry.log_id)
            .or(request.prev_log_id);
        // A request that ends before the committed entry does not show that the leader has it. Raft would store the
        // commit index of another history, and pass it on as the next leader.
        let is_inconclusive = last.map(|id| id.index) < self.lock().committed.map(|id| id.index);
        let is_accepted = self.accepts(&request);
        request.leader_commit.take_if(|_| is_inconclusive);
        is_accepted.then_some(request)
    }

    /// Returns false for all requests of a current leader, once one has shown that it lacks a committed entry.
    fn accepts(self: &Arc<Self>, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        let mut state = self.lock();
        let Some(committed) = state.committed else {
            return true;
        };
        let mut ids = (request.entries.iter().map(|entry| &entry.log_id))
            .chain(&request.prev_log_id)
            .chain(&request.leader_commit);
        if state.rejected != Some(request.vote) && !ids.any(|id| conflicts(id, &committed)) {
            return true;
        }
        // A deposed leader may legitimately lack the entry. Raft rejects its request because of its older term.
        let vote = read_state(&self.log, self.partition, StateKey::VOTE);
        if vote.is_some_and(|vote| request.vote.leader_id < codec::vote_from_proto(&vote).leader_id)
        {
            return true;
        }
        let leader = NodeId(request.vote.leader_id.node_id);
        if state.rejected.replace(request.vote) != Some(request.vote) {
            tracing::warn!(partition = %self.partition, %leader, "rejecting a leader that lacks entries that this node has committed");
        }
        if !self.is_verifying.swap(true, Ordering::Relaxed) {
            tokio::spawn(Self::fence_if_confirmed(
                Arc::downgrade(self),
                self.peer(leader),
                self.partition,
                committed,
            ));
        }
        false
    }

    fn peer(&self, node: NodeId) -> Option<Peer> {
        Some(self.peers.get(&self.peers.roster().address_of(node)?))
    }

    /// Fences the node if a majority follows the rejected leader. Without one, that leader's history is the abandoned one,
    /// as when it returns from a pause with a higher term.
    async fn fence_if_confirmed(
        guard: Weak<Self>,
        leader: Option<Peer>,
        partition: PartitionId,
        committed: LogId,
    ) {
        let commits = KnownCommits([(partition, Some(codec::log_id_to_proto(&committed)))].into());
        let status = OptionFuture::from(
            leader
                .as_ref()
                .map(|leader| commits.verify(leader, partition)),
        )
        .await;
        let Some(guard) = guard.upgrade() else { return };
        if status
            .flatten()
            .is_some_and(|status| status != CommitStatus::Retained)
        {
            guard.peers.roster().fence(Fence::Overwritten(partition));
        }
        guard.is_verifying.store(false, Ordering::Relaxed);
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
    use levada_rpc::{Identity, PeerOptions, Roster};
    use levada_storage::LogOptions;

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

    #[tokio::test]
    async fn current_leader_lacking_the_commit_is_rejected_but_fences_nothing_without_a_majority() {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(LogStore::open(&dir.path().join("log"), LogOptions::default()).unwrap());
        let roster = Roster::unchecked(Identity {
            node: NodeId(2),
            cluster: Arc::default(),
        });
        let peers = Peers::with_roster(roster, PeerOptions::default());
        let vote = codec::vote_to_proto(&Vote::new_committed(6, 1)).encode_to_vec();
        log.defer_state(PARTITION, StateKey::VOTE, vote.into());
        CommitGuard::new(PARTITION, log.clone(), peers.clone()).record_commit(id(4, 10));
        let guard = Arc::new(CommitGuard::new(PARTITION, log, peers.clone()));
        let request = |term, prev| AppendEntriesRequest {
            vote: Vote::new_committed(term, 1),
            prev_log_id: Some(prev),
            entries: Vec::new(),
            leader_commit: None,
        };
        assert!(guard.accepts(&request(7, id(7, 11))));
        assert!(guard.accepts(&request(5, id(5, 10))));
        assert!(!guard.accepts(&request(7, id(7, 10))));
        assert!(
            !guard.accepts(&request(7, id(3, 9))),
            "it would count as a confirmation"
        );
        assert!(guard.accepts(&request(8, id(8, 11))));
        let commit_after = |prev| {
            let request = AppendEntriesRequest {
                leader_commit: Some(id(8, 30)),
                ..request(8, prev)
            };
            guard.admit(request).unwrap().leader_commit
        };
        assert_eq!(
            [id(3, 9), id(4, 10)].map(commit_after),
            [None, Some(id(8, 30))]
        );
        while guard.is_verifying.load(Ordering::Relaxed) {
            tokio::task::yield_now().await;
        }
        assert_eq!(peers.roster().fence_reason(), None);
    }
}
