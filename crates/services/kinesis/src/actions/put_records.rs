//! `PutRecords`. Records succeed or fail individually.

use levada_broker::{RecordOutcome, SampleKind};
use levada_host::Failure;

use super::context::{Context, stop_if_dry_run};
use super::put_record::throttled;
use super::shard_selection::{ShardSelector, record_bytes_max};
use super::{encryption, errors, shards, trace};
use crate::codec::{
    KinesisError, KinesisErrorKind, PutRecordsRequest, PutRecordsResponse, PutRecordsResultEntry,
};

pub(super) async fn call(
    cx: &Context<'_>,
    mut request: PutRecordsRequest,
) -> Result<PutRecordsResponse, Failure> {
    let stream = cx.stream(&request).await?;
    encryption::check_key(cx.host, cx.caller, &stream, encryption::PUT_KEY_OPERATIONS)?;
    let mut selector = ShardSelector::new(&stream);
    request.check_against_stream(record_bytes_max(&stream), selector.needs_key())?;
    let entries = request.records.take().unwrap_or_default();
    let mut records = Vec::with_capacity(entries.len());
    for mut entry in entries {
        let explicit = entry.hash_key()?;
        let data = entry.data.take().unwrap_or_default().0;
        records.push(selector.assign(&stream, entry.partition_key.take(), explicit, data));
    }
    stop_if_dry_run(cx, request.dry_run)?;
    let bytes = records.iter().map(|record| record.data.len()).sum();
    cx.host
        .quotas
        .admit_write("kinesis", cx.caller, stream.account, bytes)
        .await?;
    let hashes: Vec<u128> = records.iter().map(|record| record.hash).collect();
    let spans = trace::sample(cx, &stream, &mut records);
    let puts = cx
        .broker
        .streams()
        .put_records_compressed(&stream, records)
        .await;
    let puts = puts.map_err(|error| errors::from_route_error(error, &stream))?;
    trace::record_accepted(cx, &stream, spans, &puts);
    let entry = |(put, hash): (RecordOutcome, u128)| match put {
        RecordOutcome::Stored {
            shard,
            opened_at,
            epoch,
            position,
        } => PutRecordsResultEntry::succeeded(
            shards::id_of(shard),
            shards::number_of(shard, opened_at, epoch, position),
        ),
        RecordOutcome::Throttled => PutRecordsResultEntry::failed(throttled(&stream, hash)),
        RecordOutcome::Failed => PutRecordsResultEntry::failed(KinesisError::new(
            KinesisErrorKind::InternalFailure,
            "Internal service failure.",
        )),
    };
    let throttled = puts
        .iter()
        .filter(|put| **put == RecordOutcome::Throttled)
        .count();
    if throttled > 0 {
        cx.broker
            .count(SampleKind::WriteThrottled, stream.row.stream, throttled);
    }
    let records: Vec<_> = puts.into_iter().zip(hashes).map(entry).collect();
    let failed = records.iter().filter(|entry| entry.error_code.is_some());
    Ok(PutRecordsResponse {
        failed_record_count: u32::try_from(failed.count()).unwrap_or(u32::MAX),
        records,
        encryption_type: shards::encryption_of(&stream, cx.host.encryption()),
    })
}
