//! The SNS codec: requests as botocore writes them, validation errors, and responses.
//!
//! `tests/data/sns/requests.json` has the forms that botocore 1.44.8 serialized, each with the members that its model
//! requires. `errors.json` has that model's error codes and statuses.

mod attributes;
mod garbage;
mod messages;
mod requests;
mod responses;
mod validation;

use bytes::Bytes;
use http::{HeaderMap, Method};
use levada_sns::codec::{self as sns, ManagementRequest};
use serde_json::Value;

use crate::codecs::support::{Call, Incoming, decode};

const TOPIC: &str = "arn:aws:sns:us-east-1:000000000001:orders";
const SUBSCRIPTION: &str =
    "arn:aws:sns:us-east-1:000000000001:orders:80289ba6-0fd4-4079-afb4-ce8c8260f0ca";
const QUEUE: &str = "arn:aws:sqs:us-east-1:000000000001:q";

/// A recorded request.
struct Recorded {
    action: String,
    required: Vec<String>,
    body: String,
}

fn recorded() -> Vec<Recorded> {
    let cases: Vec<Value> =
        serde_json::from_str(include_str!("../data/sns/requests.json")).unwrap();
    let one = |case: Value| Recorded {
        action: case["action"].as_str().unwrap().to_owned(),
        required: serde_json::from_value(case["required"].clone()).unwrap(),
        body: case["body"].as_str().unwrap().to_owned(),
    };
    cases.into_iter().map(one).collect()
}

fn post(body: impl Into<Bytes>) -> Incoming {
    let uri = "/".parse().unwrap();
    decode(&Method::POST, &uri, &HeaderMap::new(), &body.into())
}

fn request(incoming: Incoming) -> sns::Request {
    assert_eq!(incoming.service, &levada_sns::codec::API);
    match incoming.call {
        Ok(Call::Sns(request)) => request,
        other => panic!("{other:?}"),
    }
}

fn management_request(incoming: Incoming) -> ManagementRequest {
    match request(incoming) {
        sns::Request::Management(request) => request,
        other => panic!("{other:?}"),
    }
}

/// A form of an action with these members.
fn form(action: &str, members: &[(&str, &str)]) -> String {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.append_pair("Action", action);
    form.append_pair("Version", sns::API_VERSION);
    form.extend_pairs(members);
    form.finish()
}

/// Validates the request's attributes, which a node does only after it has looked up the resource.
fn attributes_of(request: &sns::Request) -> Result<(), sns::SnsError> {
    let sns::Request::Management(request) = request else {
        return Ok(());
    };
    match request {
        ManagementRequest::CreateTopic(r) => r.topic_attributes().map(drop),
        ManagementRequest::CreatePlatformEndpoint(r) => r.endpoint_attributes().map(drop),
        ManagementRequest::SetPlatformApplicationAttributes(r) => r.changes().map(drop),
        ManagementRequest::SetEndpointAttributes(r) => r.changes().map(drop),
        _ => Ok(()),
    }
}

/// The decoding or validation result of a request with these members, as text.
fn outcome(action: &str, members: &[(&str, &str)]) -> String {
    let incoming = post(form(action, members));
    assert_eq!(incoming.service, &levada_sns::codec::API);
    match incoming.call {
        Ok(Call::Sns(request)) => request
            .validate()
            .and_then(|()| attributes_of(&request))
            .err()
            .map_or_else(|| "ok".to_owned(), |e| e.to_string()),
        Ok(other) => panic!("{other:?}"),
        Err(e) => e.to_string(),
    }
}

/// Checks [`outcome`] against a table of members and expected results.
fn check(action: &str, cases: &[(&[(&str, &str)], &str)]) {
    for (members, expected) in cases {
        assert_eq!(outcome(action, members), *expected, "{action} {members:?}");
    }
}
