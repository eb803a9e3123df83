//! Stores Direct PUT records in a delivery stream's buffer, which is an internal stream with one shard.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{
    Broker, QuotaMode, RecordOutcome, RouteError, SampleKind, Stream, StreamRecord,
};
use levada_engine::proto::{StreamRow, StreamStatus};
use levada_host::trace::StepKind;
use levada_host::{Caller, Host};
use levada_types::Region;
use levada_types::limits::{MAX_RECORD_SIZE_KIB_MIN, STREAM_RETENTION_HOURS_MIN};
use thiserror::Error;

use crate::model::{StreamHeader, StreamKey};

const CREATION_TIMEOUT: Duration = Duration::from_secs(10);

/// The pseudo-region of a delivery stream's buffer, which hides the buffer from Kinesis's API.
fn buffer_region(key: &StreamKey) -> Region {
    format!("{}-firehose", key.region)
        .parse()
        .unwrap_or_else(|_| key.region.clone())
}

/// Creates a buffer, and waits until it accepts records.
pub(crate) async fn create_buffer(
    broker: &Broker,
    key: &StreamKey,
    name: &str,
) -> Result<(), RouteError> {
    let row = StreamRow {
        account: key.account.to_string(),
        region: buffer_region(key).to_string(),
        name: name.to_owned(),
        retention_hours: STREAM_RETENTION_HOURS_MIN,
        record_kib_max: MAX_RECORD_SIZE_KIB_MIN,
        ..StreamRow::default()
    };
    // The result is ignored, because an earlier attempt may have created the buffer.
    let _ = broker
        .with_quota_mode(QuotaMode::Exempt)
        .streams()
        .create(row, 1)
        .await?;
    let ready = async {
        loop {
            // Read the catalog's change counter before the check, so that no change is missed.
            let generation = broker.catalog().generation();
            if find_buffer(broker, key, name).await?.is_some() {
                return Ok(());
            }
            broker.catalog().changed(generation).await;
        }
    };
    let ready = tokio::time::timeout(CREATION_TIMEOUT, ready).await;
    ready.unwrap_or(Err(RouteError::Unavailable))
}

/// Returns the buffer stream, or `None` if it does not accept records yet.
pub(crate) async fn find_buffer(
    broker: &Broker,
    key: &StreamKey,
    name: &str,
) -> Result<Option<Arc<Stream>>, RouteError> {
    let stream = broker
        .streams()
        .find(key.account, &buffer_region(key), name)
        .await?;
    Ok(stream.filter(|stream| stream.row.status() != StreamStatus::Creating))
}

#[derive(Debug, Error)]
pub(crate) enum PutError {
    #[error("the delivery stream does not exist, or is still being created")]
    NotFound,
    #[error("the delivery stream has a Kinesis source and does not support Direct PUT")]
    HasSource,
    #[error(transparent)]
    Route(#[from] RouteError),
}

pub(crate) struct Ingested {
    /// The ID of each record, or `None` if it was not stored.
    pub(crate) record_ids: Vec<Option<String>>,
    pub(crate) is_encrypted: bool,
}

pub(crate) async fn put(
    host: &Host,
    caller: &Caller,
    key: &StreamKey,
    records: Vec<Bytes>,
) -> Result<Ingested, PutError> {
    let broker = host.broker();
    let row = StreamHeader::lookup(broker, key)
        .await?
        .ok_or(PutError::NotFound)?;
    if row.source.is_some() {
        return Err(PutError::HasSource);
    }
    let buffer = find_buffer(broker, key, &row.buffer)
        .await?
        .ok_or(PutError::NotFound)?;
    let (count, bytes) = (records.len(), records.iter().map(Bytes::len).sum::<usize>());
    let records = records.into_iter().map(|data| StreamRecord {
        hash: 0,
        partition_key: String::new(),
        data,
        span: None,
    });
    let mut records: Vec<_> = records.collect();
    let sampler = host.tracer.sampler(caller, key.account, &|| key.arn());
    let spans = sampler.map_or_else(Vec::new, |sampler| sampler.start_records(&mut records));
    let results = broker
        .streams()
        .put_records_compressed(&buffer, records)
        .await?;
    broker.count_sample_by_name(SampleKind::Ingested, key, count as u64);
    broker.count_sample_by_name(SampleKind::IngestedBytes, key, bytes as u64);
    let record_ids = results.into_iter().map(|result| match result {
        RecordOutcome::Stored {
            opened_at,
            position,
            ..
        } => Some(format!("{opened_at:016x}{position:016x}")),
        RecordOutcome::Throttled | RecordOutcome::Failed => None,
    });
    let (record_ids, mut arn): (Vec<_>, _) = (record_ids.collect(), None);
    for (index, span) in spans {
        if let Some(Some(id)) = record_ids.get(index) {
            host.tracer
                .finish(
                    span,
                    StepKind::Accepted,
                    arn.get_or_insert_with(|| key.arn()),
                )
                .id(id)
                .record();
        }
    }
    Ok(Ingested {
        record_ids,
        is_encrypted: row.encryption.is_some(),
    })
}
