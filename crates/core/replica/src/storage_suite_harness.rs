//! Test harness that runs openraft's storage test suite against this crate's log store and state machine, plus one case
//! that the suite omits.

use std::io;
use std::sync::Arc;

use futures::Stream;
use levada_engine::Partition;
use levada_storage::log::LogEntry;
use levada_storage::{BlockOptions, BlockStore, CheckpointStore, DataDir, LogOptions, LogStore};
use levada_types::PartitionId;
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader as _, StorageError};
use tempfile::TempDir;

use crate::codec::{Entry, LogId, RaftMembership};
use crate::config::TypeConfig;
use crate::group::Events;
use crate::host::Host;
use crate::log_store::GroupLog;
use crate::machine::{AppliedState, StateMachine};
use crate::snapshot::{PartitionSnapshot, RaftSnapshot, SnapshotMeta};

struct Builder;

/// The suite passes a snapshot straight from one machine to another. This adapter stands in for the transfer.
struct SuiteMachine(StateMachine);

impl RaftStateMachine<TypeConfig> for SuiteMachine {
    type SnapshotData = PartitionSnapshot;
    type SnapshotBuilder = StateMachine;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, RaftMembership)> {
        self.0.applied_state().await
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        self.0.apply(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> StateMachine {
        self.0.get_snapshot_builder().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        _: PartitionSnapshot,
    ) -> io::Result<()> {
        let received = PartitionSnapshot::Incoming(Box::new(Partition::new(PartitionId(3))));
        self.0.install_snapshot(meta, received).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        self.0.get_current_snapshot().await
    }
}

/// Owns the temporary directory for the duration of a test.
struct TempDirGuard {
    _dir: DataDir,
    _temp: TempDir,
}

impl StoreBuilder<TypeConfig, GroupLog, SuiteMachine, TempDirGuard> for Builder {
    async fn build(
        &self,
    ) -> Result<(TempDirGuard, GroupLog, SuiteMachine), StorageError<TypeConfig>> {
        let temp = tempfile::tempdir().expect("a temporary directory");
        let dir = DataDir::open(&temp.path().join("data")).expect("a new data directory");
        let log = LogStore::open(&dir.log_path(), LogOptions::default()).expect("a new log");
        let blocks = BlockStore::open(&dir.blocks_path(), BlockOptions::default())
            .expect("a new block store");
        let checkpoints = CheckpointStore::open(&dir.checkpoints_path(), Default::default())
            .expect("a new checkpoint store");
        let (partition, log) = (PartitionId(3), Arc::new(log));
        let applied = AppliedState::load(
            partition,
            Arc::new(Events::default()),
            Arc::new(blocks),
            Arc::new(checkpoints),
            log.clone(),
            Host::default(),
        )
        .expect("an empty state");
        let log = GroupLog::new(partition, log);
        Ok((
            TempDirGuard {
                _dir: dir,
                _temp: temp,
            },
            log,
            SuiteMachine(StateMachine::new(Arc::new(applied))),
        ))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openraft_storage_suite_passes() {
    Suite::test_all(Builder).await.expect("the suite passes");
}

/// A restart may have to apply more entries than one read of the log store returns.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_range_larger_than_one_store_read_is_returned_completely() {
    const ENTRIES: u64 = 10_000;
    let temp = tempfile::tempdir().expect("a temporary directory");
    let dir = DataDir::open(&temp.path().join("data")).expect("a new data directory");
    let partition = PartitionId(3);
    let open = || LogStore::open(&dir.log_path(), LogOptions::default()).expect("a log");
    let store = open();
    let (tx, rx) = tokio::sync::oneshot::channel();
    let entries = (0..ENTRIES)
        .map(|index| {
            let id = crate::proto::LogId {
                term: 1,
                node: 1,
                index,
            };
            let entry = Entry::new_blank(crate::codec::log_id_from_proto(&id));
            LogEntry {
                index: index + 1,
                bytes: crate::codec::entry_bytes(&entry),
            }
        })
        .collect();
    let done = Box::new(move |result| tx.send(result).expect("the receiver is alive"));
    store.append(partition, entries, done);
    rx.await.expect("a result").expect("the write succeeds");
    drop(store);
    let mut log = GroupLog::new(partition, Arc::new(open()));
    let read = log
        .try_get_log_entries(0..ENTRIES)
        .await
        .expect("the read succeeds");
    let indexes: Vec<u64> = read.iter().map(|entry| entry.log_id.index).collect();
    assert_eq!(indexes, (0..ENTRIES).collect::<Vec<_>>());
}
