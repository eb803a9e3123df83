//! GetQueueUrl and SendMessageBatch.

use std::borrow::Cow;

use levada_client::{Client, Error, JsonService, Request};
use serde::Serialize;
use serde_json::json;

use super::{Rejected, shortened};
use crate::batch::Record;
use crate::limits::{QUEUE_BATCH_BYTES_MAX, QUEUE_ENTRIES_MAX};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SendMessageBatch<'a> {
    queue_url: &'a str,
    entries: Vec<Entry<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Entry<'a> {
    id: String,
    message_body: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_group_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_deduplication_id: Option<&'a str>,
}

/// How many of the first records fit into one call.
pub(super) fn batch_len(records: &[Record]) -> usize {
    let mut bytes = 0_usize;
    let fits = |record: &&Record| {
        bytes += record.data.len();
        bytes <= QUEUE_BATCH_BYTES_MAX
    };
    let count = records.iter().take(QUEUE_ENTRIES_MAX).take_while(fits);
    count.count().max(1).min(records.len())
}

/// The URL of a queue. The configuration may have it already.
pub(super) async fn url(broker: &Client, queue: &str) -> Result<String, Error> {
    if queue.contains("://") {
        return Ok(queue.to_owned());
    }
    let body = json!({ "QueueName": queue }).to_string().into_bytes();
    let response = broker
        .send(&Request::json(JsonService::Sqs, "GetQueueUrl", body)?)
        .await?;
    let document: serde_json::Value = response.json()?;
    match document["QueueUrl"].as_str() {
        Some(url) => Ok(url.to_owned()),
        None => Err(response.unexpected()),
    }
}

/// Sends one request. The records must fit into it.
pub(super) async fn send(
    broker: &Client,
    url: &str,
    records: &[&Record],
) -> Result<Option<Rejected>, Error> {
    let entries = records.iter().enumerate().map(|(index, record)| Entry {
        id: index.to_string(),
        // The tailer has replaced and counted invalid bytes.
        message_body: String::from_utf8_lossy(&record.data),
        message_group_id: record.key.as_deref(),
        message_deduplication_id: record.deduplication_id.as_deref(),
    });
    let call = SendMessageBatch {
        queue_url: url,
        entries: entries.collect(),
    };
    // Serializing strings cannot fail.
    let call = serde_json::to_vec(&call).unwrap_or_default();
    let response = broker
        .send(&Request::json(JsonService::Sqs, "SendMessageBatch", call)?)
        .await?;
    let document: serde_json::Value = response.json()?;
    let entries = |list: &str| document[list].as_array().map_or(&[][..], Vec::as_slice);
    let accepted = entries("Successful").iter();
    let accepted: Vec<usize> = accepted
        .filter_map(|entry| entry["Id"].as_str()?.parse().ok())
        .collect();
    // A record that the response does not list as successful was rejected.
    let indexes: Vec<usize> = (0..records.len())
        .filter(|index| !accepted.contains(index))
        .collect();
    if indexes.is_empty() {
        return Ok(None);
    }
    let first = entries("Failed").first();
    let said = |key: &str| first.and_then(|entry| entry[key].as_str()).unwrap_or("");
    let code = said("Code");
    let mut codes = entries("Failed").iter().filter_map(|e| e["Code"].as_str());
    Ok(Some(Rejected {
        why: format!(
            "SendMessageBatch rejected {} of {} messages: {code}: {}",
            indexes.len(),
            records.len(),
            shortened(said("Message"))
        ),
        is_throttled: !code.is_empty()
            && codes.all(|code| code.contains("Throttl") || code == "OverLimit"),
        indexes,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(sizes: &[usize]) -> Vec<Record> {
        let record = |size: &usize| Record {
            data: vec![b'x'; *size],
            key: None,
            deduplication_id: None,
        };
        sizes.iter().map(record).collect()
    }

    #[test]
    fn request_is_limited_to_ten_entries_and_one_mebibyte() {
        assert_eq!(batch_len(&records(&[1; 25])), 10);
        assert_eq!(batch_len(&records(&[400_000; 5])), 2);
        assert_eq!(batch_len(&records(&[2_000_000, 1])), 1);
        assert_eq!(batch_len(&records(&[1])), 1);
    }
}
