//! Receives, acknowledges and changes the visibility of the records and dead letters of stream queues, and restores
//! dead letters.
//!
//! A receipt handle is valid either for records or for dead letters, whichever was received with it.

use levada_broker::{
    ClaimGuard, GuardedReceive, ReceiveOptions, ReceivedMessage, RecordSet, RouteError,
    StreamQueue, StreamReceipt,
};
use levada_engine::proto::{DeleteResult, VisibilityResult};
use levada_host::{Caller, Failure};
use levada_types::Timestamp;
use levada_types::limits::{QUEUE_RECORDS_MAX, RECORDS_BYTES_MAX, STREAM_QUEUE_WAIT_SECS_DEFAULT};
use levada_wire::protocol::member::Blob;

use super::access::{PolicyTarget, check_access};
use super::context::Context;
use super::opaque_tokens::{Fields, Kind, TokenSigner};
use super::{encryption, queues, trace};
use crate::codec::{
    AcknowledgeDeadLetterQueueRecordsRequest, AcknowledgeQueueRecordsRequest, BatchErrorEntry,
    BatchResultEntry, KinesisError, KinesisErrorKind, QueueRecord, QueueRecordsBatchResponse,
    ReceiptEntry, ReceiveDeadLetterQueueRecordsRequest, ReceiveQueueRecordsRequest,
    ReceiveQueueRecordsResponse, RestoreDeadLetterQueueRecordsRequest, StreamQueueArn,
    UpdateDeadLetterQueueRecordsVisibilityRequest, UpdateQueueRecordsVisibilityRequest,
    VisibilityEntry,
};

type ReceiveResult = Result<ReceiveQueueRecordsResponse, Failure>;
type BatchResult = Result<QueueRecordsBatchResponse, Failure>;

pub(super) async fn receive(
    cx: &Context<'_>,
    request: ReceiveQueueRecordsRequest,
    guard: &mut ClaimGuard,
) -> ReceiveResult {
    let arn = request.queue()?;
    let times = (
        request.wait_time_seconds,
        request.visibility_timeout_seconds,
    );
    receive_from(cx, &arn, RecordSet::Live, request.limit, times, guard).await
}

pub(super) async fn receive_dead_letters(
    cx: &Context<'_>,
    request: ReceiveDeadLetterQueueRecordsRequest,
    guard: &mut ClaimGuard,
) -> ReceiveResult {
    let arn = request.queue()?;
    let times = (
        request.wait_time_seconds,
        request.visibility_timeout_seconds,
    );
    receive_from(cx, &arn, RecordSet::Dead, request.limit, times, guard).await
}

/// Receives records or dead letters. `times` is the wait time and the visibility timeout, in seconds. The claims are
/// stored in `guard`.
async fn receive_from(
    cx: &Context<'_>,
    arn: &StreamQueueArn,
    source: RecordSet,
    limit: Option<i64>,
    times: (Option<i64>, Option<i64>),
    guard: &mut ClaimGuard,
) -> ReceiveResult {
    let queue = queues::usable(cx, arn).await?;
    encryption::check_key(
        cx.host,
        cx.caller,
        &queue.stream,
        encryption::READ_KEY_OPERATIONS,
    )?;
    let limit = limit.and_then(|n| u32::try_from(n).ok());
    let ms = |secs: i64| u64::try_from(secs).unwrap_or(0) * 1_000;
    let options = ReceiveOptions {
        messages_max: limit
            .unwrap_or(QUEUE_RECORDS_MAX)
            .min(records_per_response(&queue)),
        visibility_timeout_ms: times.1.map(ms),
        attempt: None,
        wait_ms: ms(times.0.unwrap_or(i64::from(STREAM_QUEUE_WAIT_SECS_DEFAULT))),
    };
    let authorize = |caller: &Caller| {
        if let Some(queue) = cx.broker.stream_queues().get(queue.row().queue) {
            let (cx, row) = (Context { caller, ..*cx }, queue.row());
            let found = Some((row.policy.as_str(), &row.tags));
            check_access(&cx, PolicyTarget::Queue, arn, arn.account, found)?;
            encryption::check_key(
                cx.host,
                caller,
                &queue.stream,
                encryption::READ_KEY_OPERATIONS,
            )?;
        }
        Ok(())
    };
    let received = tokio::select! {
        biased;
        received = long_poll(cx, &queue, source, options) => received,
        failure = cx.host.until_poll_revoked(cx.caller, authorize) => return Err(failure),
    };
    let GuardedReceive { received, claims } =
        received.map_err(|error| from_route_error(error, arn))?;
    *guard = claims;
    if received.over_limit {
        return Err(KinesisError::new(
            KinesisErrorKind::Throttling,
            "The queue has too many records in flight.",
        )
        .into());
    }
    trace::received(
        cx.host,
        &queue.stream,
        received.messages.iter().map(|message| &message.record),
        || arn.to_string(),
    );
    let (signer, messages) = (cx.token_signer(), received.messages.into_iter());
    // Skip records whose shard expired during the receive.
    let records = messages.filter_map(|message| record(cx, &signer, &queue, source, message));
    Ok(ReceiveQueueRecordsResponse {
        queue_records: records.collect(),
    })
}

/// The number of maximum-size records that fit in one response.
fn records_per_response(queue: &StreamQueue) -> u32 {
    let kib_max = RECORDS_BYTES_MAX as u32 / 1_024;
    (kib_max / queue.stream.row.record_kib_max.max(1)).max(1)
}

/// Waits until there are records, the wait time is over, or the node drains.
async fn long_poll(
    cx: &Context<'_>,
    queue: &StreamQueue,
    source: RecordSet,
    mut options: ReceiveOptions,
) -> Result<GuardedReceive, RouteError> {
    if cx.host.process.is_draining() {
        options.wait_ms = 0;
    }
    tokio::select! {
        biased;
        received = cx.broker.stream_queues().receive(queue, source, options) => received,
        () = cx.host.process.drained(), if !cx.host.process.is_draining() => Ok(GuardedReceive::default()),
    }
}

fn record(
    cx: &Context<'_>,
    signer: &TokenSigner,
    queue: &StreamQueue,
    source: RecordSet,
    message: ReceivedMessage,
) -> Option<QueueRecord> {
    let log = message.receipt.queue;
    let find = |queue: &StreamQueue| {
        let mut shards = queue.stream.row.shards.iter();
        let shard = shards.find(|shard| shard.log == log.0)?;
        Some(levada_host::sequence_number(shard, message.record.position))
    };
    // A shard that was opened during the long poll is missing from `queue`, so fall back to the current catalog row.
    let now = || find(&cx.broker.stream_queues().get(queue.row().queue)?);
    let number = find(queue)
        .filter(|number| number.opened_secs != 0)
        .or_else(now)?;
    let stored = message.record;
    let receipt = StreamReceipt {
        shard: number.shard,
        position: stored.position,
        generation: message.receipt.generation,
    };
    Some(QueueRecord {
        receipt_handle: handle(signer, queue, source, &receipt),
        // The record ID is the sequence number, which is unique in the stream and the same on every queue.
        record_id: number.to_string(),
        partition_key: Some(stored.group).filter(|key| !key.is_empty()),
        data: Blob(stored.payload),
        approximate_arrival_timestamp: Timestamp::from_millis(stored.sent_at).into(),
        first_receive_timestamp: message.first_received_at.into(),
        receive_count: message.receive_count,
    })
}

fn token_kind(source: RecordSet) -> Kind {
    match source {
        RecordSet::Live => Kind::QueueRecord,
        RecordSet::Dead => Kind::DeadLetter,
    }
}

fn handle(
    signer: &TokenSigner,
    queue: &StreamQueue,
    source: RecordSet,
    receipt: &StreamReceipt,
) -> String {
    let numbers = [
        queue.row().queue,
        u64::from(receipt.shard),
        receipt.position,
        u64::from(receipt.generation),
        epoch_of(queue, receipt),
    ];
    let fields = numbers.map(u64::to_be_bytes).concat();
    signer.sign(token_kind(source), &fields)
}

/// Decodes a receipt handle. Returns `None` unless it was issued for this queue and this kind of record (regular or
/// dead letter).
fn decode_receipt(
    signer: &TokenSigner,
    queue: &StreamQueue,
    source: RecordSet,
    handle: &str,
) -> Option<StreamReceipt> {
    let fields = signer.verify(token_kind(source), handle)?;
    let mut fields = Fields(&fields);
    let is_of_queue = fields.u64()? == queue.row().queue;
    let receipt = StreamReceipt {
        shard: u32::try_from(fields.u64()?).ok()?,
        position: fields.u64()?,
        generation: u32::try_from(fields.u64()?).ok()?,
    };
    let is_of_record = fields.u64().unwrap_or(0) == epoch_of(queue, &receipt);
    (is_of_queue && is_of_record).then_some(receipt)
}

fn epoch_of(queue: &StreamQueue, receipt: &StreamReceipt) -> u64 {
    queue
        .stream
        .shard(receipt.shard)
        .map_or(0, |shard| shard.epoch_of(receipt.position))
}

pub(super) async fn acknowledge(
    cx: &Context<'_>,
    request: AcknowledgeQueueRecordsRequest,
) -> BatchResult {
    let arn = request.queue()?;
    acknowledge_in(cx, &arn, RecordSet::Live, request.entries).await
}

pub(super) async fn acknowledge_dead_letters(
    cx: &Context<'_>,
    request: AcknowledgeDeadLetterQueueRecordsRequest,
) -> BatchResult {
    let arn = request.queue()?;
    acknowledge_in(cx, &arn, RecordSet::Dead, request.entries).await
}

async fn acknowledge_in(
    cx: &Context<'_>,
    arn: &StreamQueueArn,
    source: RecordSet,
    entries: Option<Vec<ReceiptEntry>>,
) -> BatchResult {
    let queue = queues::usable(cx, arn).await?;
    let batch = BatchEntries::new(cx, &queue, source, handles(entries));
    let results = cx
        .broker
        .stream_queues()
        .acknowledge(&queue, source, &batch.receipts)
        .await
        .map_err(|error| from_route_error(error, arn))?;
    Ok(batch.into_response(results.into_iter().map(delete_outcome)))
}

pub(super) async fn restore(
    cx: &Context<'_>,
    request: RestoreDeadLetterQueueRecordsRequest,
) -> BatchResult {
    let arn = request.queue()?;
    let queue = queues::usable(cx, &arn).await?;
    let batch = BatchEntries::new(cx, &queue, RecordSet::Dead, handles(request.entries));
    let results = cx
        .broker
        .stream_queues()
        .restore(&queue, &batch.receipts)
        .await
        .map_err(|error| from_route_error(error, &arn))?;
    Ok(batch.into_response(results.into_iter().map(delete_outcome)))
}

pub(super) async fn change_visibility(
    cx: &Context<'_>,
    request: UpdateQueueRecordsVisibilityRequest,
) -> BatchResult {
    let arn = request.queue()?;
    change_visibility_in(cx, &arn, RecordSet::Live, request.entries).await
}

pub(super) async fn change_dead_letter_visibility(
    cx: &Context<'_>,
    request: UpdateDeadLetterQueueRecordsVisibilityRequest,
) -> BatchResult {
    let arn = request.queue()?;
    change_visibility_in(cx, &arn, RecordSet::Dead, request.entries).await
}

async fn change_visibility_in(
    cx: &Context<'_>,
    arn: &StreamQueueArn,
    source: RecordSet,
    entries: Option<Vec<VisibilityEntry>>,
) -> BatchResult {
    let queue = queues::usable(cx, arn).await?;
    let entries = entries.unwrap_or_default();
    let timeouts: Vec<u64> = entries
        .iter()
        .map(|entry| u64::try_from(entry.visibility_timeout_seconds.unwrap_or(0)).unwrap_or(0))
        .collect();
    let handles = entries.into_iter().map(|entry| entry.receipt_handle);
    let batch = BatchEntries::new(cx, &queue, source, handles);
    let changes = batch.receipts.iter().zip(&batch.handle_indexes);
    let changes: Vec<(StreamReceipt, u64)> = changes
        .map(|(receipt, index)| (*receipt, timeouts[*index] * 1_000))
        .collect();
    let results = cx
        .broker
        .stream_queues()
        .change_visibility(&queue, source, &changes)
        .await
        .map_err(|error| from_route_error(error, arn))?;
    Ok(batch.into_response(results.into_iter().map(visibility_outcome)))
}

fn handles(entries: Option<Vec<ReceiptEntry>>) -> impl Iterator<Item = Option<String>> {
    let entries = entries.unwrap_or_default().into_iter();
    entries.map(|entry| entry.receipt_handle)
}

/// The entries of a request: all handles, and the receipts of the valid ones.
struct BatchEntries {
    handles: Vec<String>,
    receipts: Vec<StreamReceipt>,
    /// The index in `handles` of each receipt.
    handle_indexes: Vec<usize>,
}

impl BatchEntries {
    fn new(
        cx: &Context<'_>,
        queue: &StreamQueue,
        source: RecordSet,
        handles: impl Iterator<Item = Option<String>>,
    ) -> Self {
        let signer = cx.token_signer();
        let mut entries = Self {
            handles: Vec::new(),
            receipts: Vec::new(),
            handle_indexes: Vec::new(),
        };
        for handle in handles {
            let handle = handle.unwrap_or_default();
            if let Some(receipt) = decode_receipt(&signer, queue, source, &handle) {
                entries.handle_indexes.push(entries.handles.len());
                entries.receipts.push(receipt);
            }
            entries.handles.push(handle);
        }
        entries
    }

    /// Builds the response, with one entry per receipt handle, from the results for the valid receipts.
    fn into_response(
        self,
        results: impl Iterator<Item = Result<(), KinesisError>>,
    ) -> QueueRecordsBatchResponse {
        let invalid = "The receipt handle is not valid for this queue and operation.";
        let mut outcomes: Vec<Result<(), KinesisError>> =
            vec![Err(KinesisError::invalid_argument(invalid)); self.handles.len()];
        for (index, result) in self.handle_indexes.iter().zip(results) {
            outcomes[*index] = result;
        }
        let mut response = QueueRecordsBatchResponse::default();
        for (receipt_handle, result) in self.handles.into_iter().zip(outcomes) {
            match result {
                Ok(()) => response
                    .successful
                    .push(BatchResultEntry { receipt_handle }),
                Err(error) => response.failed.push(BatchErrorEntry {
                    receipt_handle,
                    error_code: error.kind.name(),
                    error_message: Some(error.message.into_owned()),
                }),
            }
        }
        response
    }
}

fn stale_receipt_error() -> KinesisError {
    KinesisError::new(
        KinesisErrorKind::ResourceNotFound,
        "The receipt handle is no longer valid: the record has been removed from the queue, dead-lettered or restored.",
    )
}

fn delete_outcome(result: DeleteResult) -> Result<(), KinesisError> {
    match result {
        DeleteResult::Deleted => Ok(()),
        DeleteResult::NotFound | DeleteResult::Expired => Err(stale_receipt_error()),
    }
}

fn visibility_outcome(result: VisibilityResult) -> Result<(), KinesisError> {
    match result {
        VisibilityResult::Changed => Ok(()),
        VisibilityResult::NotFound => Err(stale_receipt_error()),
        VisibilityResult::NotInFlight | VisibilityResult::TooLong => {
            Err(KinesisError::invalid_argument(
                "The record is no longer in flight for this receipt handle: its visibility timeout has expired.",
            ))
        }
    }
}

/// Converts a routing error. The queue actions have their own exception for throttling.
fn from_route_error(error: RouteError, arn: &StreamQueueArn) -> Failure {
    match error {
        RouteError::NoSuchQueue | RouteError::NoSuchStream => queues::not_found(arn).into(),
        RouteError::Overloaded => {
            KinesisError::new(KinesisErrorKind::Throttling, "Rate exceeded").into()
        }
        other => other.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use levada_broker::Stream;
    use levada_engine::proto::{StreamQueueRow, StreamRow};

    use super::*;

    fn queue(number: u64) -> StreamQueue {
        let row = StreamRow {
            account: "000000000000".into(),
            region: "eu-west-3".into(),
            queues: vec![StreamQueueRow {
                queue: number,
                ..StreamQueueRow::default()
            }],
            ..StreamRow::default()
        };
        let stream = Stream::from_row(row).expect("valid names");
        StreamQueue::find(Arc::new(stream), |_| true).expect("a queue")
    }

    #[test]
    fn receipt_handle_is_valid_only_for_its_queue_and_record_kind() {
        let signer = TokenSigner::from_cluster_id(1);
        let receipt = StreamReceipt {
            shard: 3,
            position: 1 << 40,
            generation: 7,
        };
        let text = handle(&signer, &queue(4), RecordSet::Live, &receipt);
        assert!(text.len() <= levada_types::limits::STREAM_RECEIPT_LEN_MAX);
        let open =
            |queue: &StreamQueue, source, text: &str| decode_receipt(&signer, queue, source, text);
        assert_eq!(open(&queue(4), RecordSet::Live, &text), Some(receipt));
        assert_eq!(open(&queue(4), RecordSet::Dead, &text), None);
        assert_eq!(open(&queue(6), RecordSet::Live, &text), None);
        assert_eq!(open(&queue(4), RecordSet::Live, &text[1..]), None);
        let of_another = handle(
            &TokenSigner::from_cluster_id(2),
            &queue(4),
            RecordSet::Live,
            &receipt,
        );
        assert_eq!(open(&queue(4), RecordSet::Live, &of_another), None);
    }
}
