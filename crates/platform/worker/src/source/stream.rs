//! Passes the records of a whole stream to a handler, with a checkpoint for each shard. Child shards wait for their parents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use levada_broker::{Broker, DropReason, RouteError, ShardRead, Stream, decode_row};
use levada_engine::proto::{Record, ShardRow};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::expiry::ExpiredShards;
use super::shard::ShardSource;
use crate::commit::Settled;
use crate::limits::Batching;
use crate::retry::RetryPolicy;
use crate::worker::{ConfigSource, Worker, run};

/// The long-poll timeout.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause before a shard restarts from its checkpoint.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// A record that has been read but not settled.
pub struct Pending {
    /// The record.
    pub record: Record,
    /// Failed attempts, which the handler counts. The count restarts on another node.
    pub failures: u32,
}

/// Delivers the records of a stream. `C` is the configuration.
pub trait StreamHandler<C>: Sync {
    /// How records are collected.
    fn batching(&self, config: &C) -> Batching;

    /// Makes one attempt, and returns a result for each record. Unsettled records are passed again after a delay.
    fn handle(
        &self,
        config: &C,
        shard: &ShardRow,
        records: &mut [Pending],
    ) -> impl Future<Output = Vec<Option<Settled>>> + Send;

    /// Reports that the stream or its checkpoints cannot be read.
    fn report(&self, config: &C, error: RouteError);
}

/// A consumer of a stream.
pub struct StreamReader<'a> {
    /// The cluster.
    pub broker: &'a Broker,
    /// The name of its checkpoints.
    pub id: &'a str,
    /// The stream's ID.
    pub stream: u64,
    /// The service and the ARN for which expired records are counted.
    pub owner: (&'static str, &'a str),
    /// The first position by shard number. Other shards are read from their beginning.
    pub starts: &'a BTreeMap<u32, u64>,
    /// When those positions were determined.
    pub created_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct Checkpoint {
    /// The position of the first unsettled record.
    next: u64,
    /// The time or shard epoch that the position refers to.
    as_of_ms: u64,
}

impl StreamReader<'_> {
    /// Runs while `configs` has a configuration.
    pub async fn drain<S: ConfigSource>(
        &self,
        configs: &S,
        handler: &impl StreamHandler<S::Config>,
    ) {
        let (mut running, mut finished, mut workers) =
            (BTreeSet::new(), BTreeSet::new(), FuturesUnordered::new());
        let mut expired = ExpiredShards::default();
        while let Some(config) = configs.current() {
            let generation = self.broker.catalog_generation();
            let mut pause = WAIT_MAX;
            if let Some(stream) = self.broker.numbered_stream(self.stream) {
                let unfinished = &stream.shards().map(|shard| shard.number).collect() - &finished;

                for shard in stream.shards() {
                    let is_blocked = shard
                        .parent
                        .iter()
                        .chain(&shard.adjacent_parent)
                        .any(|parent| unfinished.contains(parent));
                    if unfinished.contains(&shard.number)
                        && !is_blocked
                        && running.insert(shard.number)
                    {
                        workers.push(self.drain_shard(
                            Arc::clone(&stream),
                            shard.clone(),
                            configs,
                            handler,
                        ));
                    }
                }
                let count = |shard, end: u64| async move {
                    self.count_expired(end.saturating_sub(self.checkpoint(shard).await?.0.next));
                    Ok(())
                };
                if expired
                    .update(self.broker, self.id, &stream, &running, &finished, count)
                    .await
                    .is_err()
                {
                    pause = RESTART_DELAY;
                }
            }
            tokio::select! {
                Some((number, is_finished)) = workers.next() => {
                    running.remove(&number);
                    finished.extend(is_finished.then_some(number));
                }
                () = self.broker.catalog_changed(generation) => {}
                () = configs.pause(&config, pause) => {}
            }
        }
        // If the configuration returns meanwhile, the shards would never exit.
        let _ = tokio::time::timeout(WAIT_MAX, workers.count()).await;
    }

    /// The number of unsettled records.
    ///
    /// # Errors
    /// The stream or its checkpoints are unavailable.
    pub async fn backlog(&self) -> Result<u64, RouteError> {
        let (stream, mut total) = (
            self.broker
                .numbered_stream(self.stream)
                .ok_or(RouteError::NoSuchStream)?,
            0,
        );
        for shard in stream.shards() {
            let ends = self.broker.shard_ends(shard, None).await?;
            total += ends.next.saturating_sub(
                self.checkpoint(shard.number)
                    .await?
                    .0
                    .next
                    .max(ends.horizon),
            );
        }
        Ok(total)
    }

    fn count_expired(&self, count: u64) {
        self.broker
            .count_dropped(self.owner.0, self.owner.1, DropReason::Expired, count);
    }

    /// A shard's checkpoint, and the stored value on which the next write is conditional.
    async fn checkpoint(&self, shard: u32) -> Result<(Checkpoint, Option<Bytes>), RouteError> {
        let stored = self.broker.checkpoint(self.id, &shard.to_string()).await?;
        let checkpoint = match &stored {
            Some(stored) => decode_row("checkpoint of reader", self.id, stored)?,
            None => Checkpoint {
                next: self.starts.get(&shard).copied().unwrap_or(1),
                as_of_ms: self.created_ms,
            },
        };
        Ok((checkpoint, stored))
    }

    /// Returns the shard's number, and whether it is closed and fully settled.
    async fn drain_shard<S: ConfigSource>(
        &self,
        stream: Arc<Stream>,
        row: ShardRow,
        configs: &S,
        handler: &impl StreamHandler<S::Config>,
    ) -> (u32, bool) {
        let result = async {
            let (checkpoint, stored) = self.checkpoint(row.number).await?;
            let mut shard = Shard {
                reader: self,
                handler,
                row: &row,
                shard_count: stream.row.shards.len(),
                next: row.resume_position(checkpoint.next, checkpoint.as_of_ms),
                is_at_end: false,
                pending: Vec::new(),
                stored,
            };
            run(self.broker.shutdown(), configs, &mut shard).await
        };
        match (result.await, configs.current()) {
            (Err(Stop::Finished), _) => return (row.number, true),
            (Err(Stop::Failed(error)), Some(config)) => handler.report(&config, error),
            (Ok(()), _) => return (row.number, false),
            _ => {}
        }
        sleep(RESTART_DELAY).await;
        (row.number, false)
    }
}

enum Stop {
    /// Some records must be retried.
    Unsettled,
    Finished,
    /// Another worker has changed the checkpoint, or the shard was removed.
    Outdated,
    Failed(RouteError),
}

impl From<RouteError> for Stop {
    fn from(error: RouteError) -> Self {
        Self::Failed(error)
    }
}

struct Shard<'a, H> {
    reader: &'a StreamReader<'a>,
    handler: &'a H,
    row: &'a ShardRow,
    shard_count: usize,
    /// The first unread position.
    next: u64,
    is_at_end: bool,
    pending: Vec<Pending>,
    stored: Option<Bytes>,
}

impl<H> Shard<'_, H> {
    async fn store_checkpoint(&mut self) -> Result<(), Stop> {
        let StreamReader { broker, id, .. } = self.reader;
        let checkpoint = Checkpoint {
            next: self
                .pending
                .first()
                .map_or(self.next, |first| first.record.position),
            as_of_ms: self.row.epoch(),
        };
        let value = Bytes::from(serde_json::to_vec(&checkpoint).unwrap_or_default());
        let previous = self.stored.replace(value.clone());
        if previous == self.stored
            || broker
                .set_checkpoint(id, &self.row.number.to_string(), value, previous)
                .await?
        {
            return Ok(());
        }
        Err(Stop::Outdated)
    }
}

impl<C: Sync, H: StreamHandler<C>> Worker<C> for Shard<'_, H> {
    /// New records and the number that expired unread, or `None` for a retry.
    type Batch = Option<(ShardRead, u64)>;
    type Error = Stop;

    const RETRY: RetryPolicy =
        RetryPolicy::new(Duration::from_millis(200), Duration::from_secs(10));

    async fn read(&mut self, config: &C) -> Result<Self::Batch, Stop> {
        if !self.pending.is_empty() {
            return Ok(None);
        }
        let Batching {
            mut limit,
            window,
            in_flight_bytes_max,
        } = self.handler.batching(config);
        limit.bytes = limit
            .bytes
            .min(in_flight_bytes_max.div_ceil(self.shard_count));
        let broker = self.reader.broker;
        let mut source = ShardSource::new(broker, self.row, self.next);
        let read = source.read_batch(limit, WAIT_MAX, window).await?;
        // A removed shard reads as empty forever.
        if read.records.is_empty()
            && broker
                .numbered_stream(self.reader.stream)
                .is_none_or(|stream| stream.shard(self.row.number).is_none())
        {
            return Err(Stop::Outdated);
        }
        Ok(Some((read, source.expired())))
    }

    async fn deliver(&mut self, config: &C, batch: Self::Batch) -> Result<(), Stop> {
        if let Some((read, expired)) = batch {
            self.reader.count_expired(expired);
            (self.next, self.is_at_end) = (read.next, read.at_end);
            self.pending = read
                .records
                .into_iter()
                .map(|record| Pending {
                    record,
                    failures: 0,
                })
                .collect();
        }
        let count = self.pending.len();
        if count > 0 {
            let mut results = self
                .handler
                .handle(config, self.row, &mut self.pending)
                .await
                .into_iter();
            self.pending.retain(|_| results.next().flatten().is_none());
        }
        self.store_checkpoint().await?;
        match self.pending.len() {
            0 if self.is_at_end => Err(Stop::Finished),
            left @ 1.. if left == count => Err(Stop::Unsettled),
            _ => Ok(()),
        }
    }

    async fn report(&mut self, _: &C, stop: Stop) -> Result<(), Stop> {
        matches!(stop, Stop::Unsettled).then_some(()).ok_or(stop)
    }
}
