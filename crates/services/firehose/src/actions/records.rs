//! `PutRecord` and `PutRecordBatch`.

use bytes::Bytes;
use levada_broker::RouteError;
use levada_host::Failure;

use super::call::{Call, invalid};
use crate::ingest::{self, Ingested, PutError};
use crate::shapes::{
    ErrorKind, PutRecordBatchInput, PutRecordBatchOutput, PutRecordBatchResponseEntry,
    PutRecordInput, PutRecordOutput,
};

/// AWS's limit on the total size of the records in one request.
const REQUEST_BYTES_MAX: usize = 4 << 20;
const SLOW_DOWN: &str = "Slow down.";

pub(super) async fn put(
    call: &Call<'_>,
    input: PutRecordInput,
) -> Result<PutRecordOutput, Failure> {
    let mut ingested = store(call, vec![input.record.data]).await?;
    Ok(PutRecordOutput {
        record_id: ingested
            .record_ids
            .pop()
            .flatten()
            .ok_or_else(throttling_error)?,
        encrypted: Some(ingested.is_encrypted),
    })
}

pub(super) async fn put_batch(
    call: &Call<'_>,
    input: PutRecordBatchInput,
) -> Result<PutRecordBatchOutput, Failure> {
    let records = input.records.into_iter().map(|record| record.data);
    let ingested = store(call, records.collect()).await?;
    let entry = |record_id: Option<String>| PutRecordBatchResponseEntry {
        error_code: record_id
            .is_none()
            .then(|| "ServiceUnavailableException".to_owned()),
        error_message: record_id.is_none().then(|| SLOW_DOWN.to_owned()),
        record_id,
    };
    Ok(PutRecordBatchOutput {
        failed_put_count: ingested.record_ids.iter().filter(|id| id.is_none()).count() as u32,
        encrypted: Some(ingested.is_encrypted),
        request_responses: ingested.record_ids.into_iter().map(entry).collect(),
    })
}

async fn store(call: &Call<'_>, records: Vec<Bytes>) -> Result<Ingested, Failure> {
    let bytes: usize = records.iter().map(Bytes::len).sum();
    if bytes > REQUEST_BYTES_MAX {
        return Err(invalid("Records size exceeds 4 MB limit"));
    }
    call.host
        .quotas
        .admit_write("firehose", call.caller, call.key.account, bytes)
        .await?;
    let result = ingest::put(call.host, call.caller, &call.key, records).await;
    let mut ingested = result.map_err(|error| match error {
        PutError::NotFound => call.not_found(),
        PutError::HasSource => invalid(
            "This operation is not permitted on KinesisStreamAsSource delivery stream type.",
        ),
        PutError::Route(RouteError::Overloaded) => throttling_error(),
        PutError::Route(error) => error.into(),
    })?;
    ingested.is_encrypted &= call.host.encryption().may_report_enabled();
    Ok(ingested)
}

fn throttling_error() -> Failure {
    ErrorKind::ServiceUnavailable.error(SLOW_DOWN).into()
}
