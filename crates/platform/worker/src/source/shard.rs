//! Reads shards so that every position is either returned or reported as expired.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use levada_broker::{Broker, RouteError, ShardRead, Stream};
use levada_engine::proto::{Record, ShardRow};
use levada_types::boxed;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::limits::BatchLimit;

/// Makes [`ShardSource::read_to`] trust a lagging replica. The simulator must detect the resulting loss.
pub static STALE_READ_CANARY: AtomicBool = AtomicBool::new(false);

/// A longer gap is not a number of records: a shard that was lost in a recovery resumes at a far higher position.
/// Such a gap counts as one record.
const EXPIRED_MAX: u64 = 1 << 48;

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
    /// this asks the leader if the local replica ends earlier.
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
            broker.read_shard(shard, from, count, limit.bytes).await?
        } else {
            broker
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

    /// Waits up to `wait` for a record, and then up to `window` for a full batch.
    ///
    /// # Errors
    /// The shard is unavailable.
    #[boxed]
    pub async fn read_batch(
        &mut self,
        mut limit: BatchLimit,
        mut wait: Duration,
        window: Duration,
    ) -> Result<ShardRead, RouteError> {
        let (mut records, mut deadline) = (Vec::new(), None);
        loop {
            let read =
                self.broker
                    .await_shard(self.shard, self.next, limit.records, limit.bytes, wait);
            let mut read = match read.await {
                // The records before a damaged object are returned now, and the error by the next call.
                Err(RouteError::TierUnreadable(_)) if !records.is_empty() => ShardRead::default(),
                read => read?,
            };
            self.advance(&read);
            let bytes = read.records.iter().map(|record| record.payload.len());
            limit.bytes = limit.bytes.saturating_sub(bytes.sum());
            limit.records = limit.records.saturating_sub(read.records.len());
            let now = Instant::now();
            wait = deadline
                .get_or_insert(now + window)
                .saturating_duration_since(now);
            let is_drained = read.records.is_empty() || read.at_end;
            records.append(&mut read.records);
            if is_drained || limit.records == 0 || limit.bytes == 0 || wait.is_zero() {
                return Ok(ShardRead {
                    records,
                    next: self.next,
                    ..read
                });
            }
        }
    }

    fn advance(&mut self, read: &ShardRead) {
        let gap = read
            .next
            .saturating_sub(self.next + read.records.len() as u64);
        self.expired += if gap > EXPIRED_MAX { 1 } else { gap };
        self.next = self.next.max(read.next);
    }
}

/// The end positions of closed shards with unread records. A worker stores them, because the catalog forgets a shard when
/// its last record expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedShards(BTreeMap<u32, u64>);

impl ClosedShards {
    /// Adds the stream's closed shards, and keeps those for which `is_unread(shard, end)` holds.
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
