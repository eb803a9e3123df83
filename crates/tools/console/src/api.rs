//! Clients for AWS's protocols. Every call runs as the signed-in user, with the API's validation, permissions and audit records.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::request::Builder;
use http::{Method, Request, Response};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::documents::PageError;
use crate::request::in_path;
use crate::view::{View, parse};

/// The timeout of a call that loads a page.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of a call that submits a form. It exceeds the 10 s after which a cluster without a majority fails a request.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) const SQS: JsonApi = JsonApi("AmazonSQS");
pub(crate) const KINESIS: JsonApi = JsonApi("Kinesis_20131202");
pub(crate) const LOGS: JsonApi = JsonApi("Logs_20140328");
pub(crate) const DYNAMODB: JsonApi = JsonApi("DynamoDB_20120810");
pub(crate) const EVENTS: JsonApi = JsonApi("AWSEvents");
pub(crate) const SNS: QueryApi = QueryApi("2010-03-31");
pub(crate) const IAM: QueryApi = QueryApi("2010-05-08");
pub(crate) const CLOUDFORMATION: QueryApi = QueryApi("2010-05-15");

/// Attributes, tags or environment variables.
pub(crate) type Attributes = BTreeMap<String, String>;

/// A service that uses the JSON protocol, identified by its target prefix.
#[derive(Clone, Copy)]
pub(crate) struct JsonApi(&'static str);

impl JsonApi {
    /// Calls an action. Top-level members that are null are omitted.
    pub(crate) async fn call<T: DeserializeOwned>(
        self,
        view: &View<'_>,
        action: &str,
        input: Value,
    ) -> Result<T, PageError> {
        let request = Request::post("/")
            .header(CONTENT_TYPE, "application/x-amz-json-1.1")
            .header("x-amz-target", format!("{}.{action}", self.0));
        decode_json(send(view, request, encode_json(input)).await?.body())
    }

    /// Calls an action and discards its output.
    pub(crate) async fn run(
        self,
        view: &View<'_>,
        action: &str,
        input: Value,
    ) -> Result<(), PageError> {
        self.call::<IgnoredAny>(view, action, input)
            .await
            .map(|_| ())
    }
}

/// The parameters of a request in the Query protocol.
#[derive(Clone, Default)]
pub(crate) struct Params(Vec<(String, String)>);

impl Params {
    pub(crate) fn of(name: &str, value: &str) -> Self {
        Self::default().with(name, value)
    }

    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.0.push((name.to_owned(), value.to_owned()));
        self
    }

    pub(crate) fn optional(self, name: &str, value: Option<&str>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub(crate) fn attributes(self, attributes: &Attributes) -> Self {
        (1..)
            .zip(attributes)
            .fold(self, |params, (n, (key, value))| {
                params
                    .with(&format!("Attributes.entry.{n}.key"), key)
                    .with(&format!("Attributes.entry.{n}.value"), value)
            })
    }

    pub(crate) fn encode(&self) -> String {
        let pairs = self
            .0
            .iter()
            .map(|(name, value)| format!("{name}={}", in_path(value)));
        pairs.collect::<Vec<_>>().join("&")
    }
}

/// A service that uses the Query protocol, identified by its API version.
#[derive(Clone, Copy)]
pub(crate) struct QueryApi(&'static str);

impl QueryApi {
    /// Calls an action, and returns the content of its result element.
    pub(crate) async fn call<T: DeserializeOwned>(
        self,
        view: &View<'_>,
        action: &str,
        params: Params,
    ) -> Result<T, PageError> {
        let request = Request::post("/")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        let body = params
            .with("Action", action)
            .with("Version", self.0)
            .encode();
        let mut response: Value = decode_json(send(view, request, body.into()).await?.body())?;
        let result = response.pointer_mut(&format!("/{action}Response/{action}Result"));
        parse(result.map(Value::take).unwrap_or_default())
    }

    /// Calls an action and discards its output.
    pub(crate) async fn run(
        self,
        view: &View<'_>,
        action: &str,
        params: Params,
    ) -> Result<(), PageError> {
        self.call::<IgnoredAny>(view, action, params)
            .await
            .map(|_| ())
    }
}

/// Starts an S3 request. `suffix` is an encoded key with its leading slash, or a query with its `?`.
pub(crate) fn s3(method: Method, bucket: &str, suffix: &str) -> Builder {
    Request::builder()
        .method(method)
        .uri(format!("/{}{suffix}", in_path(bucket)))
        .header("x-levada-service", "s3")
        .header("x-amz-content-sha256", "UNSIGNED-PAYLOAD")
}

/// Starts an S3 request for an object.
pub(crate) fn s3_object(method: Method, bucket: &str, key: &str) -> Builder {
    s3(method, bucket, &format!("/{}", in_path(key)))
}

/// Starts a Lambda request for a function.
pub(crate) fn lambda(method: Method, function: &str, suffix: &str) -> Builder {
    Request::builder().method(method).uri(format!(
        "/2015-03-31/functions/{}{suffix}",
        in_path(function)
    ))
}

/// Calls an action of Scheduler's or Pipes' REST API. A null `input` sends no body.
pub(crate) async fn rest(
    view: &View<'_>,
    method: Method,
    path: &str,
    input: Value,
) -> Result<Value, PageError> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(CONTENT_TYPE, "application/json");
    let body = Some(input).filter(|input| !input.is_null());
    let response = send(view, request, body.map(encode_json).unwrap_or_default()).await?;
    decode_json(response.body())
}

/// Sends a request, and converts an error response to a [`PageError`].
pub(crate) async fn send(
    view: &View<'_>,
    request: Builder,
    body: Bytes,
) -> Result<Response<Bytes>, PageError> {
    let timeout = if view.request.form.is_some() {
        WRITE_TIMEOUT
    } else {
        READ_TIMEOUT
    };
    Box::pin(send_within(view, request, body, timeout)).await
}

/// [`send`] with a specific timeout.
pub(crate) async fn send_within(
    view: &View<'_>,
    request: Builder,
    body: Bytes,
    timeout: Duration,
) -> Result<Response<Bytes>, PageError> {
    let request = request.body(body).map_err(|error| PageError {
        status: 400,
        why: format!("invalid request: {error}"),
    })?;
    let response = tokio::time::timeout(timeout, view.documents.send(&view.scope, request)).await;
    let response = response.map_err(|_| PageError {
        status: 504,
        why: format!("the request timed out after {} s", timeout.as_secs()),
    })??;
    if response.status().is_success() {
        Ok(response)
    } else {
        Err(decode_error(response.status().as_u16(), response.body()))
    }
}

/// Encodes a request body without its top-level nulls.
pub(crate) fn encode_json(mut input: Value) -> Bytes {
    if let Value::Object(members) = &mut input {
        members.retain(|_, value| !value.is_null());
    }
    input.to_string().into()
}

pub(crate) fn decode_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, PageError> {
    let body: &[u8] = if body.is_empty() { b"{}" } else { body };
    parse(serde_json::from_slice(body).map_err(|error| undecodable(&error))?)
}

pub(crate) fn decode_xml<T: DeserializeOwned>(body: &[u8]) -> Result<T, PageError> {
    quick_xml::de::from_str(&String::from_utf8_lossy(body)).map_err(|error| undecodable(&error))
}

fn undecodable(error: &dyn std::error::Error) -> PageError {
    PageError {
        status: 502,
        why: format!("failed to decode the node's response: {error}"),
    }
}

/// Converts a not-found error to `None`.
pub(crate) fn if_exists<T>(result: Result<T, PageError>) -> Result<Option<T>, PageError> {
    match result {
        Err(error) if error.status == 404 => Ok(None),
        result => result.map(Some),
    }
}

/// An error response in any protocol.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ErrorBody {
    #[serde(alias = "__type")]
    code: String,
    message: Option<String>,
    #[serde(rename = "message")]
    lowercase_message: Option<String>,
    error: Option<Box<ErrorBody>>,
}

/// Many services report missing resources, denied access and throttling with status 400, so the error code takes precedence.
fn decode_error(status: u16, body: &[u8]) -> PageError {
    let mut outer: ErrorBody = decode_json(body)
        .or_else(|_| decode_xml(body))
        .unwrap_or_default();
    let error = outer.error.take().map_or(outer, |inner| *inner);
    let code = error.code.rsplit('#').next().unwrap_or_default();
    let why = error
        .message
        .or(error.lowercase_message)
        .unwrap_or_else(|| format!("the request failed with status {status} {code}"));
    let status = match code {
        "AccessDenied" | "AccessDeniedException" => 403,
        "QueueDoesNotExist" | "ResourceNotFoundException" => 404,
        "Throttling" | "ThrottlingException" => 429,
        _ if status < 400 => 400,
        _ => status,
    };
    PageError { status, why }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_errors_of_every_protocol() {
        for (status, body, expected) in [
            (
                400,
                r#"{"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"a<b"}"#,
                404,
            ),
            (
                400,
                r#"{"__type":"AccessDeniedException","Message":"a<b"}"#,
                403,
            ),
            (
                400,
                r#"{"__type":"ThrottlingException","message":"a<b"}"#,
                429,
            ),
            (
                409,
                r#"{"Error":{"Code":"DeleteConflict","Message":"a<b"}}"#,
                409,
            ),
            (
                404,
                "<Error><Code>NoSuchKey</Code><Message>a&lt;b</Message></Error>",
                404,
            ),
        ] {
            let error = decode_error(status, body.as_bytes());
            assert_eq!((error.status, &*error.why), (expected, "a<b"), "{body}");
        }
    }

    #[test]
    fn parameter_values_are_escaped() {
        assert_eq!(
            Params::of("Name", "a&Action=b+ ").encode(),
            "Name=a%26Action%3Db%2B%20"
        );
    }
}
