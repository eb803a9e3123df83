//! The side effects of applied commands, which the leader acts on. Followers act only on the block changes.
//!
//! The engine produces them, and the replica consumes them.

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId};

use crate::trace::Arrival;

/// Identifies a sealed block: the range of a queue's log that starts at `first`. Unique within a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockRef {
    /// The queue whose log contains the block.
    pub queue: ResourceId,
    /// The block's first position.
    pub first: u64,
}

/// A block that was just sealed and is no longer in the engine's memory.
#[derive(Clone, Debug)]
pub struct SealedBlock {
    /// The block's identity.
    pub block: BlockRef,
    /// The position and encoded `proto::Record` of each message that was live, in order.
    pub records: Vec<(u64, Bytes)>,
}

/// What the replica should do because of the commands that were applied.
#[derive(Debug, Default)]
pub struct Effects {
    /// The number of messages that became claimable, by queue. A queue may appear more than once; its counts add up.
    pub wake: Vec<(ResourceId, u32)>,
    /// The number of messages that reached the end of their retention period, by queue.
    pub expired: Vec<(ResourceId, u64)>,
    /// Traced messages that entered a queue through an outbox.
    pub arrivals: Vec<Arrival>,
    /// Newly sealed blocks. Every replica stores them until they are dropped. A block can also appear in `dropped`, if
    /// it was sealed and then dropped.
    pub sealed: Vec<SealedBlock>,
    /// The shard, position and payload of each new stream record. The payload is also the suffix of the record's
    /// encoded `proto::Record`.
    pub payloads: Vec<(ResourceId, u64, Bytes)>,
    /// Blocks that no longer contain a live record.
    pub dropped: Vec<BlockRef>,
    /// Blocks whose records have moved to an object in tiered storage. A replica retains them until its next
    /// checkpoint.
    pub tiered: Vec<BlockRef>,
    /// Destination partitions that have new outbox items, without duplicates.
    pub outbox: Vec<PartitionId>,
    /// Queues whose catalog row was changed or deleted, each once.
    pub catalog_queues: Vec<ResourceId>,
    /// Partitions whose catalog row changed, each once.
    pub catalog_partitions: Vec<PartitionId>,
    /// The kind and name of each catalog value that was written or deleted.
    pub catalog_values: Vec<(String, String)>,
    /// Whether a member or a move task changed in the catalog.
    pub catalog_other: bool,
}

impl Effects {
    /// Records that `count` messages of `queue` became claimable.
    pub(crate) fn add_wake(&mut self, queue: ResourceId, count: u32) {
        match self.wake.last_mut() {
            _ if count == 0 => {}
            Some((q, n)) if *q == queue => *n = n.saturating_add(count),
            _ => self.wake.push((queue, count)),
        }
    }

    /// Records that `count` messages of `queue` expired.
    pub(crate) fn add_expired(&mut self, queue: ResourceId, count: u64) {
        if count > 0 {
            self.expired.push((queue, count));
        }
    }

    /// Records that a partition's row in the catalog changed.
    pub(crate) fn add_changed_partition(&mut self, partition: PartitionId) {
        if !self.catalog_partitions.contains(&partition) {
            self.catalog_partitions.push(partition);
        }
    }

    /// Records that the outbox has a new item for partition `to`.
    pub(crate) fn add_outbox_destination(&mut self, to: PartitionId) {
        if !self.outbox.contains(&to) {
            self.outbox.push(to);
        }
    }
}
