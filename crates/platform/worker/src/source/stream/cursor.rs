//! Reads shards so that every position is either returned or reported as expired.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use levada_broker::{Broker, RouteError, ShardRead, Stream};
use levada_engine::proto::{Record, ShardRow};
use levada_host::delivery::{Buffer, Permit};
use levada_types::boxed;
use levada_types::limits::MAX_RECORD_SIZE_KIB_MIN;
use serde::{Deserialize, Serialize};

use crate::limits::BatchLimit;

/// Makes [`ShardSource::read_to`] trust a lagging replica. The simulator must detect the resulting loss.
pub static STALE_READ_CANARY: AtomicBool = AtomicBool::new(false);

/// A longer gap is not a number of records: a shard that was lost in a recovery resumes at a far higher position.
/// Such a gap counts as one record.
pub(super) const EXPIRED_MAX: u64 = 1 << 48;

/// The memory for each byte of a record: the record, its event in base64, and the request that carries the event.
pub(super) const EXPANSION: usize = 3;
/// The memory for a record besides its data, mostly the fields of its event.
const RECORD_OVERHEAD: usize = 1_024;
/// The memory of the task that processes a batch.
const BATCH_OVERHEAD: usize = 32 * 1_024;
/// A smaller batch is copied, because a slice keeps its whole block in memory.
const COPIED_BYTES_MAX: usize = 1 << 20;

const fn memory_of(bytes: usize, records: usize) -> usize {
    BATCH_OVERHEAD + EXPANSION * bytes + RECORD_OVERHEAD * records
}

/// The memory that a read from `stream` can need at most.
pub fn memory_needed(stream: &Stream, limit: BatchLimit) -> usize {
    let record = 1_024 * stream.row.record_kib_max.max(MAX_RECORD_SIZE_KIB_MIN) as usize;
    let bytes = limit
        .bytes
        .clamp(record, record.saturating_mul(limit.records.max(1)));
    memory_of(bytes, limit.records)
}

/// A cursor in a shard.
pub struct ShardSource<'a> {
    broker: &'a Broker,
    shard: &'a ShardRow,
    next: u64,
    expired: u64,
}

impl<'a> ShardSource<'a> {
    /// Starts at `from`. Positions start at 1, and 0 also means the first.
    pub fn new(broker: &'a Broker, shard: &'a ShardRow, from: u64) -> Self {
        Self {
            broker,
            shard,
            next: from.max(1),
            expired: 0,
        }
    }

    /// How many positions were skipped because retention had removed their records.
    pub const fn expired(&self) -> u64 {
        self.expired
    }

    /// Reads the next records before `end`, or `None` once there are no more. Another node may have chosen `end`, so
    /// this reads from the leader if the local replica ends earlier.
    ///
    /// # Errors
    /// The shard is unavailable.
    #[boxed]
    pub async fn read_to(
        &mut self,
        end: u64,
        limit: BatchLimit,
    ) -> Result<Option<Vec<Record>>, RouteError> {
        let (broker, shard, from) = (self.broker, self.shard, self.next);
        if from >= end {
            return Ok(None);
        }
        let count = limit
            .records
            .min(usize::try_from(end - from).unwrap_or(usize::MAX));
        let mut read = if STALE_READ_CANARY.load(Ordering::Relaxed) {
            broker
                .streams()
                .read_shard(shard, from, count, limit.bytes)
                .await?
        } else {
            broker
                .streams()
                .read_shard_current(shard, from, count, limit.bytes)
                .await?
        };
        read.records.retain(|record| record.position < end);
        read.next = if read.next > from {
            read.next.min(end)
        } else {
            end
        };
        self.advance(&read);
        Ok(Some(read.records))
    }

    /// Reads the available records into `memory`, which [`memory_needed`] sizes, and releases what they do not need.
    ///
    /// # Errors
    /// The shard is unavailable.
    #[boxed]
    pub async fn read(
        &mut self,
        mut memory: Permit,
        limit: BatchLimit,
    ) -> Result<Buffer<ShardRead>, RouteError> {
        let read =
            self.broker
                .streams()
                .read_shard(self.shard, self.next, limit.records, limit.bytes);
        let mut read = read.await?;
        self.advance(&read);
        let bytes: usize = read.records.iter().map(|record| record.payload.len()).sum();
        if bytes < COPIED_BYTES_MAX {
            for record in &mut read.records {
                record.payload = Bytes::copy_from_slice(&record.payload);
            }
        }
        memory.resize(memory_of(bytes, read.records.len()));
        Ok(memory.hold(read))
    }

    fn advance(&mut self, read: &ShardRead) {
        let gap = read
            .next
            .saturating_sub(self.next + read.records.len() as u64);
        self.expired += if gap > EXPIRED_MAX { 1 } else { gap };
        self.next = self.next.max(read.next);
    }
}

/// The end positions of closed shards with unread records. A worker stores them, because the catalog removes a shard
/// when its last record expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedShards(BTreeMap<u32, u64>);

impl ClosedShards {
    /// Adds the stream's closed shards, and retains those for which `is_unread(shard, end)` holds.
    #[must_use]
    pub fn updated(&self, stream: &Stream, is_unread: impl Fn(u32, u64) -> bool) -> Self {
        let closed = stream.shards().filter(|shard| shard.end != 0);
        let mut ends = self.0.clone();
        ends.extend(closed.map(|shard| (shard.number, shard.end)));
        ends.retain(|shard, end| is_unread(*shard, *end));
        Self(ends)
    }

    /// The end positions of the shards that have expired.
    pub fn expired(&self, stream: &Stream) -> BTreeMap<u32, u64> {
        let mut ends = self.0.clone();
        // A lagging catalog may lack a shard because it is new.
        ends.retain(|shard, _| *shard < stream.row.next_shard);
        for shard in &stream.row.shards {
            ends.remove(&shard.number);
        }
        ends
    }
}
