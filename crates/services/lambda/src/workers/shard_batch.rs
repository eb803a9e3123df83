//! Turns the records of a shard into batches: deaggregates, filters, and ends each batch at the size limit of an event.
//!
//! Batches are produced on demand, because one aggregated record can hold millions of user records.

use std::iter::Peekable;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use levada_engine::proto::{self, ShardRow};
use levada_host::Host;
use levada_host::expressions::Budget;
use levada_host::table_streams::Cause;
use levada_host::trace::{SpanContext, StepKind};
use levada_wire::kinesis::aggregated;
use levada_worker::{Failures, RetryPolicy};
use serde::Serialize;
use serde_json::Value;

use crate::format::{iso_time, new_id, to_json};
use crate::limits::{BATCH_EVENT_BYTES_MAX, WINDOW_STATE_BYTES_MAX};
use crate::model::mapping::SourceKind;
use crate::model::version::version_of;
use crate::workers::checkpoint::Failed;
use crate::workers::context::MappingConfig;
use crate::workers::filters;
use crate::workers::invocation_record::{RecordHeader, RequestContext, ResponseContext};
use crate::workers::stream_event::{
    BatchInfo, EventRecord, FailureRecord, KinesisData, SourceBatch, SourceRecord, StreamEvent,
    TimeWindowInfo, WindowContext,
};
use crate::{recursion, trace};

/// The values of `requestContext.condition` in a failure record.
pub(crate) const AGE_EXCEEDED: &str = "RecordAgeExceeded";
pub(crate) const RETRIES_EXHAUSTED: &str = "RetryAttemptsExhausted";
/// The delays between attempts with the same batch.
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_millis(200), Duration::from_secs(60)).without_jitter();
/// Kinesis's limit for a partition key. An aggregate with a longer one is malformed, and is delivered whole.
const KEY_CHARS_MAX: usize = 256;
/// Bytes of an event outside its records and its window's state.
const ENVELOPE_BYTES: usize = 1_024;
/// A record's timestamp may be this much longer than that of the first record.
const TIMESTAMP_SLACK_BYTES: usize = 4;

/// A stream record, after deaggregation.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) position: u64,
    pub(crate) number: Arc<str>,
    key: Arc<str>,
    data: Bytes,
    pub(crate) at_ms: u64,
    pub(crate) span: Option<SpanContext>,
    /// The trace header of the function that changed a table, or empty.
    trace: String,
    /// Whether a table's time to live deleted the item.
    is_expiry: bool,
    /// Whether this is the first user record of its stream record. Only a KPL aggregate has more than one.
    is_first: bool,
}

impl Record {
    /// Converts the record to its form in a Lambda event.
    pub(crate) fn to_event<'a>(
        &'a self,
        config: &'a MappingConfig,
        shard: &str,
    ) -> SourceRecord<'a> {
        match &config.table {
            Some(table) => SourceRecord::Table(table.event_from_fields(
                self.position,
                self.at_ms,
                &self.data,
                self.is_expiry,
            )),
            None => {
                SourceRecord::Stream(self.event_with_content(config, shard, &self.key, &self.data))
            }
        }
    }

    fn event_with_content<'a>(
        &'a self,
        config: &'a MappingConfig,
        shard: &str,
        key: &'a str,
        data: &[u8],
    ) -> EventRecord<'a> {
        EventRecord {
            kinesis: KinesisData {
                kinesis_schema_version: "1.0",
                partition_key: key,
                sequence_number: &self.number,
                data: BASE64_STANDARD.encode(data),
                approximate_arrival_timestamp: self.at_ms as f64 / 1_000.0,
            },
            event_source: "aws:kinesis",
            event_version: "1.0",
            event_id: format!("{shard}:{}", self.number),
            event_name: "aws:kinesis:record",
            invoke_identity_arn: &config.identity_arn,
            aws_region: config.key.region.as_str(),
            event_source_arn: &config.mapping.source_arn,
        }
    }

    /// Bytes of the encoded key and data.
    fn content_bytes(&self) -> usize {
        Value::from(&*self.key).to_string().len() + self.data.len().div_ceil(3) * 4
    }

    /// Builds the value that filter patterns are matched against. The members of `kinesis` are also at the top level,
    /// and binary data is matched as its base64 text.
    fn filter_input(&self, config: &MappingConfig, shard: &str, budget: &Budget) -> Option<Value> {
        #[derive(Serialize)]
        struct FlattenedRecord<'a> {
            #[serde(flatten)]
            record: &'a EventRecord<'a>,
            #[serde(flatten)]
            kinesis: &'a KinesisData<'a>,
        }
        if config.table.is_some() {
            return filters::whole_event(&to_json(&self.to_event(config, shard)), budget);
        }
        let record = &self.event_with_content(config, shard, &self.key, &[]);
        let kinesis = &record.kinesis;
        let record = serde_json::to_value(FlattenedRecord { record, kinesis }).unwrap_or_default();
        match std::str::from_utf8(&self.data) {
            Ok(text) => filters::event("data", text, record, budget),
            Err(_) => filters::event("data", &BASE64_STANDARD.encode(&self.data), record, budget),
        }
    }
}

/// Produces the batches of one key group.
pub(crate) struct Batcher {
    config: Arc<MappingConfig>,
    shard: String,
    records: Peekable<Box<dyn Iterator<Item = Record> + Send>>,
    failed: Option<Failed>,
}

impl Batcher {
    /// `failed` is the key group's last failed batch, which retains its attempt count and gains no records.
    pub(crate) fn new(
        config: &Arc<MappingConfig>,
        row: &ShardRow,
        records: Vec<proto::Record>,
        failed: Option<Failed>,
    ) -> Self {
        let (shard, row) = (row.number, row.clone());
        // As on AWS, only a consumer's mapping deaggregates.
        let is_consumer = config.mapping.source == SourceKind::Consumer;
        let table = config.table.clone();
        let records =
            records.into_iter().flat_map(move |record| {
                let (position, at_ms) = (record.position, record.sent_at);
                // Only the first user record of an aggregate is traced.
                let cause = Cause::from_record(&record);
                let (mut span, trace, is_expiry) =
                    (cause.span, cause.trace.to_owned(), cause.is_expiry);
                let number: Arc<str> = match &table {
                    Some(table) => table.sequence_number(position).into(),
                    None => levada_host::sequence_number(&row, position)
                        .to_string()
                        .into(),
                };
                let parts = is_consumer.then(|| aggregated::user_records(&record.payload));
                let parts = parts
                    .flatten()
                    .filter(|parts| parts.longest_key() <= KEY_CHARS_MAX);
                let whole = parts
                    .is_none()
                    .then(|| (record.group.into(), record.payload));
                parts.into_iter().flatten().chain(whole).enumerate().map(
                    move |(index, (key, data))| Record {
                        is_first: index == 0,
                        position,
                        number: Arc::clone(&number),
                        key,
                        data,
                        at_ms,
                        span: span.take(),
                        trace: trace.clone(),
                        is_expiry,
                    },
                )
            });
        let records: Box<dyn Iterator<Item = Record> + Send> = Box::new(records);
        Self {
            config: Arc::clone(config),
            shard: config.shard_id(shard),
            records: records.peekable(),
            failed,
        }
    }

    /// The position of the first record that no batch has taken yet.
    pub(crate) fn position(&mut self) -> Option<u64> {
        self.records.peek().map(|record| record.position)
    }

    /// The next batch. Its records share a tumbling window. A record that exceeds the size limit is delivered alone.
    pub(crate) async fn next_batch(&mut self, host: &Host) -> Option<Batch> {
        let (config, mapping) = (&self.config, &self.config.mapping);
        let window = |record: &Record| {
            record
                .at_ms
                .checked_div(u64::from(mapping.tumbling_secs) * 1_000)
        };
        let state_bytes = if mapping.tumbling_secs > 0 {
            WINDOW_STATE_BYTES_MAX
        } else {
            0
        };
        let (mut bytes, mut overhead, mut last) = (ENVELOPE_BYTES + state_bytes, 0, u64::MAX);
        let (mut batch, mut filtered) = (Batch::default(), 0);
        while batch.records.len() < mapping.batch_size.max(1) as usize
            && let Some(record) = self.records.peek()
        {
            let matches = |record: &Record, budget: &Budget| {
                config
                    .filters
                    .matches(record.filter_input(config, &self.shard, budget), budget)
            };
            if !config.filters.is_empty()
                && host
                    .expressions
                    .filter(config.key.account, std::slice::from_ref(record), matches)
                    .await
                    == [false]
            {
                config.trace_rejection(host, record.span, |budget| {
                    record.filter_input(config, &self.shard, budget)
                });
                filtered += 1;
                self.records.next();
                tokio::task::coop::consume_budget().await;
                continue;
            }
            if batch.records.is_empty() {
                overhead = to_json(&record.event_with_content(config, &self.shard, "", &[])).len()
                    + TIMESTAMP_SLACK_BYTES;
                if let Some(failed) = self
                    .failed
                    .take()
                    .filter(|failed| failed.from == record.position)
                {
                    (batch.attempts, last) = (failed.attempts, failed.to);
                    batch.is_function_error = !failed.is_partial;
                }
            }
            bytes += match config.table {
                Some(_) => to_json(&record.to_event(config, &self.shard)).len() + 1,
                None => overhead + record.content_bytes(),
            };
            if let Some(first) = batch.records.first()
                && (bytes > BATCH_EVENT_BYTES_MAX
                    || record.position > last
                    || window(first) != window(record))
            {
                break;
            }
            batch.records.extend(self.records.next());
        }
        config.count_filtered(host, filtered);
        (!batch.records.is_empty()).then_some(batch)
    }
}

/// The records of one invocation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batch {
    pub(crate) records: Vec<Record>,
    pub(crate) attempts: u32,
    /// The id and the executed version of the last invocation. Empty until this worker has made one.
    pub(crate) request_id: String,
    pub(crate) version: String,
    /// Whether the last invocation raised an error or timed out, as opposed to reporting failed items.
    pub(crate) is_function_error: bool,
}

impl Batch {
    pub(crate) fn data_bytes(&self) -> usize {
        self.records.iter().map(|record| record.data.len()).sum()
    }

    pub(crate) fn spans(&self) -> Vec<Option<SpanContext>> {
        self.records.iter().map(|record| record.span).collect()
    }

    /// Returns the trace header with the fewest invocations of this function, so that recursion detection does not
    /// mistake unrelated records for a loop.
    pub(crate) fn trace(&self, config: &MappingConfig) -> &str {
        let traces = self.records.iter().map(|record| record.trace.as_str());
        traces
            .min_by_key(|trace| recursion::depth(trace, &config.key))
            .unwrap_or_default()
    }

    /// Records that the mapping has given up on the batch.
    pub(crate) fn trace_abandoned(&self, host: &Host, config: &MappingConfig, condition: &str) {
        let (kind, detail) = match config.mapping.on_failure.as_deref() {
            None | Some("") => (
                StepKind::Dropped,
                format!("{condition}. The mapping has no failure destination."),
            ),
            Some(arn) => (
                StepKind::DeadLettered,
                format!("{condition}. The batch was reported to {arn}."),
            ),
        };
        trace::record(
            host,
            &config.key,
            self.spans().into_iter().flatten(),
            kind,
            &detail,
        );
    }

    /// Whether a checkpoint can restore the batch, so that its records need not stay in memory.
    pub(crate) fn is_resumable(&self) -> bool {
        self.records.first().is_some_and(|record| record.is_first)
    }

    pub(crate) fn arrival_ms(&self) -> Option<u64> {
        self.records.first().map(|record| record.at_ms)
    }

    /// The batch's entry in a checkpoint after a failure.
    pub(crate) fn failed(&self) -> Option<Failed> {
        Some(Failed {
            from: self.records.first()?.position,
            to: self.records.last()?.position,
            attempts: self.attempts,
            is_partial: !self.is_function_error,
        })
    }

    /// Whether the mapping allows no further attempt.
    pub(crate) fn is_exhausted(&self, retries_max: Option<u32>) -> bool {
        RETRY
            .with_retries(retries_max)
            .next(Failures::new(self.attempts, Duration::ZERO))
            .is_err()
    }

    /// The delay before the next attempt.
    pub(crate) fn pause(&self) -> Duration {
        RETRY.delay(self.attempts)
    }

    /// The message for the mapping's failure destination. The last invocation of a window has no records.
    pub(crate) fn failure_record(
        &self,
        config: &MappingConfig,
        shard: &str,
        condition: &str,
        window: Option<WindowContext>,
        with_payload: bool,
        now_ms: u64,
    ) -> String {
        let (first, last) = (self.records.first(), self.records.last());
        // This worker may not have invoked the function with the batch.
        let (groups, unused_id) = (config.worker_groups(), new_id());
        let (request_id, version) = match &*self.request_id {
            "" => (&*unused_id, version_of(&groups)),
            id => (id, &*self.version),
        };
        let header = RecordHeader {
            version: "1.0",
            timestamp: iso_time(now_ms),
            request_context: RequestContext {
                request_id,
                function_arn: config
                    .key
                    .qualified_arn(config.mapping.qualifier.as_deref()),
                condition,
                // AWS counts one invocation for records that expired before their first.
                approximate_invoke_count: self.attempts.max((condition == AGE_EXCEEDED).into()),
            },
            response_context: (condition == RETRIES_EXHAUSTED).then(|| ResponseContext {
                status_code: 200,
                executed_version: version,
                function_error: Some(self.is_function_error.then_some("Unhandled")),
            }),
        };
        let (source_batch, time): (fn(_) -> _, fn(_) -> _) = match config.table {
            Some(_) => (SourceBatch::Table, levada_host::clock::iso),
            None => (SourceBatch::Stream, iso_time),
        };
        to_json(&FailureRecord {
            header,
            batch_info: source_batch(BatchInfo {
                shard_id: shard,
                start_sequence_number: first.map(|record| &*record.number),
                end_sequence_number: last.map(|record| &*record.number),
                approximate_arrival_of_first_record: first.map(|record| time(record.at_ms)),
                approximate_arrival_of_last_record: last.map(|record| time(record.at_ms)),
                batch_size: self.records.len(),
                stream_arn: &config.mapping.source_arn,
            }),
            time_window_info: window.as_ref().map(|context| TimeWindowInfo {
                window: context.window.clone(),
            }),
            payload: with_payload.then(|| {
                let records = self
                    .records
                    .iter()
                    .map(|record| record.to_event(config, shard))
                    .collect();
                to_json(&StreamEvent { records, window })
            }),
        })
    }
}
