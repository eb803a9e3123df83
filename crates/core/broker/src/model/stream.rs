//! A stream and its shards, parsed from the catalog row.

use levada_engine::proto::{ShardRow, StreamRow};
use levada_types::{AccountId, Region, ResourceId, Timestamp};

/// An immutable snapshot of a stream's definition.
#[derive(Clone, Debug)]
pub struct Stream {
    /// The catalog row.
    pub row: StreamRow,
    /// The owning account.
    pub account: AccountId,
    /// The region.
    pub region: Region,
    /// The first hash key of each open shard and the shard's index in `row.shards`, sorted by hash key.
    open: Vec<(u128, usize)>,
}

impl Stream {
    /// Parses a catalog row. Returns `None` for an invalid account or region, which writers never store.
    pub fn from_row(row: StreamRow) -> Option<Self> {
        let mut open: Vec<(u128, usize)> = row
            .shards
            .iter()
            .enumerate()
            .filter(|(_, shard)| is_open(shard))
            .map(|(index, shard)| (decode_hash_key(&shard.first_hash), index))
            .collect();
        open.sort_unstable();
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            open,
            row,
        })
    }

    /// The creation time.
    pub fn created_at(&self) -> Timestamp {
        Timestamp::from_millis(self.row.created_at)
    }

    /// The open shard whose range contains a hash key.
    pub fn shard_for(&self, hash: u128) -> Option<&ShardRow> {
        let after = self.open.partition_point(|(first, _)| *first <= hash);
        let (_, index) = self.open.get(after.checked_sub(1)?)?;
        self.row.shards.get(*index)
    }

    /// The shard with this number, unless it is pending: created by a split or merge that has not finished.
    pub fn shard(&self, number: u32) -> Option<&ShardRow> {
        self.shards().find(|shard| shard.number == number)
    }

    /// The stream's shards, ordered by number, except the children of an unfinished split or merge.
    pub fn shards(&self) -> impl DoubleEndedIterator<Item = &ShardRow> {
        self.row.shards.iter().filter(|shard| !shard.pending)
    }

    /// The open shards, ordered by hash key.
    pub fn open_shards(&self) -> impl ExactSizeIterator<Item = &ShardRow> {
        self.open.iter().map(|(_, index)| &self.row.shards[*index])
    }

    /// The children of a shard, ordered by number, except those of an unfinished split or merge.
    pub fn children(&self, number: u32) -> impl Iterator<Item = &ShardRow> {
        let number = Some(number);
        self.shards()
            .filter(move |child| child.parent == number || child.adjacent_parent == number)
    }
}

/// Whether a shard accepts records. A parent shard counts as open until its split or merge has finished.
pub(crate) fn is_open(shard: &ShardRow) -> bool {
    !shard.pending && shard.end == 0
}

/// Decodes a big-endian hash key from a shard's row. Returns 0 unless `bytes` has 16 bytes.
pub fn decode_hash_key(bytes: &[u8]) -> u128 {
    bytes.try_into().map_or(0, u128::from_be_bytes)
}

/// The ID of a shard's log in the engine.
pub(crate) fn log_id(shard: &ShardRow) -> ResourceId {
    ResourceId(shard.log)
}
