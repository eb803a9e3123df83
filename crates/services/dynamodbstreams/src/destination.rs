//! Copies a change feed to its Kinesis destination, in order within each partition key. The table's leader does the
//! work.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{CatalogChanges, DropReason, RouteError, RowKey};
use levada_engine::proto::{self, ChangeFeed, ShardRow};
use levada_host::Host;
use levada_host::delivery::{ErrorKind, Record, Route, RouteKind};
use levada_host::table_streams::{Cause, Images, SENDER, TableStream, UserIdentity};
use levada_types::PartitionId;
use levada_worker::{
    BatchLimit, ConfigSource, Disposition, Pending, Position, RouteWatch, Routes, RowReader,
    Settled, ShardBatch, ShardHandler, Start, Stop, StreamReader, drain_stream, reconcile,
    send_in_order,
};
use serde::Serialize;

const BATCH_LIMIT: BatchLimit = BatchLimit {
    records: 500,
    bytes: 256 * 1024,
};
/// Bytes of memory to reserve per byte of a change record, for its decoded items and their JSON.
const MEMORY_EXPANSION_FACTOR: usize = 8;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct KinesisChange<'a> {
    aws_region: &'a str,
    #[serde(rename = "eventID")]
    event_id: String,
    event_name: &'a str,
    user_identity: Option<UserIdentity>,
    record_format: &'a str,
    table_name: &'a str,
    dynamodb: TimestampedImages,
    event_source: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TimestampedImages {
    /// The time since the Unix epoch, in milliseconds or microseconds depending on the destination's precision.
    approximate_creation_date_time: u64,
    #[serde(flatten)]
    images: Images,
    approximate_creation_date_time_precision: &'static str,
}

pub(crate) async fn run(host: &Arc<Host>) -> Infallible {
    reconcile(host.broker(), Destinations(Arc::clone(host))).await
}

fn reader_id(stream: u64) -> String {
    format!("table-destination-{stream}")
}

/// The starting position of the destination of the feed that is stored in `stream`.
pub(crate) fn start(stream: u64, shard: &ShardRow) -> Start<Position> {
    Start {
        reader: reader_id(stream),
        name: shard.number.to_string(),
        progress: Position::new(1, 0),
    }
}

/// Runs one worker per change feed with a Kinesis destination, keyed by the ID of the feed's stream.
struct Destinations(Arc<Host>);

impl Routes for Destinations {
    type Key = u64;
    type Config = ChangeFeed;
    const NAME: &'static str = "table-destination";

    fn keys(&self, changes: &CatalogChanges) -> Vec<u64> {
        self.0.broker().catalog().changed_streams(changes, &|row| {
            let feed = row.table.as_ref().and_then(|table| table.feed.as_ref());
            feed.is_some_and(|feed| !feed.destination.is_empty())
        })
    }

    fn load(&self, id: &u64, rows: &mut RowReader<'_>) -> Result<Option<ChangeFeed>, RouteError> {
        rows.track(RowKey::Id(*id));
        Ok(TableStream::with_id(rows.broker, *id)
            .filter(|stream| rows.leads(PartitionId(stream.shard.partition)))
            .map(|stream| stream.feed))
    }

    async fn run(&self, id: u64, _: ChangeFeed, feed: RouteWatch<ChangeFeed>) {
        if let Some(stream) = TableStream::with_id(self.0.broker(), id) {
            let destination = Destination {
                host: Arc::clone(&self.0),
                table_arn: stream.table_arn(),
                stream,
            };
            destination.run(feed).await;
        }
    }
}

struct Destination {
    host: Arc<Host>,
    stream: TableStream,
    table_arn: String,
}

impl Destination {
    async fn run(self, feed: RouteWatch<ChangeFeed>) {
        let (host, stream, id) = (
            Arc::clone(&self.host),
            self.stream.feed.stream,
            reader_id(self.stream.feed.stream),
        );
        let reader = StreamReader {
            id: id.clone(),
            stream,
            owner: RouteKind::TableDestination.for_account(self.stream.stream.account),
            service: SENDER.service,
            arn: self.table_arn.clone(),
        };
        drain_stream(&host, reader, feed, self).await;
        if TableStream::with_id(host.broker(), stream).is_none() {
            // The error is ignored, because a failure only leaks a small checkpoint.
            let _ = host.broker().checkpoints().remove(&id).await;
        }
    }

    fn route(&self) -> Route<'_> {
        SENDER.route(
            self.stream.stream.account,
            &self.table_arn,
            &self.stream.feed.destination,
        )
    }

    fn record(&self, feed: &ChangeFeed, record: &proto::Record) -> Record {
        let event = self.stream.event(record);
        let (per_ms, precision) = if feed.has_microseconds {
            (1_000, "MICROSECOND")
        } else {
            (1, "MILLISECOND")
        };
        let change = KinesisChange {
            aws_region: event.aws_region,
            event_id: event.event_id,
            event_name: event.event_name,
            user_identity: event.user_identity,
            record_format: "application/json",
            table_name: &self.stream.table,
            dynamodb: TimestampedImages {
                approximate_creation_date_time: record.sent_at * per_ms,
                images: event.dynamodb.images,
                approximate_creation_date_time_precision: precision,
            },
            event_source: event.event_source,
        };
        Record {
            key: Some(record.group.clone()),
            span: Cause::from_record(record).span,
            ..Record::new(serde_json::to_vec(&change).unwrap_or_default())
        }
    }
}

impl<S: ConfigSource<Config = ChangeFeed>> ShardHandler<S> for Destination {
    type Progress = Position;

    fn start(&self, _: &ChangeFeed, shard: &ShardRow) -> Option<Start<Position>> {
        Some(start(self.stream.feed.stream, shard))
    }

    fn batching(&self, _: &ChangeFeed) -> (BatchLimit, Duration) {
        (BATCH_LIMIT, Duration::ZERO)
    }

    /// Always true: reading a table's own change feed needs no permission.
    fn may_read(&self, _: &ChangeFeed) -> bool {
        true
    }

    async fn process(
        &self,
        _: &S,
        feed: &ChangeFeed,
        batch: ShardBatch<'_, Position>,
    ) -> Result<Settled, Stop> {
        let pending = batch.checkpoint.progress.pending(batch.records);
        let bytes: usize = pending.iter().map(|each| each.record.payload.len()).sum();
        let output = &self.host.memory.output;
        let _memory = output
            .acquire(batch.permit.holder(), MEMORY_EXPANSION_FACTOR * bytes)
            .await;
        let (route, keys): (_, Vec<_>) = (
            self.route(),
            pending
                .iter()
                .map(|each| Some(each.record.group.as_str()))
                .collect(),
        );
        let encode = || Vec::from_iter(pending.iter().map(|each| self.record(feed, &each.record)));
        let expressions = &self.host.expressions;
        let records = expressions.run_encoding(route.account, bytes, encode).await;
        let send = |wave: Vec<usize>| {
            let wave = wave.into_iter().map(|index| records[index].clone());
            self.host.deliver_batch(&route, wave.collect())
        };
        let results = send_in_order(&keys, send).await.into_iter().zip(&pending);
        let retention_ms = u64::from(self.stream.stream.row.retention_hours) * 3_600_000;
        let results = results.map(|(result, Pending { record, .. })| match result {
            Some(Ok(_)) => Disposition::Settled(Settled::confirmed()),
            // Retry for half the retention period, so that the user can raise the stream's record size before later
            // changes expire.
            Some(Err(error))
                if error.kind == ErrorKind::Invalid
                    && self.host.now_ms() > record.sent_at + retention_ms / 2 =>
            {
                Disposition::Settled(Settled::dropped(
                    self.host.broker(),
                    SENDER.service,
                    &self.table_arn,
                    DropReason::Rejected,
                    1,
                ))
            }
            _ => Disposition::RetryAfter(Duration::ZERO),
        });
        Err(batch
            .checkpoint
            .progress
            .settle(&pending, &Vec::from_iter(results)))
    }

    fn report(&self, _: &ChangeFeed, error: RouteError) {
        self.host
            .deliveries
            .set(&self.route(), Some(&error.to_string()));
    }
}
