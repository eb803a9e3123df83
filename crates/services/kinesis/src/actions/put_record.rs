//! `PutRecord`.

use levada_broker::{RecordOutcome, SampleKind, Stream};
use levada_host::Failure;
use levada_wire::AwsError;

use super::context::{Context, stop_if_dry_run};
use super::shard_selection::{ShardSelector, record_bytes_max};
use super::{encryption, errors, shards, trace};
use crate::codec::{KinesisError, PutRecordRequest, PutRecordResponse, SequenceNumber};

pub(super) async fn call(
    cx: &Context<'_>,
    mut request: PutRecordRequest,
) -> Result<PutRecordResponse, Failure> {
    let stream = cx.stream(&request).await?;
    encryption::check_key(cx.host, cx.caller, &stream, encryption::PUT_KEY_OPERATIONS)?;
    if let Some(after) = request.sequence_number_for_ordering.as_deref()
        && after.parse::<SequenceNumber>().is_err()
    {
        let (name, account) = (&stream.row.name, stream.account);
        return Err(KinesisError::invalid_argument(format!(
            "ExclusiveMinimumSequenceNumber {after} used in PutRecord on stream {name} under account {account} is invalid."
        ))
        .into());
    }
    let mut selector = ShardSelector::new(&stream);
    request.check_against_stream(record_bytes_max(&stream), selector.needs_key())?;
    let explicit = request.hash_key()?;
    let data = request.data.take().unwrap_or_default().0;
    let record = selector.assign(&stream, request.partition_key.take(), explicit, data);
    stop_if_dry_run(cx, request.dry_run)?;
    cx.host
        .quotas
        .admit_write("kinesis", cx.caller, stream.account, record.data.len())
        .await?;
    let hash = record.hash;
    let mut records = vec![record];
    let spans = trace::sample(cx, &stream, &mut records);
    let put = cx
        .broker
        .streams()
        .put_records_compressed(&stream, records)
        .await;
    let put = put.map_err(|error| errors::from_route_error(error, &stream))?;
    trace::record_accepted(cx, &stream, spans, &put);
    match put.first() {
        Some(RecordOutcome::Stored {
            shard,
            opened_at,
            epoch,
            position,
        }) => Ok(PutRecordResponse {
            shard_id: shards::id_of(*shard),
            sequence_number: shards::number_of(*shard, *opened_at, *epoch, *position),
            encryption_type: shards::encryption_of(&stream, cx.host.encryption()),
        }),
        Some(RecordOutcome::Throttled) => {
            cx.broker
                .count(SampleKind::WriteThrottled, stream.row.stream, 1);
            Err(throttled(&stream, hash).into())
        }
        Some(RecordOutcome::Failed) | None => Err(AwsError::internal_failure().into()),
    }
}

/// The throttling error for the shard that owns this hash key.
pub(super) fn throttled(stream: &Stream, hash: u128) -> KinesisError {
    let shard = stream.shard_for(hash).map_or(0, |shard| shard.number);
    errors::throttled(&shards::id_of(shard).to_string(), stream)
}
