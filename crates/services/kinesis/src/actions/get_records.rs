//! `GetRecords`. Any node with a replica of the shard serves it locally.

use levada_broker::SampleKind;
use levada_capacity::Work;
use levada_firehose::view;
use levada_host::Failure;
use levada_host::web::memory::reserve;
use levada_types::limits::{GET_RECORDS_MAX, RECORDS_BYTES_MAX};

use super::context::{Context, reference_to, stop_if_dry_run};
use super::opaque_tokens::ShardIterator;
use super::{encryption, errors, shards, trace};
use crate::codec::{GetRecordsRequest, GetRecordsResponse, KinesisError, StreamArn};

pub(super) async fn call(
    cx: &Context<'_>,
    request: GetRecordsRequest,
) -> Result<GetRecordsResponse, Failure> {
    let signer = cx.token_signer();
    let text = request.shard_iterator.as_deref().unwrap_or_default();
    let iterator = ShardIterator::decode(&signer, text, cx.host.now_ms())?;
    // The iterator may have been issued to another caller, so the stream's policy is evaluated again.
    let arn = StreamArn {
        region: cx.caller.region.clone(),
        account: iterator.account,
        name: iterator.name.as_str().into(),
    };
    let stream = cx.find_usable(&reference_to(&arn)).await?;
    let id = shards::id_of(iterator.shard);
    let stream = stream
        .ok_or_else(|| KinesisError::shard_does_not_exist(id, &iterator.name, iterator.account))?;
    if stream.row.stream != iterator.stream {
        return Err(errors::stream_was_recreated(id, &stream).into());
    }
    let shard = stream.shard(iterator.shard);
    let shard = shard.ok_or_else(|| errors::no_such_shard(id.0, &stream))?;
    encryption::check_key(cx.host, cx.caller, &stream, encryption::READ_KEY_OPERATIONS)?;
    stop_if_dry_run(cx, request.dry_run)?;
    let records_max = request.limit.and_then(|limit| usize::try_from(limit).ok());
    let records_max = records_max.unwrap_or(GET_RECORDS_MAX as usize);
    let (broker, from) = (
        cx.broker,
        shard.resume_position(iterator.position, iterator.epoch),
    );
    let throttled = || errors::throttled(&shards::id_of(shard.number).to_string(), &stream);
    // The size of the records is not known until they are loaded.
    let reading = reserve(
        broker.memory(),
        Work::Reads,
        Some(cx.caller.account),
        RECORDS_BYTES_MAX,
    );
    let _memory = reading.await.map_err(|_| throttled())?;
    let is_view = cx.delivery_stream(&reference_to(&arn)).is_some();
    let bytes_max = RECORDS_BYTES_MAX / if is_view { view::GROWTH_MAX } else { 1 };
    let read = if stream.row.limited {
        let read = broker
            .streams()
            .read_shard_within_limits(shard, from, records_max, bytes_max);
        read.await
    } else {
        let read = broker
            .streams()
            .read_shard(shard, from, records_max, bytes_max);
        read.await
    };
    let mut read = read.map_err(|error| errors::from_route_error(error, &stream))?;
    if is_view {
        check_no_gap(
            &iterator,
            read.records
                .first()
                .map_or(read.next, |record| record.position),
        )?;
        for record in &mut read.records {
            record.payload = view::split_objects(std::mem::take(&mut record.payload));
        }
    }
    let number = stream.row.stream;
    if read.throttled {
        broker.count(SampleKind::ReadThrottled, number, 1);
        return Err(throttled().into());
    }
    if !is_view {
        trace::received(cx.host, &stream, &read.records, || cx.caller.arn());
    }
    let bytes = read.records.iter().map(|record| record.payload.len());
    broker.count(SampleKind::Read, number, read.records.len());
    broker.count(SampleKind::ReadBytes, number, bytes.sum());
    let behind_ms = usize::try_from(read.behind_ms).unwrap_or(usize::MAX);
    broker.count(SampleKind::ReadAge, number, behind_ms);
    let child_shards = if read.at_end {
        shards::children_at_end(cx, &stream, shard.number).await?
    } else {
        None
    };
    let next = || {
        let next = ShardIterator {
            position: read.next,
            epoch: shard.epoch(),
            issued_ms: cx.host.now_ms(),
            ..iterator.clone()
        };
        next.encode(&signer)
    };
    let meaning = cx.host.encryption();
    Ok(GetRecordsResponse {
        next_shard_iterator: child_shards.is_none().then(next),
        millis_behind_latest: Some(read.behind_ms),
        child_shards,
        records: read
            .records
            .into_iter()
            .map(|stored| shards::record(&stream, shard, stored, meaning))
            .collect(),
    })
}

/// Fails if the records between an iterator and the `first` available position have expired. Position 0 is
/// `TRIM_HORIZON`.
fn check_no_gap(iterator: &ShardIterator, first: u64) -> Result<(), KinesisError> {
    if iterator.position == 0 || first <= iterator.position {
        return Ok(());
    }
    Err(KinesisError::invalid_argument(format!(
        "{} records of {} expired before they were read. To continue with the oldest record, restart the reader without its saved state.",
        first - iterator.position,
        iterator.name
    )))
}
