//! The Kinesis codec: requests as the SDKs write them, validation errors, and responses.
//!
//! `tests/data/kinesis/requests.json` has the SDKs' serializations of the same parameters: `json` from botocore 1.44.8,
//! and `cbor` (in hex) from the AWS SDK for Java 2.31.78.

mod garbage;
mod requests;
mod responses;
mod validation;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Uri};
use levada_kinesis::codec as kinesis;
use serde_json::Value;

use crate::codecs::support::{Call, Incoming, decode};

const JSON: &str = "application/x-amz-json-1.1";
const CBOR: &str = "application/x-amz-cbor-1.1";
const STREAM: &str = "arn:aws:kinesis:us-east-1:000000000001:stream/orders";

/// A request for `action` with this content type.
fn incoming(action: &str, content_type: &'static str, body: impl Into<Bytes>) -> Incoming {
    let target = format!("Kinesis_20131202.{action}");
    let mut headers = HeaderMap::new();
    headers.insert(
        "x-amz-target",
        HeaderValue::from_bytes(target.as_bytes()).unwrap(),
    );
    headers.insert("content-type", HeaderValue::from_static(content_type));
    decode(
        &Method::POST,
        &Uri::from_static("/"),
        &headers,
        &body.into(),
    )
}

fn request(incoming: Incoming) -> kinesis::Request {
    assert_eq!(incoming.service, &levada_kinesis::codec::API);
    match incoming.call {
        Ok(Call::Kinesis(request)) => request,
        other => panic!("{other:?}"),
    }
}

/// The validation result of a request with this body, as text.
fn outcome(action: &str, body: &Value) -> String {
    request(incoming(action, JSON, body.to_string()))
        .validate()
        .err()
        .map_or_else(|| "ok".to_owned(), |e| e.to_string())
}

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}
