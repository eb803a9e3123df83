//! Tombstones of replicas that were removed from this node.
//!
//! A member that loses its vote or its acknowledged entries could make a group lose committed data. Deleting a replica
//! therefore leaves a *tombstone* with its vote and the ID of its last entry. If the node later gets a replica of the
//! same partition, the new replica inherits the vote, and grants no votes until its log reaches that entry. From then
//! on it is as if the replica had never been removed. The tombstone is stored in the log under an ID that no partition
//! has, so that it is durable before anything is deleted.

use std::io;
use std::sync::Arc;

use levada_storage::blocks::BlockStore;
use levada_storage::checkpoint::CheckpointStore;
use levada_storage::log::{LogStore, StateKey};
use levada_types::PartitionId;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver as _;
use prost::Message as _;
use tokio::sync::oneshot;

use crate::codec::{self, LogId};
use crate::config::TypeConfig;
use crate::log_store::GroupLog;
use crate::machine::StateMachine;
use crate::proto;

/// Set in the ID of a tombstone, and never in the ID of a partition.
const TOMBSTONE_BIT: u32 = 1 << 31;
/// The key of a tombstone's last entry. It reuses the purge marker's key, because this entry is no longer in the log
/// either.
const LAST_LOG_ID_KEY: StateKey = StateKey::PURGED;

/// Whether this ID in the log belongs to the tombstone of a removed replica.
pub fn is_tombstone(partition: PartitionId) -> bool {
    partition.0 & TOMBSTONE_BIT != 0
}

fn tombstone_log(partition: PartitionId, log: &Arc<LogStore>) -> GroupLog {
    GroupLog::new(PartitionId(partition.0 | TOMBSTONE_BIT), log.clone())
}

/// Whether the log holds a replica of the partition that has a vote or entries.
pub(crate) fn has_replica(partition: PartitionId, log: &LogStore) -> bool {
    log.state(partition, StateKey::VOTE).is_some() || log.bounds(partition).is_some()
}

/// Whether a replica of the partition was ever removed from this node.
pub(crate) fn has_tombstone(partition: PartitionId, log: &LogStore) -> bool {
    log.state(PartitionId(partition.0 | TOMBSTONE_BIT), StateKey::VOTE)
        .is_some()
}

/// Restores the vote from the tombstone, if there is one. Must be called before a replica is opened. Returns the entry
/// that the log must reach before the replica may vote.
pub(crate) async fn restore_vote(
    partition: PartitionId,
    log: &Arc<LogStore>,
    checkpoints: &CheckpointStore,
) -> io::Result<Option<LogId>> {
    let tombstone = tombstone_log(partition, log);
    let last: Option<proto::LogId> = tombstone.read_state(LAST_LOG_ID_KEY, "mark")?;
    let vote: Option<proto::Vote> = tombstone.read_state(StateKey::VOTE, "mark")?;
    let Some(vote) = vote else {
        return Ok(None);
    };
    if !has_replica(partition, log) {
        // The process may have crashed before the removed replica's checkpoints were deleted.
        checkpoints.remove(partition)?;
        let vote = vote.encode_to_vec().into();
        GroupLog::new(partition, log.clone())
            .put(StateKey::VOTE, vote)
            .await?;
    }
    Ok(last.as_ref().map(codec::log_id_from_proto))
}

/// Whether the log reaches this entry.
pub(crate) fn log_reaches(
    partition: PartitionId,
    required_log_id: LogId,
    log: &Arc<LogStore>,
) -> io::Result<bool> {
    Ok(GroupLog::new(partition, log.clone()).last()? >= Some(required_log_id))
}

/// Waits until the log reaches this entry. Returns false if the replica stops first.
pub(crate) async fn wait_until_log_reaches(
    partition: PartitionId,
    required_log_id: LogId,
    raft: &Raft<TypeConfig, StateMachine>,
    log: Arc<LogStore>,
) -> bool {
    let mut metrics = raft.data_metrics();
    loop {
        match log_reaches(partition, required_log_id, &log) {
            Ok(true) => return true,
            Ok(false) => {}
            Err(error) => {
                tracing::error!(%partition, %error, "failed to read the Raft log");
                return false;
            }
        }
        if metrics.changed().await.is_err() {
            return false;
        }
    }
}

/// Deletes the data of a replica that has been shut down, and leaves a tombstone. `before` is the entry that the
/// replica still had to reach before it could vote, if any.
pub(crate) async fn remove_replica(
    partition: PartitionId,
    before: Option<LogId>,
    log: &Arc<LogStore>,
    blocks: &BlockStore,
    checkpoints: &CheckpointStore,
) -> io::Result<()> {
    if let Some(vote) = log.state(partition, StateKey::VOTE) {
        let last = GroupLog::new(partition, log.clone()).last()?.max(before);
        let tombstone = tombstone_log(partition, log);
        if let Some(last) = last {
            let last = codec::log_id_to_proto(&last).encode_to_vec();
            tombstone.put(LAST_LOG_ID_KEY, last.into()).await?;
        }
        tombstone.put(StateKey::VOTE, vote).await?;
    }
    let (tx, rx) = oneshot::channel();
    let done = move |result| {
        // Cannot fail: the receiver waits below.
        let _ = tx.send(result);
    };
    log.remove_partition(partition, Box::new(done));
    rx.await
        .unwrap_or_else(|_| Err(io::Error::other("the Raft log writer has stopped")))?;
    checkpoints.remove(partition)?;
    blocks.retain(partition, &std::collections::BTreeSet::new());
    Ok(())
}

#[cfg(test)]
mod tests {
    use levada_storage::{BlockOptions, LogOptions};

    use super::*;

    const PARTITION: PartitionId = PartitionId(7);

    fn id(term: u64, index: u64) -> LogId {
        let id = proto::LogId {
            term,
            node: 1,
            index,
        };
        codec::log_id_from_proto(&id)
    }

    #[tokio::test]
    async fn re_added_replica_restores_vote_and_required_log_id() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("blocks")).unwrap();
        let open = |log: &str| LogStore::open(&dir.path().join(log), LogOptions::default());
        let log = Arc::new(open("log").unwrap());
        let blocks = BlockStore::open(&dir.path().join("blocks"), BlockOptions::default()).unwrap();
        let checkpoints =
            CheckpointStore::open(&dir.path().join("checkpoints"), Default::default()).unwrap();
        assert_eq!(
            restore_vote(PARTITION, &log, &checkpoints).await.unwrap(),
            None
        );
        assert!(!has_replica(PARTITION, &log));
        let vote = proto::Vote {
            term: 3,
            node: 2,
            committed: true,
        };
        let group = GroupLog::new(PARTITION, log.clone());
        let bytes: bytes::Bytes = vote.encode_to_vec().into();
        group.put(StateKey::VOTE, bytes.clone()).await.unwrap();
        let purged = codec::log_id_to_proto(&id(2, 40)).encode_to_vec();
        group.put(StateKey::PURGED, purged.into()).await.unwrap();
        assert!(has_replica(PARTITION, &log));

        remove_replica(PARTITION, Some(id(1, 90)), &log, &blocks, &checkpoints)
            .await
            .unwrap();
        assert!(!has_replica(PARTITION, &log));
        drop(group);
        drop(log);
        let log = Arc::new(open("log").unwrap());
        assert!(
            !has_replica(PARTITION, &log),
            "still removed after a restart"
        );
        assert!(
            log.partitions()
                .iter()
                .all(|p| is_tombstone(*p) || *p != PARTITION)
        );
        let required_log_id = restore_vote(PARTITION, &log, &checkpoints).await.unwrap();
        assert_eq!(required_log_id, Some(id(2, 40)), "the later of the two");
        assert_eq!(log.state(PARTITION, StateKey::VOTE), Some(bytes));
        // The replica is removed again before it has caught up.
        remove_replica(PARTITION, required_log_id, &log, &blocks, &checkpoints)
            .await
            .unwrap();
        let required_log_id = restore_vote(PARTITION, &log, &checkpoints).await.unwrap();
        assert_eq!(required_log_id, Some(id(2, 40)));
    }
}
