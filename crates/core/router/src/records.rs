//! Reads stored messages: from memory, from this node's disk, or through [`BlockRepair`] if the block on disk is damaged.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_engine::Location;
use levada_engine::proto::Record;
use levada_replica::{Blocking, BlockingTask, Group, block_id};
use levada_storage::blocks::{BlockError, BlockId, BlockRecords, BlockStore};
use levada_types::{NodeId, ResourceId, boxed};
use prost::Message as _;

use crate::compression::Decompressor;
use crate::members::Members;
use crate::tier::Tier;

/// Handles the blocks that a read cannot load from the local disk.
pub trait BlockRepair: Send + Sync {
    /// Returns the records of the block from another replica, if one has them, and replaces the local block.
    fn restore_block<'a>(
        &'a self,
        records: &'a Records,
        group: &'a Group,
        id: BlockId,
        error: &'a BlockError,
    ) -> BoxFuture<'a, Option<Vec<(u64, Bytes)>>>;
}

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
    /// Replaces unreadable blocks.
    pub repair: Arc<dyn BlockRepair>,
    /// Set before a block is first replaced by a peer's, which may have been compacted for a later state.
    pub has_repaired_block: AtomicBool,
}

/// A block that is being read.
pub struct BlockRead {
    /// The block's ID.
    pub id: BlockId,
    read: BlockingTask<Result<BlockRecords, BlockError>>,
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
                let records = self.repair.restore_block(self, group, id, &error).await?;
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
            Err(error) => self
                .repair
                .restore_block(self, group, block.id, &error)
                .await?
                .into(),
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
}
