//! The end positions of a stream's shards, which all of the stream's readers on this node share.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use crate::model::Stream;

/// The end position and size of a shard. Both are zero until they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardEnd {
    /// The position of the next record.
    pub next: u64,
    /// The total size of all records ever written to the shard.
    pub bytes: u64,
}

/// A stream with the end positions of its shards.
#[derive(Default)]
pub struct StreamView {
    /// `None` if the stream does not exist.
    pub stream: Option<Arc<Stream>>,
    /// An entry for each shard of the stream's row, in the same order.
    pub ends: Vec<ShardEnd>,
}

impl StreamView {
    /// The end of the shard with this number.
    pub fn end(&self, number: u32) -> ShardEnd {
        let shards = self.stream.as_ref().map(|stream| &stream.row.shards);
        let index = shards.and_then(|shards| shards.iter().position(|row| row.number == number));
        index.map(|index| self.ends[index]).unwrap_or_default()
    }
}

/// The streams that have readers, by ID.
#[derive(Default)]
pub(crate) struct Watches(Mutex<HashMap<u64, watch::Sender<StreamView>>>);

impl Watches {
    pub(crate) fn lock(&self) -> MutexGuard<'_, HashMap<u64, watch::Sender<StreamView>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
