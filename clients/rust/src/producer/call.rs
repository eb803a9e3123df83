//! Sends one PutRecords request and decodes the result of each record.

use std::sync::Arc;

use aws_sdk_kinesis::Client;
use aws_sdk_kinesis::config::Config;
use aws_sdk_kinesis::config::retry::RetryConfig;
use aws_sdk_kinesis::primitives::Blob;
use aws_sdk_kinesis::types::{PutRecordsRequestEntry, PutRecordsResultEntry};

use super::queues::Parcel;
use crate::error::{CallError, within};
use crate::limits::CALL_TIMEOUT;

const ACTION: &str = "PutRecords";

/// The result of one record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The record was stored.
    Put {
        shard_id: Arc<str>,
        sequence_number: Arc<str>,
    },
    /// The record was not stored by this request.
    Failed(String),
}

/// Puts the records and returns their results in order. Takes the data out of the parcels.
pub(super) async fn put<T>(
    client: &Client,
    stream: &str,
    parcels: &mut [Parcel<T>],
) -> Result<Vec<Fate>, CallError> {
    let mut request = client.put_records().stream_name(stream);
    for parcel in parcels.iter_mut() {
        let hash_key = parcel.explicit_hash_key.map(|key| key.to_string());
        let entry = PutRecordsRequestEntry::builder()
            .partition_key(&parcel.partition_key)
            .set_explicit_hash_key(hash_key)
            .data(Blob::new(std::mem::take(&mut parcel.data)));
        let entry = entry.build().map_err(|error| CallError {
            action: ACTION,
            code: "NotSent".to_owned(),
            message: error.to_string(),
            may_pass: false,
        })?;
        request = request.records(entry);
    }
    // The producer retries failed records itself to preserve their order, so SDK retries are disabled.
    let once = Config::builder().retry_config(RetryConfig::disabled());
    let call = request.customize().config_override(once).send();
    let response = within(ACTION, CALL_TIMEOUT, call).await?;
    if response.records.len() != parcels.len() {
        return Err(CallError::malformed(
            ACTION,
            "matching result for some records",
        ));
    }
    Ok(response.records.into_iter().map(Fate::of).collect())
}

impl Fate {
    fn of(received: PutRecordsResultEntry) -> Self {
        match (received.shard_id, received.sequence_number) {
            (Some(shard), Some(number)) => Self::Put {
                shard_id: shard.into(),
                sequence_number: number.into(),
            },
            _ => Self::Failed(format!(
                "{}: {}",
                received.error_code.unwrap_or_default(),
                received.error_message.unwrap_or_default()
            )),
        }
    }
}
