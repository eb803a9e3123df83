//! PutRecords, and PutRecordBatch of delivery streams.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use levada_client::{Client, Error, JsonService, Request, Response};
use serde::Serialize;
use serde_json::Value;

use super::{Rejected, shortened};
use crate::batch::Record;

/// The error code of a record that was over its shard's limits.
const THROTTLED: &str = "ProvisionedThroughputExceededException";

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PutRecords<'a> {
    stream_name: &'a str,
    records: Vec<Entry<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Entry<'a> {
    data: String,
    partition_key: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PutRecordBatch<'a> {
    delivery_stream_name: &'a str,
    records: Vec<Delivered>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Delivered {
    data: String,
}

/// Sends one PutRecordBatch request to a delivery stream.
pub(super) async fn deliver(
    broker: &Client,
    stream: &str,
    records: &[&Record],
) -> Result<Option<Rejected>, Error> {
    let entries = records.iter().map(|record| Delivered {
        data: STANDARD.encode(&record.data),
    });
    let call = PutRecordBatch {
        delivery_stream_name: stream,
        records: entries.collect(),
    };
    // Serializing strings cannot fail.
    let body = serde_json::to_vec(&call).unwrap_or_default();
    let action = "PutRecordBatch";
    let response = broker
        .send(&Request::json(JsonService::Firehose, action, body)?)
        .await?;
    rejected_records(action, &response, "RequestResponses", records.len())
}

/// Sends one PutRecords request.
pub(super) async fn put(
    broker: &Client,
    stream: &str,
    records: &[&Record],
) -> Result<Option<Rejected>, Error> {
    let entries = records.iter().map(|record| Entry {
        data: STANDARD.encode(&record.data),
        // Stream records always have a key.
        partition_key: record.key.as_deref().unwrap_or("-"),
    });
    let call = PutRecords {
        stream_name: stream,
        records: entries.collect(),
    };
    // Serializing strings and numbers cannot fail.
    let body = serde_json::to_vec(&call).unwrap_or_default();
    let action = "PutRecords";
    let response = broker
        .send(&Request::json(JsonService::Kinesis, action, body)?)
        .await?;
    rejected_records(action, &response, "Records", records.len())
}

/// Returns the records that a response rejects.
fn rejected_records(
    action: &str,
    response: &Response,
    member: &str,
    count: usize,
) -> Result<Option<Rejected>, Error> {
    let document: Value = response.json()?;
    let results = document[member].as_array().map_or(&[][..], Vec::as_slice);
    if results.len() != count {
        return Err(response.unexpected());
    }
    let rejected = results.iter().enumerate();
    let mut rejected = rejected.filter_map(|(index, result)| {
        let code = result["ErrorCode"].as_str()?;
        Some((index, code, result["ErrorMessage"].as_str().unwrap_or("")))
    });
    let Some((first, code, message)) = rejected.next() else {
        return Ok(None);
    };
    let mut indexes = vec![first];
    let mut is_throttled = code == THROTTLED;
    for (index, code, _) in rejected {
        indexes.push(index);
        is_throttled &= code == THROTTLED;
    }
    Ok(Some(Rejected {
        why: format!(
            "{action} rejected {} of {count} records: {code}: {}",
            indexes.len(),
            shortened(message)
        ),
        indexes,
        is_throttled,
    }))
}
