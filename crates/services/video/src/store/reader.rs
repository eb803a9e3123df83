//! Finds fragments by number or by time, and reads their data.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::RouteError;
use levada_engine::proto::{Record, ShardRow};
use levada_types::{Timestamp, boxed};
use thiserror::Error;

use super::fragment::Fragment;
use super::fragment_number::FragmentNumber;
use super::index::Index;
use super::log::Log;
use crate::limits::{FRAGMENTS_MAX, LIVE_RETENTION, PART_BYTES_MAX};
use crate::model::{StreamKey, VideoStream};
use crate::store::Store;

const PARTS_PER_READ: usize = 2;
/// How long to wait for the local replica to catch up.
const REPLICA_LAG_MAX: Duration = Duration::from_secs(5);
/// How far the index order may differ from the order of fragment numbers. A connection's last fragment can be committed
/// after the first ones of its successor.
const REORDER_DISTANCE_MAX: u64 = 64;

/// Selects one of a fragment's two timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clock {
    /// The start time by the producer's clock, which may jump backwards.
    Producer,
    /// The commit time.
    Server,
}

impl Clock {
    pub(crate) const fn timestamp_ms(self, fragment: &Fragment) -> u64 {
        match self {
            Self::Producer => fragment.producer_ms,
            Self::Server => fragment.server_ms,
        }
    }
}

/// An inclusive time range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) clock: Clock,
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
}

impl Span {
    pub(crate) const ALL: Self = Self {
        clock: Clock::Server,
        from_ms: 0,
        to_ms: u64::MAX,
    };
}

#[derive(Debug, Error)]
pub(crate) enum ReadError {
    #[error("the fragment has expired")]
    Expired,
    #[error(transparent)]
    Route(#[from] RouteError),
}

/// A handle to an active video stream.
#[derive(Clone, Debug)]
pub(crate) struct Recording {
    pub(crate) store: Store,
    pub(crate) key: StreamKey,
    /// The row when the stream was opened.
    pub(crate) row: VideoStream,
    pub(crate) log: Log,
}

impl Store {
    /// Returns `None` if the stream does not exist or is still being created.
    #[boxed]
    pub(crate) async fn open(&self, key: &StreamKey) -> Result<Option<Recording>, RouteError> {
        let Some(row) = VideoStream::lookup(self.broker(), key).await? else {
            return Ok(None);
        };
        let log = row.find_log(self.broker(), key).await?;
        Ok(log.map(|log| Recording {
            store: self.clone(),
            key: key.clone(),
            row,
            log,
        }))
    }
}

impl Recording {
    pub(crate) fn now_ms(&self) -> u64 {
        self.store.broker().now_ms()
    }

    /// The server timestamp before which fragments have expired.
    fn oldest_ms(&self) -> u64 {
        let retention_ms = match self.row.retention_hours {
            0 => LIVE_RETENTION.as_millis() as u64,
            hours => u64::from(hours) * 3_600_000,
        };
        self.now_ms().saturating_sub(retention_ms)
    }

    async fn index(&self) -> Result<Index<'_>, RouteError> {
        let oldest = Timestamp::from_millis(self.oldest_ms());
        let ends = self
            .store
            .broker()
            .streams()
            .shard_ends(&self.log.entries, Some(oldest));
        let ends = ends.await?;
        Ok(Index {
            store: &self.store,
            entries: &self.log.entries,
            positions: ends.since.max(ends.horizon)..ends.next,
            tail: None,
        })
    }

    /// The positions of the unexpired fragments.
    #[boxed]
    pub(crate) async fn positions(&self) -> Result<Range<u64>, RouteError> {
        Ok(self.index().await?.positions)
    }

    /// The last `count` fragments, oldest first.
    #[boxed]
    pub(crate) async fn latest(&self, count: usize) -> Result<Vec<Fragment>, RouteError> {
        let mut index = self.index().await?;
        let Range { start, end } = index.positions;
        let first = end.saturating_sub(count as u64).max(start);
        fragments(&mut index, first..end, FRAGMENTS_MAX).await
    }

    /// Returns `None` if the fragment was never committed or has expired.
    #[boxed]
    pub(crate) async fn find(
        &self,
        number: FragmentNumber,
    ) -> Result<Option<Fragment>, RouteError> {
        let mut index = self.index().await?;
        let positions = index.positions.clone();
        let is_after = move |fragment: &Fragment| fragment.number >= number;
        let position = index.first_where(positions.clone(), &is_after).await?;
        let around = position.saturating_sub(REORDER_DISTANCE_MAX)
            ..position.saturating_add(REORDER_DISTANCE_MAX);
        let neighbors = (around.start.max(positions.start)..around.end.min(positions.end))
            .filter(|other| *other != position);
        for position in std::iter::once(position).chain(neighbors) {
            let found = index.entry(position).await?;
            if let Some(found) = found.filter(|found| found.number == number) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The position that follows a fragment, even an expired one.
    #[boxed]
    pub(crate) async fn position_after(&self, number: FragmentNumber) -> Result<u64, RouteError> {
        if let Some(found) = self.find(number).await? {
            return Ok(found.position + 1);
        }
        let mut index = self.index().await?;
        let positions = index.positions.clone();
        let is_after = move |fragment: &Fragment| fragment.number > number;
        index.first_where(positions, &is_after).await
    }

    /// The position of the fragment that covers `at_ms`, or else of the next one, or else the end of the index.
    #[boxed]
    pub(crate) async fn position_at(&self, clock: Clock, at_ms: u64) -> Result<u64, RouteError> {
        let mut index = self.index().await?;
        let end = index.positions.end;
        let monotonic_ranges = match clock {
            Clock::Server => vec![index.positions.clone()],
            Clock::Producer => index.monotonic_ranges().await?,
        };
        for run in monotonic_ranges {
            let is_at_or_after = move |fragment: &Fragment| clock.timestamp_ms(fragment) >= at_ms;
            let position = index.first_where(run.clone(), &is_at_or_after).await?;
            if clock == Clock::Producer && position > run.start {
                let before = index.entry(position - 1).await?;
                let plays = |before: Fragment| before.producer_ms + before.duration_ms > at_ms;
                if before.is_some_and(plays) {
                    return Ok(position - 1);
                }
            }
            if position < run.end {
                return Ok(position);
            }
        }
        Ok(end)
    }

    /// Up to `max` fragments of a span in arrival order, starting at `from_position`.
    #[boxed]
    pub(crate) async fn range(
        &self,
        span: Span,
        from_position: u64,
        max: usize,
    ) -> Result<Vec<Fragment>, RouteError> {
        let mut index = self.index().await?;
        let monotonic_ranges = match span.clock {
            Clock::Server => vec![index.positions.clone()],
            Clock::Producer => index.monotonic_ranges().await?,
        };
        let max = max.min(FRAGMENTS_MAX);
        let mut found = Vec::new();
        for run in monotonic_ranges
            .into_iter()
            .filter(|run| run.end > from_position)
        {
            let is_at_or_after =
                move |fragment: &Fragment| span.clock.timestamp_ms(fragment) >= span.from_ms;
            let is_after =
                move |fragment: &Fragment| span.clock.timestamp_ms(fragment) > span.to_ms;
            let first = index.first_where(run.clone(), &is_at_or_after).await?;
            let end = index.first_where(first..run.end, &is_after).await?;
            let positions = first.max(from_position)..end;
            found.extend(fragments(&mut index, positions, max - found.len()).await?);
            if found.len() == max {
                break;
            }
        }
        Ok(found)
    }

    /// The first fragment at or after `position`. Returns `None` if none arrives within `wait`.
    #[boxed]
    pub(crate) async fn next(
        &self,
        position: u64,
        wait: Duration,
    ) -> Result<Option<Fragment>, RouteError> {
        let broker = self.store.broker();
        let read = broker
            .streams()
            .await_shard(&self.log.entries, position, 1, 1, wait);
        let read = read.await?;
        Ok(read.records.first().and_then(Fragment::read))
    }

    /// The Matroska header that the fragment was sent with.
    #[boxed]
    pub(crate) async fn header(&self, fragment: &Fragment) -> Result<Bytes, ReadError> {
        let position = fragment.header_id();
        let mut found = self.read(&self.log.bytes, position, 1).await?;
        let found = found.pop().filter(|record| record.position == position);
        Ok(found.ok_or(ReadError::Expired)?.payload)
    }

    pub(crate) fn parts(&self, fragment: &Fragment) -> PartReader {
        PartReader {
            recording: self.clone(),
            partition_key: fragment.number.partition_key(),
            next: fragment.first,
            last: fragment.last,
            bytes_left: fragment.bytes,
            read: VecDeque::new(),
        }
    }

    /// Reads committed records, waiting for the local replica if it lags.
    async fn read(
        &self,
        shard: &ShardRow,
        from: u64,
        max: usize,
    ) -> Result<Vec<Record>, RouteError> {
        let read = self.store.broker().streams().await_shard(
            shard,
            from,
            max,
            PARTS_PER_READ * PART_BYTES_MAX,
            REPLICA_LAG_MAX,
        );
        Ok(read.await?.records)
    }
}

async fn fragments(
    index: &mut Index<'_>,
    positions: Range<u64>,
    max: usize,
) -> Result<Vec<Fragment>, RouteError> {
    let mut found = Vec::new();
    for position in positions.take(max) {
        found.extend(index.entry(position).await?);
    }
    Ok(found)
}

/// Streams the data of a fragment.
#[derive(Debug)]
pub(crate) struct PartReader {
    recording: Recording,
    partition_key: String,
    next: u64,
    last: u64,
    bytes_left: u64,
    read: VecDeque<Bytes>,
}

impl PartReader {
    #[boxed]
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        while self.read.is_empty() && self.next <= self.last {
            let recording = &self.recording;
            let records = recording.read(&recording.log.bytes, self.next, PARTS_PER_READ);
            let records = records.await?;
            let end = records.last().ok_or(ReadError::Expired)?.position;
            self.next = end + 1;
            let own = records.into_iter().filter(|record| {
                record.position <= self.last && record.group == self.partition_key
            });
            self.read.extend(own.map(|record| record.payload));
        }
        match self.read.pop_front() {
            Some(part) => {
                self.bytes_left = self.bytes_left.saturating_sub(part.len() as u64);
                Ok(Some(part))
            }
            None if self.bytes_left == 0 => Ok(None),
            // Bytes are missing, so the fragment's first parts have expired.
            None => Err(ReadError::Expired),
        }
    }
}
