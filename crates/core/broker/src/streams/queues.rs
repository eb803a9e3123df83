//! Queues on streams, which deliver a stream's records with queue semantics. Such a queue has state for every shard of
//! its stream, in the shard's partition. Receives take the same path as those of other queues.

use std::sync::Arc;

use futures::future::BoxFuture;
use levada_engine::proto::{
    self, DeleteResult, ReceiptRef, Resolution, StreamQueueRow, StreamStatus, VisibilityResult,
    command, outcome,
};
use levada_router::RouteError;
use levada_types::limits::RECORDS_BYTES_MAX;
use levada_types::{AccountId, PartitionId, Region, ResourceId, boxed};

use crate::broker::{Broker, StreamQueues};
use crate::model::{PartitionSet, ReceiveOptions, ReceivedMessage, Stream};
use crate::queues::{GuardedReceive, Source, by_partition, restore_request_order};

/// A queue and the stream that it consumes.
#[derive(Clone, Debug)]
pub struct StreamQueue {
    /// The stream that the queue consumes.
    pub stream: Arc<Stream>,
    /// The index of the queue in the stream's row.
    index: usize,
}

/// Selects a queue's live records or its dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RecordSet {
    /// The records that have not become dead letters.
    Live,
    /// The dead letters: records that were received too often.
    Dead,
}

/// The decoded receipt handle of a queue on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamReceipt {
    /// The shard's number.
    pub shard: u32,
    /// The record's position in the shard.
    pub position: u64,
    /// Identifies the receive that issued the receipt.
    pub generation: u32,
}

impl StreamQueue {
    /// Finds the first queue of a stream that satisfies `matches`.
    pub fn find(stream: Arc<Stream>, matches: impl Fn(&StreamQueueRow) -> bool) -> Option<Self> {
        let index = stream.row.queues.iter().position(matches)?;
        Some(Self { stream, index })
    }

    /// The queue's row.
    pub fn row(&self) -> &StreamQueueRow {
        &self.stream.row.queues[self.index]
    }

    /// The queue ID under which the live records or the dead letters are claimed and polled.
    fn id(&self, record_set: RecordSet) -> ResourceId {
        ResourceId(match record_set {
            RecordSet::Live => self.row().queue,
            RecordSet::Dead => self.row().queue + 1,
        })
    }
}

/// Whether records can be received from the queue: it is not being created or deleted.
fn is_in_use(row: &StreamQueueRow) -> bool {
    matches!(row.status(), StreamStatus::Active | StreamStatus::Updating)
}

/// A queue on a stream as a message source. Its partitions are looked up each time, because resharding changes them.
struct StreamQueueSource<'a> {
    broker: &'a Broker,
    queue: &'a StreamQueue,
    id: ResourceId,
}

impl Source for StreamQueueSource<'_> {
    fn partition_set(&self) -> PartitionSet {
        let now = self.broker.stream_queues().get(self.queue.row().queue);
        let stream = now.as_ref().map_or(&self.queue.stream, |now| &now.stream);
        partition_set_of(stream, self.id)
    }

    fn reconfigure<'a>(
        &'a self,
        broker: &'a Broker,
        partition: PartitionId,
    ) -> BoxFuture<'a, Result<(), RouteError>> {
        Box::pin(
            broker
                .stream_queues()
                .reconfigure_stream_queue(self.queue.row().queue, partition),
        )
    }
}

impl StreamQueues {
    /// Finds a queue by ID. If it is missing or not in use, catches up with the catalog's leader and tries again.
    #[boxed]
    pub async fn find(&self, queue: u64) -> Result<Option<StreamQueue>, RouteError> {
        let found = self.get(queue);
        if found.as_ref().is_some_and(|found| is_in_use(found.row())) {
            return Ok(found);
        }
        self.router.catch_up_catalog().await?;
        Ok(self.get(queue))
    }

    /// Finds a queue by ID in the local catalog.
    pub fn get(&self, queue: u64) -> Option<StreamQueue> {
        let catalog = self.router.catalog();
        let (account, region, name) = catalog.read(|catalog| {
            let (stream, row) = catalog.stream_queue(queue)?;
            let matches = row.queue == queue;
            matches.then(|| {
                (
                    stream.account.clone(),
                    stream.region.clone(),
                    stream.name.clone(),
                )
            })
        })?;
        let region = region.parse().ok()?;
        let stream = self
            .streams()
            .find_local(account.parse().ok()?, &region, &name)?;
        StreamQueue::find(stream, |row| row.queue == queue)
    }

    /// Lists up to `max` queues of an account and region whose names follow `after` and whose streams match
    /// `is_selected`, ordered by name.
    pub fn list(
        &self,
        account: AccountId,
        region: &Region,
        after: Option<&str>,
        max: usize,
        is_selected: impl Fn(&proto::StreamRow) -> bool,
    ) -> Vec<StreamQueue> {
        let rows: Vec<u64> = self.router.catalog().read(|catalog| {
            let account = account.to_string();
            let found =
                catalog.stream_queues_after(&account, region.as_str(), after, max, is_selected);
            found.into_iter().map(|(_, row)| row.queue).collect()
        });
        let queues = rows.into_iter().filter_map(|queue| self.get(queue));
        queues.collect()
    }

    /// Claims records, and waits up to `wait_ms` for the first one. Dropping the future or its result releases them.
    /// The `queue` field of each receipt is the shard's log.
    #[boxed]
    pub async fn receive(
        &self,
        queue: &StreamQueue,
        record_set: RecordSet,
        options: ReceiveOptions,
    ) -> Result<GuardedReceive, RouteError> {
        let source = StreamQueueSource {
            broker: self,
            queue,
            id: queue.id(record_set),
        };
        let mut guarded = self.queues().receive_from(&source, options).await?;
        let messages = &mut guarded.received.messages;
        // The leader omits tiered records from its response, and records that exceed the response's size limit.
        let is_omitted = |message: &ReceivedMessage| message.record.position == 0;
        let omitted = messages.iter_mut().filter(|message| is_omitted(message));
        let reads = omitted.map(|message| async move {
            let receipt = message.receipt;
            match self
                .read_shard_record(receipt.queue, receipt.position)
                .await
            {
                Err(error @ RouteError::TierUnreadable(_)) => return Some(error),
                read => message.record = read.ok().flatten().unwrap_or_default(),
            }
            None
        });
        let errors = futures::future::join_all(reads).await;
        // Unreadable records stay hidden until their visibility timeout, so that later records can be received.
        for ReceivedMessage { receipt, .. } in messages.extract_if(.., |m| is_omitted(m)) {
            guarded
                .claims
                .resolve(receipt.queue.0, receipt.position, Resolution::Uncount);
        }
        match errors.into_iter().flatten().last() {
            Some(error) if messages.is_empty() => Err(error),
            _ => Ok(guarded),
        }
    }

    async fn read_shard_record(
        &self,
        log: ResourceId,
        position: u64,
    ) -> Result<Option<proto::Record>, RouteError> {
        let shard = self.router.catalog().read(|catalog| {
            let found = catalog.shard_of(log);
            found.map(|(_, shard)| shard.clone())
        });
        let shard = shard.ok_or(RouteError::NoSuchStream)?;
        let read = self
            .streams()
            .read_shard(&shard, position, 1, RECORDS_BYTES_MAX);
        let record = read.await?.records.into_iter().next();
        Ok(record.filter(|record| record.position == position))
    }

    /// Acknowledges records, which are not received again; results are in the order of the receipts.
    #[boxed]
    pub async fn acknowledge(
        &self,
        queue: &StreamQueue,
        record_set: RecordSet,
        receipts: &[StreamReceipt],
    ) -> Result<Vec<DeleteResult>, RouteError> {
        let id = queue.id(record_set).0;
        let delete = |receipts| {
            command::Kind::Delete(proto::Delete {
                queue: id,
                receipts,
            })
        };
        self.propose_for_receipts(queue, receipts, delete).await
    }

    /// Makes dead letters receivable again; results are in the order of the receipts.
    #[boxed]
    pub async fn restore(
        &self,
        queue: &StreamQueue,
        receipts: &[StreamReceipt],
    ) -> Result<Vec<DeleteResult>, RouteError> {
        let queue_number = queue.row().queue;
        let restore = |receipts| {
            command::Kind::RestoreRecords(proto::RestoreRecords {
                queue: queue_number,
                receipts,
            })
        };
        self.propose_for_receipts(queue, receipts, restore).await
    }

    async fn propose_for_receipts(
        &self,
        queue: &StreamQueue,
        receipts: &[StreamReceipt],
        command: impl Fn(Vec<ReceiptRef>) -> command::Kind,
    ) -> Result<Vec<DeleteResult>, RouteError> {
        let found = receipts.iter().map(|r| (receipt_partition(queue, r), *r));
        let groups = by_partition(found);
        let all = groups.iter().map(|(partition, receipts)| {
            let references = receipts
                .iter()
                .map(|(_, r)| receipt_ref(queue, r))
                .collect();
            let kind = command(references);
            async move {
                match self
                    .propose_to_stream_queue(queue, *partition, kind)
                    .await?
                {
                    outcome::Kind::Delete(outcome) => Ok(outcome.results),
                    _ => Err(RouteError::Unavailable),
                }
            }
        });
        let results = futures::future::try_join_all(all).await?;
        Ok(restore_request_order(
            receipts.len(),
            groups.values(),
            results,
            |r| DeleteResult::try_from(r).unwrap_or(DeleteResult::NotFound),
        ))
    }

    /// Sets visibility timeouts, in milliseconds from now; results are in the order of the receipts.
    #[boxed]
    pub async fn change_visibility(
        &self,
        queue: &StreamQueue,
        record_set: RecordSet,
        changes: &[(StreamReceipt, u64)],
    ) -> Result<Vec<VisibilityResult>, RouteError> {
        let found = changes
            .iter()
            .map(|(r, ms)| (receipt_partition(queue, r), (*r, *ms)));
        let groups = by_partition(found);
        let all = groups.iter().map(|(partition, changes)| {
            let changes = changes
                .iter()
                .map(|(_, (receipt, ms))| proto::NewVisibility {
                    is_renewal: false,
                    receipt: Some(receipt_ref(queue, receipt)),
                    visibility_timeout_ms: *ms,
                });
            let kind = command::Kind::ChangeVisibility(proto::ChangeVisibility {
                queue: queue.id(record_set).0,
                changes: changes.collect(),
            });
            async move {
                match self
                    .propose_to_stream_queue(queue, *partition, kind)
                    .await?
                {
                    outcome::Kind::ChangeVisibility(outcome) => Ok(outcome.results),
                    _ => Err(RouteError::Unavailable),
                }
            }
        });
        let results = futures::future::try_join_all(all).await?;
        Ok(restore_request_order(
            changes.len(),
            groups.values(),
            results,
            |r| VisibilityResult::try_from(r).unwrap_or(VisibilityResult::NotFound),
        ))
    }

    /// Proposes a command for a queue on a stream. See [`Self::propose_to_queue`].
    async fn propose_to_stream_queue(
        &self,
        queue: &StreamQueue,
        partition: PartitionId,
        kind: command::Kind,
    ) -> Result<outcome::Kind, RouteError> {
        let source = StreamQueueSource {
            broker: self,
            queue,
            id: queue.id(RecordSet::Live),
        };
        self.queues()
            .propose_to_queue(&source, partition, kind)
            .await
    }

    /// Configures the shards in a partition that lacks the queue. Fails if the queue was deleted.
    async fn reconfigure_stream_queue(
        &self,
        queue: u64,
        partition: PartitionId,
    ) -> Result<(), RouteError> {
        self.router.catch_up_catalog().await?;
        let found = self.router.catalog().read(|catalog| {
            let (stream, row) = catalog.stream_queue(queue)?;
            is_in_use(row).then(|| stream.clone())
        });
        let stream = found.ok_or(RouteError::NoSuchQueue)?;
        let shards = stream.shards.iter();
        let here = shards.filter(|shard| shard.partition == partition.0);
        for shard in here {
            self.streams().configure_shard(&stream, shard).await?;
        }
        Ok(())
    }
}

/// The distinct partitions of the stream's shards, those of the oldest shards first.
fn partition_set_of(stream: &Stream, id: ResourceId) -> PartitionSet {
    let mut partitions: Vec<PartitionId> = Vec::new();
    for shard in stream.shards() {
        let partition = PartitionId(shard.partition);
        if !partitions.contains(&partition) {
            partitions.push(partition);
        }
    }
    PartitionSet {
        id,
        version: 0,
        partitions,
    }
}

/// The partition of a receipt's record. For an expired shard, it is the partition of the stream's first shard, which
/// reports the record as not found.
fn receipt_partition(queue: &StreamQueue, receipt: &StreamReceipt) -> PartitionId {
    let shard = queue.stream.shard(receipt.shard);
    let shard = shard.or_else(|| queue.stream.shards().next());
    shard.map_or(PartitionId(u32::MAX), |shard| PartitionId(shard.partition))
}

fn receipt_ref(queue: &StreamQueue, receipt: &StreamReceipt) -> ReceiptRef {
    let shard = queue.stream.shard(receipt.shard);
    ReceiptRef {
        position: receipt.position,
        generation: receipt.generation,
        log: shard.map_or(0, |shard| shard.log),
    }
}
