//! A stream or a table's stream as a pipe's source. A failing record blocks its shard until a limit of the pipe is
//! reached.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use levada_broker::{DropReason, RouteError};
use levada_engine::proto::ShardRow;
use levada_host::delivery::{DeliveryError, Permit, Record, RouteKind};
use levada_host::table_streams::TableStream;
use levada_host::trace::StepKind;
use levada_host::{Host, clock};
use levada_wire::kinesis::{HashKey, ShardId};
use levada_worker::{
    BatchLimit, Disposition, Pending, Position, Settled, ShardBatch, ShardHandler, Start, Stop,
    StreamReader, drain_stream,
};
use serde_json::json;

use crate::event::Event;
use crate::limits::{BATCH_BYTES_MAX, STREAM_BATCH_SIZE_DEFAULT};
use crate::model::{PipeRow, SERVICE};
use crate::pipe::{Pipe, PipeWatch};
use crate::pipeline::{self, Outcome, Unsettled};
use crate::shapes::PipeSourceKinesisStreamParameters as Parameters;

/// During an outage, the checkpoint is stored and the records' age is checked at this interval.
const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(30);
/// A dead letter includes an event up to this size, which fits into a topic's default limit when escaped.
const DEAD_LETTER_EVENT_BYTES_MAX: usize = 100 * 1024;

fn parameters(pipe: &Pipe) -> Parameters {
    pipe.row.stream_parameters().cloned().unwrap_or_default()
}

/// The failure count of a record that must not be retried.
const PERMANENT_FAILURE_COUNT: u32 = u32::MAX;

/// Returns the age or retry limit that a record has exceeded, if any. A maximum age of 0 counts as unset, because
/// deployment tools send it as the default.
fn exceeded_limit(parameters: &Parameters, pending: &Pending, now_ms: u64) -> Option<DropReason> {
    let age_secs = (now_ms.saturating_sub(pending.record.sent_at) / 1_000) as i64;
    match (
        parameters.maximum_retry_attempts,
        parameters.maximum_record_age_in_seconds,
    ) {
        _ if pending.failures == PERMANENT_FAILURE_COUNT => Some(DropReason::Rejected),
        (Some(max @ 0..), _) if i64::from(pending.failures) > max => {
            Some(DropReason::RetriesExhausted)
        }
        (_, Some(max @ 1..)) if age_secs > max => Some(DropReason::Expired),
        _ => None,
    }
}

/// Whether a permanent error ends the retries immediately. With unlimited retries, it does so only if there is a
/// dead-letter destination.
fn ends_retries(row: &PipeRow, parameters: &Parameters, error: &DeliveryError) -> bool {
    error.is_permanent()
        && match parameters.maximum_retry_attempts {
            Some(0..) => error.report.is_some(),
            _ => row.dead_letter_arn().is_some(),
        }
}

pub(super) async fn run(host: Arc<Host>, watch: PipeWatch, row: &PipeRow, stream: u64) {
    let reader = StreamReader {
        id: row.uuid.clone(),
        stream,
        owner: RouteKind::StreamPipe.for_account(row.account()),
        service: SERVICE,
        arn: row.arn.clone(),
    };
    drain_stream(&Arc::clone(&host), reader, watch, Handler { host }).await;
}

struct Handler {
    host: Arc<Host>,
}

impl ShardHandler<PipeWatch> for Handler {
    type Progress = Position;

    fn start(&self, pipe: &Arc<Pipe>, shard: &ShardRow) -> Option<Start<Position>> {
        Some(pipe.row.start(shard.number))
    }

    fn batching(&self, pipe: &Arc<Pipe>) -> (BatchLimit, Duration) {
        let stream = parameters(pipe);
        let records = stream.batch_size.unwrap_or(STREAM_BATCH_SIZE_DEFAULT)
            * stream.parallelization_factor.unwrap_or(1);
        let limit = BatchLimit {
            records: records as usize,
            bytes: BATCH_BYTES_MAX,
        };
        let window_secs = stream.maximum_batching_window_in_seconds.unwrap_or(0);
        (limit, Duration::from_secs(window_secs.into()))
    }

    fn may_read(&self, pipe: &Arc<Pipe>) -> bool {
        let source = pipe.row.source(&self.host);
        pipe.row.report_source(&self.host, source).is_some()
    }

    async fn process(
        &self,
        watch: &PipeWatch,
        pipe: &Arc<Pipe>,
        batch: ShardBatch<'_, Position>,
    ) -> Result<Settled, Stop> {
        let (row, parameters, shard) = (&pipe.row, parameters(pipe), batch.shard);
        let mut records = batch.checkpoint.progress.pending(batch.records);
        let mut results = vec![Disposition::RetryAfter(Duration::ZERO); records.len()];
        let table = TableStream::new(Arc::clone(batch.stream));
        let shard_id = table.as_ref().map_or_else(
            || ShardId(shard.number.into()).to_string(),
            TableStream::shard_id,
        );
        let bytes = records.iter().map(|each| each.record.payload.len()).sum();
        let encode = || -> Vec<_> {
            let event =
                |each: &Pending| Event::from_record(row, table.as_ref(), shard, &each.record);
            records.iter().map(event).collect()
        };
        let expressions = &self.host.expressions;
        let events = expressions.run_encoding(row.account(), bytes, encode).await;
        let key_group_count = parameters.parallelization_factor.unwrap_or(1) as usize;
        let mut key_groups = vec![Vec::new(); key_group_count];
        for (index, pending) in records.iter().enumerate() {
            let Some(reason) = exceeded_limit(&parameters, pending, self.host.now_ms()) else {
                key_groups[HashKey::from_partition_key(&pending.record.group).0 as usize
                    % key_group_count]
                    .push(index);
                continue;
            };
            let origin = (&*shard_id, pending.record.sent_at);
            let Some(settled) = self
                .dead_letter_or_drop(row, &events[index], origin, reason)
                .await
            else {
                break;
            };
            results[index] = Disposition::Settled(settled);
        }
        let key_groups = key_groups.into_iter().map(|key_group| {
            self.process_key_group((watch, pipe, batch.permit), &events, key_group)
        });
        for (index, outcome) in join_all(key_groups).await.concat() {
            let failures = &mut records[index].failures;
            results[index] = match outcome {
                Ok(settled) => Disposition::Settled(settled),
                Err(Unsettled::Deferred) => continue,
                Err(Unsettled::Failed(error)) => {
                    *failures = if ends_retries(row, &parameters, &error) {
                        PERMANENT_FAILURE_COUNT
                    } else {
                        (*failures + 1).min(PERMANENT_FAILURE_COUNT - 1)
                    };
                    Disposition::RetryAfter(error.retry_after().unwrap_or_default())
                }
            };
        }
        Err(batch.checkpoint.progress.settle(&records, &results))
    }

    fn report(&self, pipe: &Arc<Pipe>, error: RouteError) {
        pipe.row.report_source::<()>(&self.host, Err(error.into()));
    }
}

impl Handler {
    /// Processes the events at the indexes in `key_group` in batches, up to the first failure. Bisecting does not count
    /// as a failure.
    async fn process_key_group(
        &self,
        (watch, pipe, permit): (&PipeWatch, &Arc<Pipe>, &Permit),
        events: &[Event],
        mut key_group: Vec<usize>,
    ) -> Vec<(usize, Outcome)> {
        let (parameters, mut results) = (parameters(pipe), Vec::new());
        let mut size = parameters.batch_size.unwrap_or(STREAM_BATCH_SIZE_DEFAULT) as usize;
        while !key_group.is_empty() {
            let indexes: Vec<_> = key_group.drain(..size.min(key_group.len())).collect();
            let batch: Vec<_> = indexes.iter().map(|index| &events[*index]).collect();
            let outcomes =
                pipeline::process(&self.host, watch, pipe, OUTAGE_WAIT_MAX, permit, &batch).await;
            let failures = outcomes
                .iter()
                .filter(|outcome| matches!(outcome, Err(Unsettled::Failed(_))))
                .count();
            let (settled, unsettled): (Vec<_>, Vec<_>) = indexes
                .into_iter()
                .zip(outcomes)
                .partition(|(_, outcome)| outcome.is_ok());
            results.extend(settled);
            if failures > 1
                && pipe.invokes_function()
                && parameters.on_partial_batch_item_failure.is_some()
            {
                size = unsettled.len().div_ceil(2);
                key_group.splice(..0, unsettled.into_iter().map(|(index, _)| index));
            } else if !unsettled.is_empty() {
                results.extend(unsettled);
                break;
            }
        }
        results
    }

    /// Reports a record to the dead-letter destination, or counts it as dropped if there is none.
    async fn dead_letter_or_drop(
        &self,
        row: &PipeRow,
        event: &Event,
        (shard_id, arrived_ms): (&str, u64),
        reason: DropReason,
    ) -> Option<Settled> {
        let condition = if reason == DropReason::Expired {
            "RecordAgeExceeded"
        } else {
            "RetryAttemptsExhausted"
        };
        let kind = row
            .dead_letter_arn()
            .map_or(StepKind::Dropped, |_| StepKind::DeadLettered);
        let span = event.span.map(|parent| {
            self.host
                .tracer
                .step(parent, kind, &row.arn)
                .detail(condition)
                .record()
        });
        let Some(arn) = row.dead_letter_arn() else {
            return Some(Settled::dropped(
                self.host.broker(),
                SERVICE,
                &row.arn,
                reason,
                1,
            ));
        };
        let batch_info = if row.source_service() == "kinesis" {
            "KinesisBatchInfo"
        } else {
            "DDBStreamBatchInfo"
        };
        let body = json!({
            "version": "1.0",
            "timestamp": clock::iso_ms(self.host.now_ms()),
            "context": {"partnerResourceArn": row.arn, "condition": condition},
            batch_info: {
                "shardId": shard_id,
                "startSequenceNumber": event.sequence_number,
                "endSequenceNumber": event.sequence_number,
                "approximateArrivalOfFirstRecord": clock::iso_ms(arrived_ms),
                "approximateArrivalOfLastRecord": clock::iso_ms(arrived_ms),
                "batchSize": 1,
                "streamArn": row.settings.source,
            },
            // Omit a payload with U+FFFE or U+FFFF, which SQS rejects.
            "payload": (event.json.len() <= DEAD_LETTER_EVENT_BYTES_MAX && !event.json.contains(['\u{FFFE}', '\u{FFFF}'])).then_some(&event.json),
        });
        let mut route = row.route(arn);
        // An account at its storage quota must not block the shard.
        route.sender.may_overdraw = true;
        self.host
            .deliver(
                &route,
                Record {
                    span,
                    ..Record::new(body.to_string())
                },
            )
            .await
            .ok()
            .map(|_| Settled::confirmed())
    }
}
