//! Writes records to shards. A write is acknowledged when it is on the disks of a majority.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::EncodedCommand;
use levada_engine::proto::{NewRecord, PutRecords, PutRecordsOutcome, ShardRow, command, outcome};
use levada_router::{REQUEST_TIMEOUT, RouteError, compression};
use levada_types::{PartitionId, SpanContext, boxed};
use tokio::time::Instant;

use crate::QuotaMode;
use crate::broker::Streams;
use crate::model::Stream;

/// A record to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamRecord {
    /// The hash key, which selects the shard.
    pub hash: u128,
    /// The partition key.
    pub partition_key: String,
    /// The data.
    pub data: Bytes,
    /// Set if the record is traced.
    pub span: Option<SpanContext>,
}

/// A record with its index in the request.
type IndexedRecord = (usize, StreamRecord);

/// The result of writing one record to a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordOutcome {
    /// The record was stored.
    Stored {
        /// The shard's number.
        shard: u32,
        /// When the shard was opened, in milliseconds since the epoch.
        opened_at: u64,
        /// See [`ShardRow::epoch`].
        epoch: u64,
        /// The record's position in the shard, starting at 1.
        position: u64,
    },
    /// The record exceeded the shard's limits, and was not stored.
    Throttled,
    /// The write failed, but the record may have been stored.
    Failed,
}

impl Streams {
    /// Writes records to a stream. Returns a result for each, in order. Records of one shard keep their order.
    ///
    /// # Errors
    /// The write failed for every record, though some may have been stored.
    #[boxed]
    pub async fn put_records(
        &self,
        stream: &Arc<Stream>,
        records: Vec<StreamRecord>,
    ) -> Result<Vec<RecordOutcome>, RouteError> {
        self.put_into_stream(stream, records, false).await
    }

    /// Like [`Self::put_records`], but compresses the records together if that saves space. All of their data must come
    /// from one request, because the compressed size would reveal how similar the data of different callers is.
    #[boxed]
    pub async fn put_records_compressed(
        &self,
        stream: &Arc<Stream>,
        records: Vec<StreamRecord>,
    ) -> Result<Vec<RecordOutcome>, RouteError> {
        // A batch includes the data of its throttled records, which must not use disk space.
        let may_compress = !stream.row.limited;
        self.put_into_stream(stream, records, may_compress).await
    }

    async fn put_into_stream(
        &self,
        stream: &Arc<Stream>,
        records: Vec<StreamRecord>,
        may_compress: bool,
    ) -> Result<Vec<RecordOutcome>, RouteError> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let mut stream = stream.clone();
        let mut results = vec![RecordOutcome::Failed; records.len()];
        let mut left: Vec<IndexedRecord> = records.into_iter().enumerate().collect();
        let mut failed = None;
        loop {
            let mut shards: BTreeMap<u32, (&ShardRow, Vec<IndexedRecord>)> = BTreeMap::new();
            for (index, record) in left.drain(..) {
                let shard = stream
                    .shard_for(record.hash)
                    .ok_or(RouteError::Unavailable)?;
                let (_, records) = shards.entry(shard.number).or_insert((shard, Vec::new()));
                records.push((index, record));
            }
            let puts = shards.into_values().map(|(shard, records)| {
                let stream = &stream;
                async move {
                    (
                        shard,
                        self.put_into_shard(stream, shard, &records, may_compress)
                            .await,
                        records,
                    )
                }
            });
            let mut closed = Vec::new();
            for (shard, result, records) in futures::future::join_all(puts).await {
                match result {
                    Ok(outcome) if outcome.closed => closed.extend(records),
                    Ok(outcome) => {
                        for ((index, _), position) in records.iter().zip(outcome.positions) {
                            results[*index] = match position {
                                0 => RecordOutcome::Throttled,
                                position => RecordOutcome::Stored {
                                    shard: shard.number,
                                    opened_at: shard.opened_at,
                                    epoch: shard.epoch(),
                                    position,
                                },
                            };
                        }
                    }
                    Err(error) => failed = Some(error),
                }
            }
            if closed.is_empty() {
                break;
            }
            // A shard was closed by a split or merge. Its children accept the records once the stream's row has been
            // updated.
            match tokio::time::timeout_at(deadline, self.wait_for_newer_version(&stream)).await {
                Ok(newer) => stream = newer?,
                Err(_) => {
                    failed = Some(RouteError::Unavailable);
                    break;
                }
            }
            left = closed;
        }
        match failed {
            Some(error) if results.iter().all(|put| *put == RecordOutcome::Failed) => Err(error),
            _ => Ok(results),
        }
    }

    /// Waits until the local catalog has a later version of the stream.
    async fn wait_for_newer_version(&self, stream: &Stream) -> Result<Arc<Stream>, RouteError> {
        let mut changes = self.router.catalog_changes();
        loop {
            changes.mark_unchanged();
            let now = self.get(stream.row.stream);
            let now = now.ok_or(RouteError::NoSuchStream)?;
            if now.row.version > stream.row.version {
                return Ok(now);
            }
            // The channel stays open while the node runs, because the router holds the sender.
            changes
                .changed()
                .await
                .map_err(|_| RouteError::Unavailable)?;
        }
    }

    async fn put_into_shard(
        &self,
        stream: &Stream,
        shard: &ShardRow,
        records: &[IndexedRecord],
        may_compress: bool,
    ) -> Result<PutRecordsOutcome, RouteError> {
        let partition = PartitionId(shard.partition);
        let mut command = put_command(shard, records, may_compress);
        if self.quota_mode == QuotaMode::Exempt {
            command = command.essential();
        }
        for _ in 0..3 {
            let (outcome, _) = self.router.write(partition, command.clone()).await?;
            match outcome.kind {
                Some(outcome::Kind::PutRecords(put)) => return Ok(put),
                // The shard is new, and its leader has not seen it in the catalog yet.
                Some(outcome::Kind::Misconfigured(m)) if !m.dropped => {
                    self.configure_shard(&stream.row, shard).await?;
                }
                Some(outcome::Kind::Misconfigured(_)) => return Err(RouteError::NoSuchStream),
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }
}

fn put_command(shard: &ShardRow, records: &[IndexedRecord], may_compress: bool) -> EncodedCommand {
    // Clone the records, because the caller resends them if the shard is closed.
    let records = records.iter().map(|(_, record)| NewRecord {
        partition_key: record.partition_key.clone(),
        data: record.data.clone(),
        trace: SpanContext::field(record.span),
    });
    let mut put = PutRecords {
        log: shard.log,
        records: records.collect(),
        batches: Vec::new(),
    };
    if may_compress && let Some(batches) = compression::compress(&put.records) {
        (put.records, put.batches) = (Vec::new(), batches);
    }
    command::Kind::PutRecords(put).into()
}
