//! `levada firehose replay`: resubmits a delivery stream's failed records.
//!
//! An error object is deleted once all of its records are accepted. If the command stops before that, the next run
//! resubmits that object's records again.

use std::collections::VecDeque;

use levada_admin_model::firehose::{DeliveryStreamDetails, Location};
use levada_client::{Client, JsonService};
use serde::Deserialize;
use serde_json::json;

use super::AccountArgs;
use crate::document::parse;
use crate::error::Error;
use crate::s3::Bucket;

/// Maximum records per request, and their size in Base64.
const RECORDS_MAX: usize = 500;
const BYTES_MAX: usize = 4 << 20;
/// Maximum consecutive requests in which no record of an object is accepted.
const STALLED_REQUESTS_MAX: u32 = 8;

/// The marker that the keys of all error objects contain.
const FAILED: &str = "-failed";

/// Fields of an object's name after the stream's name: the version, six of the time and five of the UUID.
/// Counting them tells the objects of `clicks` from those of `clicks-2`.
const NAME_FIELDS: usize = 12;

/// A line of an error object.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FailedRecord {
    raw_data: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchResponse {
    request_responses: Vec<RecordResult>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RecordResult {
    record_id: Option<String>,
}

/// Counts of the replayed objects and records.
#[derive(Default)]
pub(super) struct Replayed {
    pub(super) objects: u64,
    pub(super) records: u64,
}

/// Resubmits the failed records of a delivery stream.
pub(super) async fn run(args: &AccountArgs, name: &str) -> Result<Replayed, Error> {
    let document = args.query("firehose/show", json!({ "name": name })).await?;
    let Location {
        bucket,
        prefix,
        is_built_in,
    } = parse::<DeliveryStreamDetails>(&document)?.error_output;
    // The store lists only by whole path components.
    let whole = prefix.rsplit_once('/').map_or("", |(whole, _)| whole);
    let (client, url) = (args.client().await?, format!("s3://{bucket}/{whole}"));
    let bucket = if is_built_in {
        let keys = client.credentials().await?.unwrap_or_default();
        Bucket::new(&url, |name: &str| match name {
            "AWS_ENDPOINT_URL_S3" => Some(client.endpoint().url().to_owned()),
            "AWS_REGION" => Some(client.region().to_owned()),
            "AWS_ACCESS_KEY_ID" => Some(
                args.scope
                    .access_key
                    .as_ref()
                    .unwrap_or(&keys.access_key)
                    .clone(),
            ),
            "AWS_SECRET_ACCESS_KEY" => Some(keys.secret_key.clone()),
            "AWS_SESSION_TOKEN" => keys.session_token.clone(),
            _ => None,
        })?
    } else {
        Bucket::open(&url, &args.common.node.aws).await?
    };
    let mut replayed = Replayed::default();
    for key in bucket.keys().await? {
        if !is_error_object_of(key.as_ref(), &prefix, name) {
            continue;
        }
        let object = bucket.read(&key).await?;
        let lines = serde_json::Deserializer::from_slice(&object).into_iter::<FailedRecord>();
        let data = lines.map(|line| Some(line.ok()?.raw_data));
        let data: Option<VecDeque<String>> = data.collect();
        let lines = data.ok_or_else(|| {
            Error::Message(format!(
                "cannot replay object {key}: it contains data that is not a Firehose error record"
            ))
        })?;
        replayed.records += lines.len() as u64;
        put(&client, name, lines).await?;
        bucket.remove(&key).await?;
        replayed.objects += 1;
    }
    Ok(replayed)
}

/// Whether an object has failures of that delivery stream.
fn is_error_object_of(key: &str, prefix: &str, name: &str) -> bool {
    let file = key.rsplit('/').next().unwrap_or_default();
    let version = file
        .strip_prefix(name)
        .and_then(|rest| rest.strip_prefix('-'));
    key.starts_with(prefix)
        && key.contains(FAILED)
        && version.is_some_and(|rest| rest.split('-').count() == NAME_FIELDS)
}

/// Puts records, and retries until all are accepted.
async fn put(client: &Client, name: &str, mut left: VecDeque<String>) -> Result<(), Error> {
    let mut stalled_requests = 0;
    while !left.is_empty() {
        let mut bytes = 0;
        let fits = |line: &&String| {
            bytes += line.len();
            bytes <= BYTES_MAX
        };
        let count = left
            .iter()
            .take(RECORDS_MAX)
            .take_while(fits)
            .count()
            .max(1);
        let batch: Vec<String> = left.drain(..count).collect();
        let records = batch.iter().map(|line| json!({ "Data": line }));
        let request = json!({ "DeliveryStreamName": name, "Records": records.collect::<Vec<_>>() });
        let reply = client
            .json(JsonService::Firehose, "PutRecordBatch", &request)
            .await?;
        let results = parse::<BatchResponse>(&reply)?.request_responses;
        let again = batch.into_iter().zip(results);
        let again: Vec<String> = again
            .filter(|(_, reply)| reply.record_id.is_none())
            .map(|(line, _)| line)
            .collect();
        stalled_requests = if again.len() == count {
            stalled_requests + 1
        } else {
            0
        };
        if stalled_requests == STALLED_REQUESTS_MAX {
            let why = "the delivery stream keeps rejecting records; the remaining records are still in \
                 the bucket, so run the command again later";
            return Err(Error::Message(why.to_owned()));
        }
        left.extend(again);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_error_objects_of_delivery_stream_are_replayed() {
        for (key, expected) in [
            (
                "e/processing-failed/2026/12/24/03/clicks-1-2026-12-24-03-40-59-29e38c53",
                true,
            ),
            (
                "e/processing-failed/2026/12/24/03/clicks-2-1-2026-12-24-03-40-59-29e38c53",
                false,
            ),
            (
                "e/2026/12/24/03/clicks-1-2026-12-24-03-40-59-29e38c53",
                false,
            ),
            (
                "f/processing-failed/clicks-1-2026-12-24-03-40-59-29e38c53",
                false,
            ),
        ] {
            let key = format!("{key}-d9a4-4703-9804-71dc73fdfa2d");
            assert_eq!(is_error_object_of(&key, "e/", "clicks"), expected, "{key}");
        }
    }
}
