//! Makes one attempt to deliver a sealed batch: its backup, its processors, then its destination.

use bytes::Bytes;
use futures::future::{FutureExt as _, try_join_all};
use levada_broker::SampleKind;
use levada_host::delivery::Permit;
use levada_host::trace::StepKind;
use levada_outbound::FUNCTION_NOT_FOUND;

use crate::destination::Destination;
use crate::error_record::Details;
use crate::model::{Progress, SealedBatch};
use crate::processors::function::{self, CONCURRENT_INVOCATIONS, Function, Invoker};
use crate::processors::{Processors, RecordFormat, SUBRECORDS_MAX, decompression};
use crate::record::{KINESIS_KEY_BYTES_MAX, Record};
use crate::workers::bucket;
use crate::workers::context::{BATCH_KEY_BYTES_MAX, BATCH_RECORDS_MAX, MIB};
use crate::workers::output::{ERROR_OBJECT_BYTES, Output};
use crate::workers::reader::{ReadOutcome, read};
use crate::workers::retry::{AttemptError, Attempts, Updates};
use crate::workers::source::Source;
use crate::workers::trace::AttemptTrace;

/// Memory for a record besides its data: its allocation, and its entries in the lists of each stage.
const RECORD_OVERHEAD_BYTES: u64 = 256;
/// Memory for a record's line in the error output or in a response, besides its data.
const LINE_OVERHEAD_BYTES: u64 = 4_096;
/// Memory for the event and the response of an invocation.
const INVOCATION_MEMORY_BYTES: u64 = 16 * MIB;
/// Memory for a Parquet file beyond the size of its records.
const PARQUET_OVERHEAD_BYTES: u64 = 32 * MIB;

/// The result of an attempt that did not fail.
pub(crate) enum Outcome {
    /// Every record was delivered or rejected, except those that expired.
    Complete { expired: u64 },
    /// Records remain for another pass.
    Partial,
    /// The batch is too large. This smaller batch replaces it, and must be committed before it is delivered.
    TooLarge(Box<SealedBatch>),
}

/// Delivers the records of a batch that its checkpoint does not list as done.
pub(crate) async fn deliver(
    output: &mut Output<'_>,
    source: &Source,
    progress: &Progress,
    destination: &Destination,
    attempts: &mut Attempts,
) -> Result<Outcome, AttemptError> {
    let (context, sealed, processors) = (output.context, output.sealed, &destination.processors);
    // A batch that an older release sealed has no arrival time.
    if sealed.oldest_ms > 0 {
        let age_ms = context.broker.now_ms().saturating_sub(sealed.oldest_ms);
        output.count(SampleKind::DeliveryAge, age_ms / 1_000);
    }
    let unpacking = Processors::new(output.checkpoint.numbered_with.as_ref())
        .map_err(AttemptError::Uncertain)?;
    let calls_endpoint = destination.http_sink.is_some()
        || processors.function.is_some()
        || destination.redshift.is_some();
    let with_origins = source.kinesis_arn.is_some() && destination.reports_kinesis_origins();
    let bytes = memory_needed(sealed, destination, &unpacking, with_origins);
    let (memory, _oversized) = context
        .reserve(output.stream_key, calls_endpoint, bytes)
        .await;
    attempts.contended = memory.contended().boxed().shared();
    let read = read(
        &context.broker,
        source,
        progress,
        sealed,
        &unpacking,
        with_origins,
    )
    .await;
    let mut contents = match read.map_err(AttemptError::Uncertain)? {
        ReadOutcome::Whole(contents) => contents,
        ReadOutcome::TooLarge(smaller) => return Ok(Outcome::TooLarge(smaller)),
    };
    contents.resume(&mut output.checkpoint);
    let mut records = contents.records;
    output.trace = AttemptTrace::new(&records);
    let numbers: Vec<usize> = records.iter().map(|record| record.number).collect();
    back_up(output, contents.originals).await?;
    if unpacking.decompression.is_some() {
        reject_corrupt(output, &unpacking, &mut records).await?;
    }
    if let Some(format) = processors.format {
        let mut errors = output.errors(RecordFormat::ERROR_TYPE);
        for record in &records {
            if let Err(failure) = format.check(&record.data) {
                output.reject(&mut errors, record, &failure, None).await?;
            }
        }
        output.flush(&mut errors).await?;
        records.retain(|record| !output.checkpoint.done.contains(record.number));
    }
    if let Some(function) = processors.function.as_ref().filter(|_| !records.is_empty()) {
        records = transform(
            output,
            source,
            function,
            &records,
            (&attempts.updates, &memory),
        )
        .await?;
    }
    match &destination.http_sink {
        _ if records.is_empty() => {}
        Some(http_sink) => {
            http_sink
                .deliver(output, attempts, &records, destination.bytes_max)
                .await?
        }
        None => bucket::deliver(output, destination, attempts, records).await?,
    }
    if numbers
        .iter()
        .all(|number| output.checkpoint.done.contains(*number))
    {
        return Ok(Outcome::Complete {
            expired: contents.expired,
        });
    }
    output.checkpoint.next_pass();
    Ok(Outcome::Partial)
}

/// Estimates the peak memory of an attempt, including what it produces.
fn memory_needed(
    sealed: &SealedBatch,
    destination: &Destination,
    unpacking: &Processors,
    with_origins: bool,
) -> u64 {
    let mut records = sealed
        .records
        .unwrap_or(u64::MAX)
        .min(BATCH_RECORDS_MAX as u64);
    let expanded = unpacking
        .decompression
        .map_or(0, |_| decompression::expanded_bytes_max(sealed.bytes));
    if unpacking.split.is_some() {
        records = (records * SUBRECORDS_MAX as u64)
            .min(records + sealed.bytes + expanded)
            .min(BATCH_RECORDS_MAX as u64);
    }
    let mut bytes = sealed.bytes + expanded;
    let mut extra = records * RECORD_OVERHEAD_BYTES
        + (records * LINE_OVERHEAD_BYTES).min(2 * ERROR_OBJECT_BYTES as u64);
    if with_origins {
        extra += records * RECORD_OVERHEAD_BYTES / 2;
        extra += BATCH_KEY_BYTES_MAX.min(records * KINESIS_KEY_BYTES_MAX as u64);
    }
    if let Some(function) = &destination.processors.function {
        let invocations = function.invocations_max(records, bytes, with_origins);
        extra += INVOCATION_MEMORY_BYTES * invocations.min(CONCURRENT_INVOCATIONS as u64);
        if invocations > CONCURRENT_INVOCATIONS as u64 {
            bytes = sealed.output_bytes_max() as u64 + expanded;
        }
    }
    if destination.conversion.is_some() {
        extra += PARQUET_OVERHEAD_BYTES;
    }
    // Three copies exist at once: the records, the object or request built from them, and its compressed form.
    3 * bytes + extra
}

/// Moves the records that could not be decompressed to the error output.
async fn reject_corrupt(
    output: &mut Output<'_>,
    processors: &Processors,
    records: &mut Vec<Record>,
) -> Result<(), AttemptError> {
    let mut errors = output.errors(decompression::ERROR_TYPE);
    for record in records.iter() {
        if let Some(failure) = processors.unpack_error(record) {
            output.reject(&mut errors, record, &failure, None).await?;
            tokio::task::yield_now().await;
        }
    }
    records.retain(|record| !record.is_corrupt);
    output.flush(&mut errors).await
}

async fn back_up(output: &mut Output<'_>, records: Vec<Bytes>) -> Result<(), AttemptError> {
    if let Some(backup) = &output.sealed.backup
        && !output.checkpoint.is_backed_up
        && !records.is_empty()
    {
        let (body, encoding) =
            bucket::encode(records, &backup.compression, false, &backup.key).await?;
        output
            .put(&backup.bucket, &backup.key, body, encoding)
            .await?;
        output.checkpoint.is_backed_up = true;
    }
    Ok(())
}

/// Transforms records until all are done or the output reaches the memory limit of one pass.
async fn transform(
    output: &mut Output<'_>,
    source: &Source,
    function: &Function,
    records: &[Record],
    (updates, memory): (&Updates, &Permit),
) -> Result<Vec<Record>, AttemptError> {
    let (context, sealed) = (output.context, output.sealed);
    if !context
        .host
        .ports
        .functions()
        .is_ok_and(|functions| functions.is_invocable(&context.host, function.arn()))
    {
        return Err(AttemptError::Failed(FUNCTION_NOT_FOUND.to_owned()));
    }
    let invoker = Invoker {
        context,
        stream_key: output.stream_key,
        source_arn: source.kinesis_arn.as_deref(),
        sealed_ms: sealed.at_ms,
        memory,
        updates: Updates {
            version: sealed.version(),
            ..updates.clone()
        },
    };
    let mut errors = output.errors(function::ERROR_TYPE);
    let details = || {
        Some(Details::Lambda {
            arn: function.arn(),
        })
    };
    let (mut transformed, mut bytes) = (Vec::new(), 0);
    for events in function.events(records).chunks(CONCURRENT_INVOCATIONS) {
        let mut invocations = Vec::new();
        for event in events {
            invocations.push(function.transform(&invoker, event));
        }
        for (event, results) in events.iter().zip(try_join_all(invocations).await?) {
            for (record, result) in event.iter().zip(results) {
                match result {
                    Ok(Some(record)) => {
                        bytes += record.heap_bytes();
                        transformed.push(record);
                    }
                    Ok(None) => {
                        output.checkpoint.done.insert(record.number);
                        output.trace.set(record, StepKind::FilteredOut, || {
                            format!("{} returned Dropped.", function.arn())
                        });
                    }
                    Err(failure) => {
                        output
                            .reject(&mut errors, record, &failure, details())
                            .await?
                    }
                }
            }
        }
        if bytes >= sealed.output_bytes_max() {
            break;
        }
    }
    output.flush(&mut errors).await?;
    Ok(transformed)
}
