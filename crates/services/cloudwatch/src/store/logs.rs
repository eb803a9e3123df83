//! Replicated append-only logs, stored in internal streams. Clients cannot address them, because their names are invalid in
//! AWS's API.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, QuotaMode, RecordOutcome, RouteError, Stream, StreamRecord};
use levada_engine::proto::{Record, StreamRow, StreamStatus};
use levada_types::{AccountId, Region, Timestamp};
use tokio::sync::OnceCell;

use crate::limits::{BATCH_POINTS_MAX, LOG_APPEND_BYTES};

/// How long to wait for a new stream to become writable.
const STREAM_READY_TIMEOUT: Duration = Duration::from_secs(10);
const READ_BATCH_BYTES: usize = 4 << 20;
const RECORD_KIB_MAX: u32 = 10 * 1_024;

pub(crate) struct Log {
    name: &'static str,
    retention_hours: u32,
    stream: OnceCell<u64>,
}

fn region() -> Region {
    "us-east-1-metrics"
        .parse()
        .unwrap_or_else(|_| Region::us_east_1())
}

impl Log {
    pub(crate) const fn new(name: &'static str, retention_days: u64) -> Self {
        Self {
            name,
            retention_hours: (retention_days * 24) as u32,
            stream: OnceCell::const_new(),
        }
    }

    async fn create(&self, broker: &Broker) -> Result<u64, RouteError> {
        let row = StreamRow {
            account: AccountId::DEFAULT.to_string(),
            region: region().to_string(),
            name: self.name.to_owned(),
            retention_hours: self.retention_hours,
            record_kib_max: RECORD_KIB_MAX,
            ..StreamRow::default()
        };
        // All accounts share the stream, so no storage quota applies to it.
        let broker = broker.with_quota_mode(QuotaMode::Exempt);
        let ready = async {
            loop {
                // Read the catalog's change counter before looking up the stream, so that no change is missed.
                let generation = broker.catalog().generation();
                let found = broker
                    .streams()
                    .find(AccountId::DEFAULT, &region(), self.name)
                    .await?;
                match found {
                    Some(stream) if stream.row.status() != StreamStatus::Creating => {
                        return Ok(stream.row.stream);
                    }
                    Some(_) => broker.catalog().changed(generation).await,
                    // A conflict means that another node has created the stream.
                    None => drop(broker.streams().create(row.clone(), 1).await?),
                }
            }
        };
        let ready = tokio::time::timeout(STREAM_READY_TIMEOUT, ready).await;
        ready.unwrap_or(Err(RouteError::Unavailable))
    }

    async fn stream(&self, broker: &Broker) -> Result<Arc<Stream>, RouteError> {
        let number = self.stream.get_or_try_init(|| self.create(broker)).await?;
        broker.streams().get(*number).ok_or(RouteError::Unavailable)
    }

    /// Appends records and returns their positions.
    pub(crate) async fn put(
        &self,
        broker: &Broker,
        records: Vec<Bytes>,
    ) -> Result<Vec<u64>, RouteError> {
        let stream = self.stream(broker).await?;
        let mut positions = Vec::with_capacity(records.len());
        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let mut bytes = 0;
            let mut batch = Vec::new();
            while let Some(data) =
                records.next_if(|next| batch.is_empty() || bytes + next.len() <= LOG_APPEND_BYTES)
            {
                bytes += data.len();
                batch.push(StreamRecord {
                    span: None,
                    hash: 0,
                    partition_key: String::new(),
                    data,
                });
            }
            for put in broker.streams().put_records(&stream, batch).await? {
                match put {
                    RecordOutcome::Stored { position, .. } => positions.push(position),
                    RecordOutcome::Throttled | RecordOutcome::Failed => {
                        return Err(RouteError::Unavailable);
                    }
                }
            }
        }
        Ok(positions)
    }

    /// The record at a position, unless it has expired.
    pub(crate) async fn get(
        &self,
        broker: &Broker,
        position: u64,
    ) -> Result<Option<Bytes>, RouteError> {
        let found = self
            .read(broker, position, 1, 1)
            .await?
            .0
            .into_iter()
            .next();
        Ok(found
            .filter(|record| record.position == position)
            .map(|record| record.payload))
    }

    /// Decodes and visits each unexpired record in a range.
    pub(crate) async fn read_each<T: prost::Message + Default>(
        &self,
        broker: &Broker,
        mut positions: Range<u64>,
        mut visit: impl FnMut(u64, T),
    ) -> Result<(), RouteError> {
        while !positions.is_empty() {
            let read = self.read(broker, positions.start, BATCH_POINTS_MAX, READ_BATCH_BYTES);
            let (records, next) = read.await?;
            for record in records.iter().filter(|item| item.position < positions.end) {
                visit(
                    record.position,
                    crate::store::records::unpack(&record.payload)?,
                );
            }
            positions.start = next.max(positions.start + 1);
        }
        Ok(())
    }

    /// Returns the records and the next position to read.
    async fn read(
        &self,
        broker: &Broker,
        from: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<Record>, u64), RouteError> {
        let stream = self.stream(broker).await?;
        let shard = stream.shards().next().ok_or(RouteError::Unavailable)?;
        let read = broker
            .streams()
            .read_shard_current(shard, from, records_max, bytes_max)
            .await?;
        Ok((read.records, read.next))
    }

    /// The start and end positions of the records written since `at`.
    pub(crate) async fn since(
        &self,
        broker: &Broker,
        at: Timestamp,
    ) -> Result<(u64, u64), RouteError> {
        let stream = self.stream(broker).await?;
        let shard = stream.shards().next().ok_or(RouteError::Unavailable)?;
        let ends = broker.streams().shard_ends(shard, Some(at)).await?;
        Ok((ends.since, ends.next))
    }

    /// The position after the last record.
    pub(crate) async fn end(&self, broker: &Broker) -> Result<u64, RouteError> {
        let stream = self.stream(broker).await?;
        let shard = stream.shards().next().ok_or(RouteError::Unavailable)?;
        Ok(broker.streams().shard_ends(shard, None).await?.next)
    }
}
