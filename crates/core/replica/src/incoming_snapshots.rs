//! Assembles incoming snapshots chunk by chunk, and passes each complete snapshot to Raft.
//!
//! Blocks go into the block store as they arrive, so a transfer that is retried after a failure resends only the rows.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use levada_storage::blocks::BlockStore;
use levada_types::{NodeId, PartitionId};
use openraft::Snapshot;
use prost::Message as _;

use crate::codec::{self, Vote};
use crate::config::TypeConfig;
use crate::network::{block_id_from_proto, block_name};
use crate::proto;
use crate::snapshot::PartitionSnapshot;

type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
type RaftSnapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, PartitionSnapshot>;

/// The snapshot transfers in progress, at most one per sender and partition.
pub(crate) struct IncomingSnapshots {
    blocks: Arc<BlockStore>,
    transfers: Mutex<BTreeMap<(NodeId, PartitionId), Transfer>>,
}

struct Transfer {
    number: u64,
    vote: Vote,
    meta: SnapshotMeta,
    snapshot: PartitionSnapshot,
}

impl IncomingSnapshots {
    pub(crate) fn new(blocks: Arc<BlockStore>) -> Self {
        Self {
            blocks,
            transfers: Mutex::default(),
        }
    }

    pub(crate) fn begin(
        &self,
        from: NodeId,
        partition: PartitionId,
        begin: proto::SnapshotBegin,
    ) -> io::Result<Bytes> {
        let blocks: Vec<_> = begin
            .blocks
            .iter()
            .map(|name| block_id_from_proto(partition, name))
            .collect();
        let missing = blocks
            .iter()
            .filter(|id| !self.blocks.contains(**id))
            .map(block_name)
            .collect();
        let transfer = Transfer {
            number: begin.transfer,
            vote: codec::required_vote(begin.vote)?,
            meta: SnapshotMeta {
                last_log_id: begin.last.as_ref().map(codec::log_id_from_proto),
                last_membership: codec::stored_membership_from_proto(begin.membership)?,
            },
            snapshot: PartitionSnapshot {
                rows: Vec::new(),
                blocks,
                _pin: None,
            },
        };
        self.lock().insert((from, partition), transfer);
        Ok(proto::SnapshotBeginReply { missing }.encode_to_vec().into())
    }

    pub(crate) fn add_chunk(
        &self,
        from: NodeId,
        partition: PartitionId,
        chunk: proto::SnapshotChunk,
    ) -> io::Result<Bytes> {
        for block in chunk.blocks {
            let name = block
                .name
                .ok_or_else(|| codec::malformed("snapshot part: a block has no ID"))?;
            let records = block
                .records
                .into_iter()
                .map(|r| (r.position, r.record))
                .collect();
            self.blocks
                .put(block_id_from_proto(partition, &name), records);
        }
        let mut transfers = self.lock();
        let transfer = current_transfer(transfers.get_mut(&(from, partition)), chunk.transfer)?;
        transfer
            .snapshot
            .rows
            .extend(chunk.rows.into_iter().map(|row| (row.key, row.value)));
        Ok(Bytes::new())
    }

    pub(crate) fn end(
        &self,
        from: NodeId,
        partition: PartitionId,
        end: proto::SnapshotEnd,
    ) -> io::Result<(Vote, RaftSnapshot)> {
        let mut transfers = self.lock();
        current_transfer(transfers.get_mut(&(from, partition)), end.transfer)?;
        let transfer = transfers
            .remove(&(from, partition))
            .ok_or_else(unknown_transfer)?;
        drop(transfers);
        if let Some(missing) = transfer
            .snapshot
            .blocks
            .iter()
            .find(|id| !self.blocks.contains(**id))
        {
            return Err(codec::malformed(&format!(
                "snapshot: block {missing:?} was not received"
            )));
        }
        Ok((
            transfer.vote,
            Snapshot {
                meta: transfer.meta,
                snapshot: transfer.snapshot,
            },
        ))
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<(NodeId, PartitionId), Transfer>> {
        self.transfers.lock().unwrap_or_else(|e| e.into_inner())
    }
}

fn unknown_transfer() -> io::Error {
    codec::malformed("snapshot part: the transfer was never started, or was superseded by another")
}

fn current_transfer(transfer: Option<&mut Transfer>, number: u64) -> io::Result<&mut Transfer> {
    transfer
        .filter(|t| t.number == number)
        .ok_or_else(unknown_transfer)
}
