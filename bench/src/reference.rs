//! The reference: a bare hyper server that only parses the same JSON, computes the same MD5 and responds in the same
//! format. For records it also decodes the base64 data, and hashes the partition key. It is the baseline for Levada's
//! results, because it measures what the machine, the kernel, HTTP and JSON cost in the same run.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use md5::{Digest, Md5};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use tokio::net::TcpListener;

use crate::http::Api;

/// The number of shards of the benchmark streams, so that each of three nodes leads one.
pub(crate) const STREAM_SHARDS: u32 = 3;

/// Handles an action, and returns a status and a JSON body.
pub(crate) trait Handler: Clone + Send + 'static {
    /// `action` has no service prefix.
    fn handle(&self, action: &str, body: &[u8]) -> (StatusCode, Vec<u8>);
}

/// The reference server's handler.
#[derive(Clone)]
pub(crate) struct Bare;

impl Handler for Bare {
    fn handle(&self, action: &str, body: &[u8]) -> (StatusCode, Vec<u8>) {
        let response = match action {
            "SendMessage" => serde_json::from_slice(body).map(|input| encode(&send(&input))),
            "SendMessageBatch" => serde_json::from_slice(body).map(|input| encode(&batch(&input))),
            "PutRecord" => serde_json::from_slice(body).map(|input| encode(&put_record(&input))),
            "PutRecords" => serde_json::from_slice(body).map(|input| encode(&put_records(&input))),
            _ => return error_response("InvalidAction"),
        };
        response.map_or_else(
            |_| error_response("SerializationException"),
            |body| (StatusCode::OK, body),
        )
    }
}

/// Serves until the process ends.
pub(crate) async fn serve(listener: TcpListener, handler: impl Handler) -> std::io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let handler = handler.clone();
        let service = service_fn(move |request| respond(request, handler.clone()));
        let connection = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(stream), service);
        // Errors are ignored, because clients may disconnect at any time.
        tokio::spawn(async move { connection.await.ok() });
    }
}

async fn respond(
    request: Request<Incoming>,
    handler: impl Handler,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (status, body) = if request.method() == Method::GET {
        (StatusCode::OK, Vec::new())
    } else {
        let (head, body) = request.into_parts();
        let target = head
            .headers
            .get("x-amz-target")
            .and_then(|value| value.to_str().ok());
        let action = target
            .and_then(|target| {
                let apis = Api::ALL.iter();
                apis.filter_map(|api| target.strip_prefix(api.target_prefix()?))
                    .next()
            })
            .unwrap_or("");
        match body.collect().await {
            Ok(body) => handler.handle(action, &body.to_bytes()),
            Err(_) => error_response("IncompleteBody"),
        }
    };
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    let json = hyper::header::HeaderValue::from_static("application/x-amz-json-1.0");
    response
        .headers_mut()
        .insert(hyper::header::CONTENT_TYPE, json);
    Ok(response)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SendMessage<'a> {
    #[serde(borrow)]
    queue_url: Cow<'a, str>,
    #[serde(borrow)]
    message_body: Cow<'a, str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SendMessageBatch<'a> {
    #[serde(borrow)]
    queue_url: Cow<'a, str>,
    #[serde(borrow)]
    entries: Vec<Entry<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry<'a> {
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow)]
    message_body: Cow<'a, str>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Sent<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    message_id: String,
    #[serde(rename = "MD5OfMessageBody")]
    md5_of_message_body: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SentBatch<'a> {
    successful: Vec<Sent<'a>>,
    failed: [(); 0],
}

fn send<'a>(input: &SendMessage<'a>) -> Sent<'a> {
    debug_assert!(!input.queue_url.is_empty());
    sent(None, &input.message_body)
}

fn batch<'a>(input: &'a SendMessageBatch<'_>) -> SentBatch<'a> {
    debug_assert!(!input.queue_url.is_empty());
    let successful = input
        .entries
        .iter()
        .map(|entry| sent(Some(&entry.id), &entry.message_body))
        .collect();
    SentBatch {
        successful,
        failed: [],
    }
}

fn sent<'a>(id: Option<&'a str>, body: &str) -> Sent<'a> {
    Sent {
        id,
        message_id: message_id(),
        md5_of_message_body: hex(&Md5::digest(body.as_bytes())),
    }
}

/// A UUID-formatted ID from a counter.
fn message_id() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("00000000-0000-4000-8000-{number:012x}")
}

fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digit = |value: u8| char::from(DIGITS[usize::from(value)]);
    bytes
        .iter()
        .flat_map(|byte| [digit(byte >> 4), digit(byte & 15)])
        .collect()
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PutRecord<'a> {
    #[serde(borrow)]
    stream_name: Cow<'a, str>,
    #[serde(deserialize_with = "blob")]
    data: Vec<u8>,
    #[serde(borrow)]
    partition_key: Cow<'a, str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PutRecords<'a> {
    #[serde(borrow)]
    stream_name: Cow<'a, str>,
    #[serde(borrow)]
    records: Vec<Record<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Record<'a> {
    #[serde(deserialize_with = "blob")]
    data: Vec<u8>,
    #[serde(borrow)]
    partition_key: Cow<'a, str>,
}

fn blob<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    #[derive(Deserialize)]
    struct Text<'a>(#[serde(borrow)] Cow<'a, str>);
    let Text(text) = Text::deserialize(deserializer)?;
    BASE64_STANDARD
        .decode(text.as_bytes())
        .map_err(D::Error::custom)
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Put {
    sequence_number: String,
    shard_id: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct PutBatch {
    failed_record_count: u32,
    records: Vec<Put>,
}

fn put_record(input: &PutRecord<'_>) -> Put {
    debug_assert!(!input.stream_name.is_empty());
    put(&input.data, &input.partition_key)
}

fn put_records(input: &PutRecords<'_>) -> PutBatch {
    debug_assert!(!input.stream_name.is_empty());
    PutBatch {
        failed_record_count: 0,
        records: input
            .records
            .iter()
            .map(|record| put(&record.data, &record.partition_key))
            .collect(),
    }
}

/// Chooses one of `STREAM_SHARDS` shards by the key's MD5, and takes a sequence number in AWS's format from a counter.
fn put(data: &[u8], partition_key: &str) -> Put {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    debug_assert!(!data.is_empty());
    let hash = u128::from_be_bytes(Md5::digest(partition_key.as_bytes()).into());
    let shard = hash / (u128::MAX / u128::from(STREAM_SHARDS) + 1);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    Put {
        sequence_number: format!("49{number:054}"),
        shard_id: format!("shardId-{shard:012}"),
    }
}

fn encode(response: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(response).unwrap_or_default()
}

fn error_response(code: &str) -> (StatusCode, Vec<u8>) {
    (
        StatusCode::BAD_REQUEST,
        format!("{{\"__type\":\"com.amazonaws.sqs#{code}\"}}").into_bytes(),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn call(action: &str, body: &Value) -> (u16, Value) {
        let (status, response) = Bare.handle(action, body.to_string().as_bytes());
        (status.as_u16(), serde_json::from_slice(&response).unwrap())
    }

    #[test]
    fn send_message_returns_the_md5_of_the_body() {
        let (status, response) = call(
            "SendMessage",
            &json!({"QueueUrl": "u", "MessageBody": "hello"}),
        );
        assert_eq!(status, 200);
        assert_eq!(
            response["MD5OfMessageBody"],
            "5d41402abc4b2a76b9719d911017c592"
        );
        assert_eq!(response["MessageId"].as_str().unwrap().len(), 36);
        assert!(response.get("Id").is_none());
    }

    #[test]
    fn batch_response_has_one_result_per_entry() {
        let entries =
            json!([{"Id": "a", "MessageBody": "x"}, {"Id": "b", "MessageBody": "\u{e9}\n"}]);
        let (status, response) = call(
            "SendMessageBatch",
            &json!({"QueueUrl": "u", "Entries": entries}),
        );
        assert_eq!(status, 200);
        assert_eq!(response["Successful"][1]["Id"], "b");
        assert_eq!(response["Failed"], json!([]));
    }

    #[test]
    fn put_records_returns_a_shard_and_a_sequence_number() {
        let record = json!({"Data": "aGVsbG8=", "PartitionKey": "k"});
        let (status, response) = call(
            "PutRecords",
            &json!({"StreamName": "s", "Records": [record, record]}),
        );
        assert_eq!((status, &response["FailedRecordCount"]), (200, &json!(0)));
        let (first, second) = (&response["Records"][0], &response["Records"][1]);
        // MD5("k") is 8ce4..., which is in the second third of the hash key range.
        assert_eq!(first["ShardId"], "shardId-000000000001");
        assert_eq!(first["SequenceNumber"].as_str().unwrap().len(), 56);
        assert_ne!(first["SequenceNumber"], second["SequenceNumber"]);
        let mut single = record;
        single["StreamName"] = json!("s");
        assert_eq!(call("PutRecord", &single).1["ShardId"], first["ShardId"]);
        single["Data"] = json!("not base64");
        assert_eq!(call("PutRecord", &single).0, 400);
    }

    #[test]
    fn unknown_requests_are_rejected() {
        assert_eq!(call("DeleteQueue", &json!({})).0, 400);
        assert_eq!(call("SendMessage", &json!({"QueueUrl": "u"})).0, 400);
    }
}
