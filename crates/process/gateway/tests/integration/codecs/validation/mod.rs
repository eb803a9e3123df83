//! Validation of each SQS action's parameters, on both sides of every limit, with AWS's error messages.

mod batches;
mod claims;
mod messages;
mod queues;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Uri};
use levada_sqs::codec::{QueueProperties, Request, SqsError};
use serde_json::Value;

use crate::codecs::support::{Call, decode};

const URL: &str = "http://localhost:4566/000000000001/q";
const STANDARD: QueueProperties = QueueProperties {
    fifo: false,
    content_based_deduplication: false,
    maximum_message_size_bytes: 1_048_576,
};
const FIFO: QueueProperties = QueueProperties {
    fifo: true,
    ..STANDARD
};

fn request(action: &str, body: &Value) -> Request {
    let mut headers = HeaderMap::new();
    headers.insert(
        "x-amz-target",
        HeaderValue::from_bytes(format!("AmazonSQS.{action}").as_bytes()).unwrap(),
    );
    let body = Bytes::from(body.to_string());
    match decode(&Method::POST, &Uri::from_static("/"), &headers, &body).call {
        Ok(Call::Sqs(request)) => request,
        other => panic!("{other:?}"),
    }
}

fn outcome(result: Result<(), SqsError>) -> String {
    result
        .err()
        .map_or_else(|| "ok".to_owned(), |e| e.to_string())
}

fn check(action: &str, body: Value, expected: &str) {
    assert_eq!(
        outcome(request(action, &body).validate()),
        expected,
        "{action} {body}"
    );
}

/// Adds a queue URL to the body.
fn at(mut body: Value) -> Value {
    body["QueueUrl"] = URL.into();
    body
}
