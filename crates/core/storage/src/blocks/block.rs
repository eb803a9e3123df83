//! The ID and the records of a block.

use std::sync::Arc;

use bytes::Bytes;
use levada_types::PartitionId;

/// Identifies a block by its record log (the records of a queue or shard, not the Raft log) and the position of its
/// first record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockId {
    /// The partition that holds the record log.
    pub partition: PartitionId,
    /// The number of the record log within the partition.
    pub log: u64,
    /// The position of the first record.
    pub first: u64,
}

/// A block's records, sorted by position. Shared and immutable.
pub type BlockRecords = Arc<[(u64, Bytes)]>;
