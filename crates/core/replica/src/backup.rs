//! A partition's state for backups: captured from a running group, and written into a fresh data directory.

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, OnceLock};

use levada_engine::proto::TieredObject;
use levada_storage::checkpoint::{CheckpointMeta, CheckpointStore};
use levada_storage::log::{LogStore, StateKey};
use levada_types::rows::Changes;
use levada_types::{NodeId, PartitionId};
use prost::Message as _;

use crate::proto;
use crate::snapshot::CapturedState;

/// The term of a restored partition's last entry and vote. The first election starts a higher term.
const RESTORED_TERM: u64 = 1;

/// The state of a partition at a cut point.
pub struct FrozenState {
    /// Index of the last entry that the state includes.
    pub applied_index: u64,
    /// The pages and blocks.
    pub state: CapturedState,
    /// The objects in tiered storage that the rows refer to. Unlike the blocks, they are not protected from deletion.
    pub objects: Vec<TieredObject>,
}

/// A log index at which a replica preserves its state for a backup, for as long as this value exists.
///
/// The state is captured on demand, or else just before the next entry is applied, so an idle partition costs nothing.
pub struct CutPoint {
    /// Index of the last log entry that the preserved state includes.
    pub index: u64,
    pub(crate) frozen: OnceLock<Arc<FrozenState>>,
}

/// Writes a partition's state as a group whose only member is `node`, at `address`. The blocks that the rows refer to
/// must already be on disk. Blocks the thread.
pub fn write_restored_partition(
    (node, address): (NodeId, &str),
    partition: PartitionId,
    applied_index: u64,
    rows: &Changes,
    log: &LogStore,
    checkpoints: &CheckpointStore,
) -> io::Result<()> {
    let last = proto::LogId {
        term: RESTORED_TERM,
        node: node.0,
        index: applied_index,
    };
    let membership = proto::StoredMembership {
        log_id: Some(last),
        membership: Some(proto::Membership {
            configs: vec![proto::Voters {
                nodes: vec![node.0],
            }],
            addresses: BTreeMap::from([(node.0, address.to_owned())]),
        }),
    };
    let meta = proto::CheckpointMeta {
        last: Some(last),
        membership: Some(membership),
    };
    let meta = CheckpointMeta {
        // Log store indexes start at 1, Raft indexes at 0.
        applied_index: applied_index + 1,
        opaque: meta.encode_to_vec().into(),
    };
    checkpoints.save(partition, meta, rows, u64::MAX)?;
    let vote = proto::Vote {
        term: RESTORED_TERM,
        node: node.0,
        committed: true,
    };
    put_log_state(log, partition, StateKey::VOTE, vote.encode_to_vec())?;
    put_log_state(log, partition, StateKey::PURGED, last.encode_to_vec())?;
    log.purge_through(partition, applied_index + 1);
    Ok(())
}

fn put_log_state(
    log: &LogStore,
    partition: PartitionId,
    key: StateKey,
    value: Vec<u8>,
) -> io::Result<()> {
    let (tx, rx) = sync_channel(1);
    let done = move |result| {
        // Cannot fail: the receiver waits below.
        let _ = tx.send(result);
    };
    log.put_state(partition, key, value.into(), Box::new(done));
    rx.recv()
        .unwrap_or_else(|_| Err(io::Error::other("the Raft log writer has stopped")))
}
