//! Assembles incoming snapshots chunk by chunk.
//!
//! The leader sends only the pages that this replica's checkpoint lacks, and the blocks that its block store lacks. Blocks
//! are stored as they arrive, so a transfer that is retried after a failure resends only the pages.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use levada_storage::blocks::{BlockId, BlockStore};
use levada_storage::checkpoint::{CheckpointStore, Page, PageId};
use levada_types::rows::Row;
use levada_types::{NodeId, PartitionId};
use prost::Message as _;

use crate::codec::{self, Vote};
use crate::network::{block_id_from_proto, block_name};
use crate::proto;
use crate::snapshot::SnapshotMeta;

/// The snapshot transfers in progress, at most one per sender and partition. Its methods block the thread.
pub(crate) struct IncomingSnapshots {
    blocks: Arc<BlockStore>,
    checkpoints: Arc<CheckpointStore>,
    transfers: Mutex<BTreeMap<(NodeId, PartitionId), Transfer>>,
}

/// A complete snapshot, whose blocks are in the block store.
pub(crate) struct ReceivedSnapshot {
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
    pub(crate) rows: Vec<Row>,
}

struct Transfer {
    number: u64,
    /// Its rows are empty, unless the leader runs version 0.4.0.
    snapshot: ReceivedSnapshot,
    page_ids: Vec<PageId>,
    pages: BTreeMap<PageId, Page>,
    blocks: Vec<BlockId>,
}

impl IncomingSnapshots {
    pub(crate) fn new(blocks: Arc<BlockStore>, checkpoints: Arc<CheckpointStore>) -> Self {
        Self {
            blocks,
            checkpoints,
            transfers: Mutex::default(),
        }
    }

    pub(crate) fn begin(
        &self,
        from: NodeId,
        partition: PartitionId,
        begin: proto::SnapshotBegin,
    ) -> io::Result<Bytes> {
        // Free the pages of abandoned transfers. An earlier leader's transfer would be rejected anyway.
        let vote = codec::required_vote(begin.vote)?;
        self.lock().retain(|(_, of), transfer| {
            *of != partition || transfer.snapshot.vote.leader_id > vote.leader_id
        });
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
        let page_ids = begin.pages.iter().map(|id| PageId::try_from(&id[..]));
        let page_ids: Vec<_> = page_ids
            .collect::<Result<_, _>>()
            .map_err(|_| codec::malformed("page ID"))?;
        let (mut pages, mut indexes) = (BTreeMap::new(), Vec::new());
        for (index, id) in (0..).zip(&page_ids) {
            match self.checkpoints.find_page(partition, id) {
                Some(page) => drop(pages.insert(*id, page)),
                None => indexes.push(index),
            }
        }
        tracing::info!(%partition, pages = page_ids.len(), missing_pages = indexes.len(), "receiving a snapshot");
        let meta = SnapshotMeta {
            last_log_id: begin.last.as_ref().map(codec::log_id_from_proto),
            last_membership: codec::stored_membership_from_proto(begin.membership)?,
        };
        let snapshot = ReceivedSnapshot {
            vote,
            meta,
            rows: Vec::new(),
        };
        self.lock().insert(
            (from, partition),
            Transfer {
                number: begin.transfer,
                snapshot,
                page_ids,
                pages,
                blocks,
            },
        );
        let missing_pages = Some(proto::MissingPages { indexes });
        Ok(proto::SnapshotBeginReply {
            missing,
            missing_pages,
        }
        .encode_to_vec()
        .into())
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
        let pages: Vec<_> = chunk
            .pages
            .into_iter()
            .map(Page)
            .map(|page| (page.id(), page))
            .collect();
        let mut transfers = self.lock();
        let transfer = current_transfer(transfers.get_mut(&(from, partition)), chunk.transfer)?;
        transfer.pages.extend(pages);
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
    ) -> io::Result<ReceivedSnapshot> {
        let mut transfers = self.lock();
        current_transfer(transfers.get_mut(&(from, partition)), end.transfer)?;
        let mut transfer = transfers
            .remove(&(from, partition))
            .ok_or_else(unknown_transfer)?;
        drop(transfers);
        if let Some(missing) = transfer
            .blocks
            .iter()
            .find(|id| !self.blocks.contains(**id))
        {
            return Err(codec::malformed(&format!(
                "snapshot: block {missing:?} was not received"
            )));
        }
        for id in &transfer.page_ids {
            let rows = transfer.pages.get(id).and_then(Page::rows);
            transfer.snapshot.rows.extend(
                rows.ok_or_else(|| codec::malformed("snapshot: a page was not received intact"))?,
            );
        }
        Ok(transfer.snapshot)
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
