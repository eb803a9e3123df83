//! Reads stored messages: from memory, from this node's disk, or from a peer if the block on disk is damaged. Blocks
//! have the same live records on every replica, so a damaged one is replaced by the peer's.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::Record;
use levada_engine::{BlockRef, Location, Partition};
use levada_replica::{Blocking, BlockingTask, Group, block_id};
use levada_rpc::{CallError, Class, PeerState};
use levada_storage::blocks::{BlockError, BlockId, BlockRecords, BlockStore};
use levada_types::{NodeId, ResourceId, boxed};
use prost::Message as _;

use crate::compression::Decompressor;
use crate::failed_reads::FailedReads;
use crate::members::Members;
use crate::tier::Tier;
use crate::{method, proto};

/// Timeout of fetching a block from a peer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the messages of this node's replicas.
pub struct Records {
    /// This node.
    pub node: NodeId,
    /// The messages that are no longer in memory.
    pub blocks: Arc<BlockStore>,
    /// The peers from which unreadable blocks are fetched.
    pub members: Arc<Members>,
    /// Runs the blocking disk reads.
    pub blocking: Blocking,
    /// The records of shards that have moved to an object store.
    pub tier: Arc<Tier>,
    /// The blocks that no replica could read.
    pub failed_reads: FailedReads,
    /// Set before a block is first replaced by a peer's, which may have been compacted for a later state.
    pub has_repaired_block: AtomicBool,
}

/// A block that is being read.
pub struct BlockRead {
    /// The block's ID.
    pub id: BlockId,
    read: BlockingTask<Result<BlockRecords, BlockError>>,
}

/// Why no peer returned a block.
pub struct FetchFailure {
    /// Whether every peer has responded.
    pub has_all_responses: bool,
    /// Why a peer may still have a good copy; `None` if all have reported damage.
    pub retry_reason: Option<String>,
}

/// Whether a replica refers to a block.
pub(crate) fn refers_to(state: &Partition, id: BlockId) -> bool {
    let (queue, first) = (ResourceId(id.log), id.first);
    state.locate(queue, first) == Some(Location::Block(BlockRef { queue, first }))
}

impl Records {
    /// Reads one message's record; `None` if it was deleted or tiered, or no replica can read it now. A shard's
    /// record may still need a [`Decompressor`].
    #[boxed]
    pub async fn record(&self, group: &Group, queue: ResourceId, position: u64) -> Option<Record> {
        let location = group.read(|partition| partition.locate(queue, position))?;
        self.record_at(group, location, position).await
    }

    /// Like [`Self::record`], for sequential readers: reading the first record of a block prefetches the next block.
    #[boxed]
    pub async fn next_record(
        &self,
        group: &Group,
        queue: ResourceId,
        position: u64,
    ) -> Option<Record> {
        let location = group.read(|partition| partition.locate(queue, position))?;
        if let Location::Block(block) = location
            && position == block.first
            && let Some(next_block) = group.read(|partition| partition.block_after(block))
        {
            self.start_read(block_id(group.id(), next_block));
        }
        self.record_at(group, location, position).await
    }

    /// Restores the data of a shard's record if it is compressed; `None` if its batch cannot be read locally now.
    pub(crate) async fn decompress(
        &self,
        group: &Group,
        log: ResourceId,
        record: Record,
        decompressor: &mut Decompressor,
    ) -> Option<Record> {
        let mut loaded = Ok(());
        if let Some(position) = decompressor.position_to_load(log, &record) {
            let last = self.record(group, log, position).await?;
            loaded = decompressor.load(log, &last);
        }
        let restored = loaded.and_then(|()| decompressor.restore(log, record));
        let log_error = |error: &_| tracing::error!(partition = %group.id(), ?log, %error, "failed to decompress a stream record");
        restored.inspect_err(log_error).ok()
    }

    async fn record_at(&self, group: &Group, location: Location, position: u64) -> Option<Record> {
        let block = match location {
            Location::Tail(record) => return Some(record),
            Location::Block(block) => block,
        };
        let id = block_id(group.id(), block);
        let bytes = match self.blocks.resident_record(id, position) {
            Some(bytes) => bytes,
            None => self.read_or_fetch(group, id, position).await?,
        };
        Record::decode(bytes).ok()
    }

    async fn read_or_fetch(&self, group: &Group, id: BlockId, position: u64) -> Option<Bytes> {
        let store = self.blocks.clone();
        let read = self.blocking.run(move || store.read(id, position)).await;
        match read.ok()? {
            Ok(bytes) => Some(bytes),
            Err(error @ BlockError::NoRecord { .. }) => {
                tracing::error!(%error, "a queued message is missing from its data block");
                None
            }
            Err(error) => {
                let records = self.restore_block(group, id, &error).await?;
                let found = records.into_iter().find(|(at, _)| *at == position);
                found.map(|(_, record)| record)
            }
        }
    }

    /// Starts reading a block in the background.
    pub fn start_read(&self, id: BlockId) -> BlockRead {
        let read = match self.blocks.resident_block(id) {
            Some(records) => BlockingTask::Done(Ok(records)),
            None => {
                let store = self.blocks.clone();
                self.blocking.start(move || store.read_block(id))
            }
        };
        BlockRead { id, read }
    }

    /// The records of a block, starting at `position`; `None` if no replica can read the block now.
    #[boxed]
    pub async fn read_block_from(
        &self,
        group: &Group,
        block: BlockRead,
        position: u64,
    ) -> Option<Vec<Bytes>> {
        let records = match block.read.result().await.ok()? {
            Ok(records) => records,
            Err(error) => self.restore_block(group, block.id, &error).await?.into(),
        };
        let start = records.partition_point(|(at, _)| *at < position);
        let records = records[start..].iter();
        Some(records.map(|(_, record)| record.clone()).collect())
    }

    /// Repairs unreadable blocks from peers. A block that has become readable meanwhile is left unchanged.
    pub(crate) async fn restore_blocks(&self, group: &Group, blocks: BTreeSet<BlockId>) {
        for id in blocks {
            self.read_block_from(group, self.start_read(id), 0).await;
        }
    }

    /// Replaces an unreadable block with that of the first peer that can read it.
    async fn restore_block(
        &self,
        group: &Group,
        id: BlockId,
        error: &BlockError,
    ) -> Option<Vec<(u64, Bytes)>> {
        let Ok(records) = self.fetch_from_peers(group, id).await else {
            tracing::error!(%error, "failed to read a stored message from the local disk or from any peer");
            if !error.is_out_of_descriptors() {
                self.failed_reads.add(id);
            }
            return None;
        };
        if error.is_out_of_descriptors() {
            tracing::warn!(%error, "read a data block from a peer's replica");
        } else {
            self.replace_block(group, id, records.clone());
            tracing::warn!(%error, "repaired a data block from a peer's replica");
        }
        Some(records)
    }

    /// Stores a good copy of a block. Holds the replica's lock, so that a block that was removed meanwhile is skipped.
    pub(crate) fn replace_block(&self, group: &Group, id: BlockId, records: Vec<(u64, Bytes)>) {
        group.read(|state| {
            if refers_to(state, id) {
                self.has_repaired_block.store(true, Ordering::SeqCst);
                self.blocks.put(id, records);
            }
        });
    }

    /// Fetches a block from the first other replica that can read it. Tries the nodes that are up first.
    #[boxed]
    pub async fn fetch_from_peers(
        &self,
        group: &Group,
        id: BlockId,
    ) -> Result<Vec<(u64, Bytes)>, FetchFailure> {
        let status = group.status();
        let replicas = status.voters.iter().chain(&status.learners).copied();
        let mut nodes = Vec::from_iter(replicas.filter(|node| *node != self.node));
        nodes.sort_by_cached_key(|node| self.members.state(*node) != Some(PeerState::Up));
        let mut failure = FetchFailure {
            has_all_responses: true,
            retry_reason: None,
        };
        for node in nodes {
            match self.fetch(node, id).await {
                Ok(records) => return Ok(records),
                Err(CallError::Remote(error)) if error.code == method::UNREADABLE => {}
                Err(error) => {
                    failure.has_all_responses &= matches!(error, CallError::Remote(_));
                    failure.retry_reason =
                        Some(format!("failed to fetch a copy from node {node}: {error}"));
                }
            }
        }
        Err(failure)
    }

    pub(crate) async fn fetch(
        &self,
        node: NodeId,
        id: BlockId,
    ) -> Result<Vec<(u64, Bytes)>, CallError> {
        let peer = self.members.peer(node);
        let peer = peer.ok_or(CallError::Unreachable { sent: false })?;
        let request = proto::FetchBlockRequest {
            queue: id.log,
            first: id.first,
        };
        let body = request.encode_to_vec().into();
        let reply = peer
            .call(
                Class::Bulk,
                method::FETCH_BLOCK,
                id.partition.0,
                body,
                FETCH_TIMEOUT,
            )
            .await;
        let reply = proto::FetchBlockReply::decode(reply?).map_err(method::malformed)?;
        Ok(reply
            .records
            .into_iter()
            .map(|r| (r.position, r.record))
            .collect())
    }
}
