//! Test harness: a follower on a real log, with the test acting as its leader. The tests send any valid request, in any
//! order and repeatedly, and interrupt the follower between steps.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use levada_engine::Partition;
use levada_rpc::{Identity, PeerOptions, Peers, RemoteError, Roster};
use levada_storage::checkpoint::{CheckpointMeta, Pages};
use levada_storage::log::{LogEntry, StateKey};
use levada_storage::{BlockOptions, BlockStore, CheckpointStore, DataDir, LogOptions, LogStore};
use levada_types::{NodeId, PartitionId};
use openraft::Vote;
use openraft::entry::RaftEntry as _;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use prost::Message as _;
use tokio::task::JoinSet;

use crate::codec::{self, Entry, LogId};
use crate::config::TypeConfig;
use crate::log_store::GroupLog;
use crate::network::{decode_append_reply, encode_append, method};
use crate::{Group, Host, ReplicaOptions, Replicas, proto};

mod failed_checkpoints;
mod leases;
mod lost_entries;
mod watchdog;

const PARTITION: PartitionId = PartitionId(3);
const LEADER: u64 = 1;
const FOLLOWER: u64 = 2;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than any test, so that the replica never starts an election.
const LONG_ELECTION_TIMEOUT_MS: u64 = 3_600_000;

fn id(term: u64, index: u64) -> LogId {
    let node = LEADER;
    codec::log_id_from_proto(&proto::LogId { term, node, index })
}

fn membership() -> proto::Membership {
    let nodes = vec![LEADER, FOLLOWER, 3];
    proto::Membership {
        addresses: nodes.iter().map(|n| (*n, String::new())).collect(),
        configs: vec![proto::Voters { nodes }],
    }
}

/// Builds a log entry: a membership entry at index 0, and a blank entry at any other index.
fn entry(id: LogId) -> Entry {
    if id.index > 0 {
        return Entry::new_blank(id);
    }
    let entry = proto::Entry {
        log_id: Some(codec::log_id_to_proto(&id)),
        payload: Some(proto::entry::Payload::Membership(membership())),
    };
    codec::entry_from_proto(entry).expect("an entry")
}

fn stored_membership() -> proto::StoredMembership {
    proto::StoredMembership {
        log_id: Some(codec::log_id_to_proto(&id(1, 0))),
        membership: Some(membership()),
    }
}

struct Stores {
    _dir: DataDir,
    log: Arc<LogStore>,
    blocks: Arc<BlockStore>,
    checkpoints: Arc<CheckpointStore>,
}

impl Stores {
    fn open(path: &Path) -> Self {
        let dir = DataDir::open(path).expect("a data directory");
        let options = LogOptions {
            prefill_bytes: 0,
            ..LogOptions::default()
        };
        let log = LogStore::open(&dir.log_path(), options).expect("a log");
        let blocks = BlockStore::open(&dir.blocks_path(), BlockOptions::default());
        let checkpoints = CheckpointStore::open(&dir.checkpoints_path(), Default::default());
        Self {
            log: Arc::new(log),
            blocks: Arc::new(blocks.expect("blocks")),
            checkpoints: Arc::new(checkpoints.expect("checkpoints")),
            _dir: dir,
        }
    }
}

/// A follower replica, with the state that the test needs to act as its leader.
#[derive(Clone)]
struct Follower {
    replicas: Arc<Replicas>,
    group: Arc<Group>,
    /// Whether the replica has stopped unexpectedly.
    has_aborted: Arc<AtomicBool>,
    transfers: Arc<AtomicU64>,
    stores: Arc<Stores>,
}

impl Follower {
    async fn start(path: &Path) -> Self {
        Self::start_with_roster(path, Roster::unchecked).await
    }

    async fn start_with_roster(path: &Path, roster: impl FnOnce(Identity) -> Roster) -> Self {
        let stores = Arc::new(Stores::open(path));
        let has_aborted = Arc::new(AtomicBool::new(false));
        let ends = has_aborted.clone();
        let options = ReplicaOptions {
            election_timeout_min_ms: LONG_ELECTION_TIMEOUT_MS,
            election_timeout_max_ms: LONG_ELECTION_TIMEOUT_MS + 1,
            host: Host {
                end_process: Arc::new(move || ends.store(true, Ordering::SeqCst)),
                ..Host::default()
            },
            ..ReplicaOptions::default()
        };
        let me = Identity {
            node: NodeId(FOLLOWER),
            cluster: Arc::default(),
        };
        let replicas = Arc::new(Replicas::new(
            me.node,
            Peers::with_roster(roster(me), PeerOptions::default()),
            stores.log.clone(),
            stores.blocks.clone(),
            stores.checkpoints.clone(),
            options,
        ));
        let group = replicas.open(PARTITION).await.expect("the replica opens");
        Self {
            replicas,
            group,
            has_aborted,
            transfers: Arc::default(),
            stores,
        }
    }

    async fn stop(self) {
        self.replicas.shutdown().await;
    }

    async fn call(&self, method: u32, body: impl Into<Bytes>) -> Result<Bytes, RemoteError> {
        let call = self
            .replicas
            .call(NodeId(LEADER), method, PARTITION, body.into());
        tokio::time::timeout(TIMEOUT, call)
            .await
            .expect("a response before the timeout")
    }

    /// Sends an AppendEntries request as the leader of `term`.
    async fn append(
        &self,
        term: u64,
        prev: Option<LogId>,
        log: &[LogId],
        commit: LogId,
    ) -> AppendResult<TypeConfig> {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(term, LEADER),
            prev_log_id: prev,
            entries: log.iter().copied().map(entry).collect(),
            leader_commit: Some(commit),
        };
        let reply = self
            .call(method::HEARTBEAT, encode_append(request, FOLLOWER))
            .await;
        decode_append_reply(reply.expect("the replica is running")).expect("a reply")
    }

    async fn install(&self, term: u64, last: LogId) -> Result<(), RemoteError> {
        let transfer = self.transfers.fetch_add(1, Ordering::SeqCst);
        let pages = Pages::default()
            .apply(&Partition::new(PARTITION).take_all_rows())
            .expect("pages");
        let begin = proto::SnapshotBegin {
            transfer,
            vote: Some(codec::vote_to_proto(&Vote::new_committed(term, LEADER))),
            last: Some(codec::log_id_to_proto(&last)),
            membership: Some(stored_membership()),
            blocks: Vec::new(),
            to: FOLLOWER,
            pages: pages.ids().map(|id| id.to_vec().into()).collect(),
        };
        self.call(method::SNAPSHOT_BEGIN, begin.encode_to_vec())
            .await?;
        let chunk = proto::SnapshotChunk {
            transfer,
            pages: (0..)
                .map_while(|index| Some(pages.read(index)?.expect("a page").0))
                .collect(),
            ..Default::default()
        };
        self.call(method::SNAPSHOT_CHUNK, chunk.encode_to_vec())
            .await?;
        let end = proto::SnapshotEnd { transfer };
        self.call(method::SNAPSHOT_END, end.encode_to_vec()).await?;
        Ok(())
    }

    /// Waits until the log is purged through exactly `index`.
    async fn wait_purged(&self, index: u64) {
        let wait = self.group.raft().wait(Some(TIMEOUT));
        let purged = wait.purged(Some(id(1, index)), "a purge").await;
        purged.expect("a purge through that entry");
    }

    async fn wait_applied(&self, index: u64) {
        let applied = self.group.wait_applied(index, TIMEOUT).await;
        assert!(applied, "at {} and not {index}", self.group.applied_index());
        assert!(
            !self.has_aborted.load(Ordering::SeqCst),
            "the replica has stopped"
        );
    }
}

fn ids(term: u64, range: std::ops::RangeInclusive<u64>) -> Vec<LogId> {
    range.map(|index| id(term, index)).collect()
}

/// Writes the disk state of a follower that had entries 0 to 50 and crashed while installing a snapshot through entry
/// 100. `steps` is the number of completed steps: the checkpoint, the purge marker, the purge.
async fn write_interrupted_install(path: &Path, steps: u32) {
    let stores = Stores::open(path);
    let (tx, rx) = tokio::sync::oneshot::channel();
    let entries = ids(1, 0..=50).into_iter().map(|id| LogEntry {
        index: id.index + 1,
        bytes: codec::entry_bytes(&entry(id)),
    });
    let done = Box::new(move |result| tx.send(result).expect("the receiver is alive"));
    stores.log.append(PARTITION, entries.collect(), done);
    rx.await.expect("a result").expect("the write succeeds");
    let log = GroupLog::new(PARTITION, stores.log.clone());
    let vote = codec::vote_to_proto(&Vote::new_committed(1, LEADER)).encode_to_vec();
    log.put(StateKey::VOTE, vote.into()).await.expect("a vote");
    let last = codec::log_id_to_proto(&id(1, 100));
    if steps >= 1 {
        let opaque = proto::CheckpointMeta {
            last: Some(last),
            membership: Some(stored_membership()),
        };
        let meta = CheckpointMeta {
            applied_index: last.index + 1,
            opaque: opaque.encode_to_vec().into(),
        };
        let rows = Partition::new(PARTITION).take_all_rows();
        stores
            .checkpoints
            .save(PARTITION, meta, &rows, u64::MAX)
            .expect("a checkpoint");
    }
    if steps >= 2 {
        let mark = last.encode_to_vec();
        log.put(StateKey::PURGED, mark.into())
            .await
            .expect("a purge marker");
    }
    if steps >= 3 {
        stores.log.purge_through(PARTITION, last.index + 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_recovers_from_any_interrupted_snapshot_install() {
    for steps in 0..=3 {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("data");
        write_interrupted_install(&path, steps).await;
        let follower = Follower::start(&path).await;
        if steps == 0 {
            follower.install(1, id(1, 100)).await.expect("installed");
        }
        let response = follower
            .append(1, Some(id(1, 100)), &ids(1, 101..=103), id(1, 103))
            .await;
        assert_eq!(response, Ok(Some(id(1, 103))), "after {steps} steps");
        follower.wait_applied(103).await;
        follower.stop().await;
        let follower = Follower::start(&path).await;
        let response = follower
            .append(1, Some(id(1, 103)), &ids(1, 104..=104), id(1, 104))
            .await;
        assert_eq!(response, Ok(Some(id(1, 104))), "after {steps} steps, again");
        follower.wait_applied(104).await;
        follower.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_ending_within_the_log_does_not_discard_later_entries() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let follower = Follower::start(&dir.path().join("data")).await;
    let response = follower.append(1, None, &ids(1, 0..=40), id(1, 10)).await;
    assert_eq!(response, Ok(Some(id(1, 40))));
    follower.install(1, id(1, 30)).await.expect("installed");
    follower.wait_applied(30).await;
    let response = follower.append(1, Some(id(1, 40)), &[], id(1, 40)).await;
    assert_eq!(response, Ok(Some(id(1, 40))));
    follower.wait_applied(40).await;
    follower.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_replica_restarts_after_purging_its_whole_log() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("data");
    let follower = Follower::start(&path).await;
    for (prev, last) in [(None, 20), (Some(20), 40)] {
        let log = ids(1, prev.map_or(0, |prev| prev + 1)..=last);
        let prev = prev.map(|prev| id(1, prev));
        let response = follower.append(1, prev, &log, id(1, last)).await;
        assert_eq!(response, Ok(Some(id(1, last))));
        let wait = follower.group.raft().wait(Some(TIMEOUT));
        wait.applied_index(Some(last), "all")
            .await
            .expect("applied");
        // The second call has nothing new to write, so it must not create another checkpoint and advance the purge
        // point.
        for _ in 0..2 {
            follower.group.checkpoint().await.expect("a checkpoint");
        }
    }
    follower.wait_purged(20).await;
    follower.group.release_log().await.expect("released");
    follower.wait_purged(40).await;
    assert_eq!(follower.stores.log.bounds(PARTITION), None);
    follower.stop().await;
    let follower = Follower::start(&path).await;
    assert_eq!(follower.group.applied_index(), 40);
    let response = follower
        .append(1, Some(id(1, 40)), &ids(1, 41..=41), id(1, 41))
        .await;
    assert_eq!(response, Ok(Some(id(1, 41))));
    follower.wait_applied(41).await;
    follower.stop().await;
}

/// A fake leader that sends random valid requests without waiting for responses.
struct Leader {
    random: u64,
    term: u64,
    log: Vec<LogId>,
    committed: u64,
}

impl Leader {
    fn random_below(&mut self, bound: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % bound
    }

    fn last(&self) -> u64 {
        self.log.len() as u64 - 1
    }

    fn at(&self, index: u64) -> LogId {
        self.log[index as usize]
    }

    fn write(&mut self, count: u64) {
        for _ in 0..count {
            self.log.push(id(self.term, self.last() + 1));
        }
    }

    fn take_random_action(&mut self, follower: &Follower, tasks: &mut JoinSet<()>) {
        let (follower, term) = (follower.clone(), self.term);
        match self.random_below(20) {
            0 => {
                // Another leader is elected, which has all committed entries.
                let retained = self.committed + self.random_below(self.last() - self.committed + 1);
                self.log.truncate(retained as usize + 1);
                self.term += 1;
                self.write(1);
            }
            1..=3 => {
                let count = 1 + self.random_below(30);
                self.write(count);
            }
            4..=6 => {
                let to = self.committed + self.random_below(self.last() - self.committed + 1);
                // A leader commits entries of earlier terms only together with one of its own term.
                if self.at(to).leader_id.term == term {
                    self.committed = to;
                }
            }
            7..=9 => {
                let back = self.random_below(self.committed.min(40) + 1);
                let last = self.at(self.committed - back);
                // The install is rejected if another transfer supersedes it.
                tasks.spawn(async move { drop(follower.install(term, last).await) });
            }
            10 => {
                tasks.spawn(async move { drop(follower.group.checkpoint().await) });
            }
            11 => {
                tasks.spawn(async move { drop(follower.group.release_log().await) });
            }
            _ => {
                let from = self.last() - self.random_below(self.last().min(60) + 1);
                let to = from + self.random_below((self.last() - from).min(20) + 1);
                let (prev, commit) = (self.at(from), self.at(self.committed));
                let entries = self.log[from as usize + 1..=to as usize].to_vec();
                tasks.spawn(async move {
                    drop(follower.append(term, Some(prev), &entries, commit).await);
                });
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_converges_after_random_reordered_leader_requests() {
    const SEEDS: u64 = 12;
    const STEPS: u64 = 400;
    for seed in 1..=SEEDS {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let follower = Follower::start(&dir.path().join("data")).await;
        let mut leader = Leader {
            random: seed.wrapping_mul(0x9E37_79B9_7F4A_7C15),
            term: 1,
            log: ids(1, 0..=0),
            committed: 0,
        };
        let mut tasks = JoinSet::new();
        for _ in 0..STEPS {
            leader.take_random_action(&follower, &mut tasks);
            while tasks.len() > 8 {
                tasks.join_next().await.expect("a task").expect("no panic");
            }
        }
        while let Some(done) = tasks.join_next().await {
            done.expect("no panic");
        }
        leader.term += 1;
        leader.write(1);
        let last = leader.at(leader.last());
        let response = follower.append(leader.term, None, &leader.log, last).await;
        assert_eq!(response, Ok(Some(last)), "seed {seed}");
        follower.wait_applied(last.index).await;
        follower.stop().await;
    }
}
