//! A stream and its shards, parsed from the catalog row.

use levada_engine::proto::{ShardRow, StreamRow};
use levada_types::{AccountId, QueueId, Region, Timestamp};

/// One version of one stream; replaced as a whole when the catalog changes.
#[derive(Clone, Debug)]
pub struct Stream {
    /// The catalog's row.
    pub row: StreamRow,
    /// The account that owns it.
    pub account: AccountId,
    /// The region it was made in.
    pub region: Region,
    /// Open shards, sorted: the first hash key of each, and its index in the row.
    open: Vec<(u128, usize)>,
}

impl Stream {
    /// From the catalog's row; `None` if its names are not valid, which whoever writes rows prevents.
    pub fn from_row(row: StreamRow) -> Option<Self> {
        let mut open: Vec<(u128, usize)> = row
            .shards
            .iter()
            .enumerate()
            .filter(|(_, shard)| is_open(shard))
            .map(|(place, shard)| (hash_of(&shard.first_hash), place))
            .collect();
        open.sort_unstable();
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            open,
            row,
        })
    }

    /// When it was made.
    pub fn created_at(&self) -> Timestamp {
        Timestamp::from_millis(self.row.created_at)
    }

    /// The open shard that a hash key falls to.
    pub fn shard_for(&self, hash: u128) -> Option<&ShardRow> {
        let after = self.open.partition_point(|(first, _)| *first <= hash);
        let (_, place) = self.open.get(after.checked_sub(1)?)?;
        self.row.shards.get(*place)
    }

    /// A shard that users can see, by its number.
    pub fn shard(&self, number: u32) -> Option<&ShardRow> {
        self.shards().find(|shard| shard.number == number)
    }

    /// The shards that users can see, by number.
    pub fn shards(&self) -> impl DoubleEndedIterator<Item = &ShardRow> {
        self.row.shards.iter().filter(|shard| !shard.pending)
    }

    /// Its open shards, by hash key.
    pub fn open_shards(&self) -> impl ExactSizeIterator<Item = &ShardRow> {
        self.open.iter().map(|(_, place)| &self.row.shards[*place])
    }

    /// The shards that users can see and that came out of this one, by number.
    pub fn children(&self, number: u32) -> impl Iterator<Item = &ShardRow> {
        let number = Some(number);
        self.shards()
            .filter(move |child| child.parent == number || child.adjacent_parent == number)
    }
}

/// Whether a shard takes records. A parent counts as open until its children take over.
pub(crate) fn is_open(shard: &ShardRow) -> bool {
    !shard.pending && shard.end == 0
}

/// Decodes a hash key from a row's bytes.
pub fn hash_of(bytes: &[u8]) -> u128 {
    bytes.try_into().map_or(0, u128::from_be_bytes)
}

/// The number of a shard's log, as the engine knows it.
pub(crate) fn log_of(shard: &ShardRow) -> QueueId {
    QueueId(shard.log)
}
