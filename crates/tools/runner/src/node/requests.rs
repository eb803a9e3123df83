//! The supervisor's requests: registering the function, connecting event sources, and polling for invocations.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use levada_client::{Error, QueryService, Request, Response};
use levada_wire::lambda::exchange::Assignment;
use serde::{Deserialize, Serialize};
use serde_json::json;
use thiserror::Error;
use tokio::time::Instant;

use super::NodeClient;

const LAMBDA: &str = "lambda";
const JSON: HeaderValue = HeaderValue::from_static("application/json");

const WORKER: HeaderName = HeaderName::from_static("levada-worker");
const INVOCATION: HeaderName = HeaderName::from_static("levada-invocation");
const OUTCOME: HeaderName = HeaderName::from_static("levada-outcome");
const LOG: HeaderName = HeaderName::from_static("levada-log");
const LAST: HeaderName = HeaderName::from_static("levada-last");
const TIMEOUT_MS: HeaderName = HeaderName::from_static("levada-timeout-ms");
const FUNCTION_ARN: HeaderName = HeaderName::from_static("levada-function-arn");
const CLIENT_CONTEXT: HeaderName = HeaderName::from_static("levada-client-context");
const CONFIG: HeaderName = HeaderName::from_static("levada-config");
const HOSTED: HeaderName = HeaderName::from_static("levada-hosted");
const TRACE: HeaderName = HeaderName::from_static("levada-trace");
const VERSION: HeaderName = HeaderName::from_static("levada-version");

/// The function that a supervisor serves.
#[derive(Clone, Debug)]
pub(crate) struct ServedFunction {
    /// The function's name.
    pub(crate) name: String,
    /// The version or the alias, if it is run by itself.
    pub(crate) version: Option<HeaderValue>,
    /// Whether its uploaded code runs, rather than a command.
    pub(crate) is_hosted: bool,
}

impl ServedFunction {
    /// A request about the function to the API of function hosts.
    pub(crate) fn host_request(&self, suffix: &str, input: &impl Serialize) -> Request {
        let path = format!("/_function-host/functions/{}{suffix}", self.name);
        // The inputs have only string keys, so serialization cannot fail.
        let mut request =
            Request::rest(LAMBDA, &path, serde_json::to_vec(input).unwrap_or_default());
        if self.is_hosted {
            request
                .headers
                .insert(HOSTED, HeaderValue::from_static("true"));
        }
        request
    }

    /// Builds a request for this function.
    fn call(&self, method: Method, what: &str, headers: HeaderMap, body: Bytes) -> Request {
        let mut headers = headers;
        if let Some(version) = &self.version {
            headers.insert(VERSION, version.clone());
        }
        if self.is_hosted {
            headers.insert(HOSTED, HeaderValue::from_static("true"));
        }
        let path = format!("/_functions/{}{what}", self.name);
        let mut request = Request::new(LAMBDA, method, &path, body);
        request.headers = headers;
        request
    }
}

/// A function's settings, as a node returns them.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct FunctionSettings {
    pub(crate) arn: String,
    pub(crate) timeout_secs: u32,
    pub(crate) memory_mb: u64,
    /// What was configured for it by AWS's API.
    #[serde(default)]
    pub(crate) environment: BTreeMap<String, String>,
    /// The version that is run.
    pub(crate) version: String,
    pub(crate) handler: Option<String>,
    pub(crate) log_group: String,
    /// Identifies these settings.
    pub(crate) digest: String,
}

/// Where a function's events are to come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A queue.
    Queue(String),
    /// A stream, from its oldest record on.
    Stream(String),
    /// A topic, which gets a subscription.
    Topic(String),
}

/// The error for an ARN that is not a supported event source.
#[derive(Debug, Error)]
#[error(
    "{0:?} is not the ARN of a queue, a stream or a topic, such as arn:aws:sqs:us-east-1:000000000000:orders"
)]
pub struct SourceError(String);

impl Source {
    /// Reads an ARN.
    pub fn parse(arn: &str) -> Result<Self, SourceError> {
        let parts: Vec<&str> = arn.splitn(6, ':').collect();
        let has_all = parts.len() == 6 && parts.iter().all(|part| !part.is_empty());
        match parts.get(2).filter(|_| has_all && parts[0] == "arn") {
            Some(&"sqs") => Ok(Self::Queue(arn.to_owned())),
            Some(&("kinesis" | "dynamodb")) => Ok(Self::Stream(arn.to_owned())),
            Some(&"sns") => Ok(Self::Topic(arn.to_owned())),
            _ => Err(SourceError(arn.to_owned())),
        }
    }

    /// Its ARN.
    pub(crate) fn arn(&self) -> &str {
        match self {
            Self::Queue(arn) | Self::Stream(arn) | Self::Topic(arn) => arn,
        }
    }
}

/// An invocation received from a node.
#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) id: HeaderValue,
    /// The function's currently configured timeout.
    pub(crate) timeout: Duration,
    /// The deadline for the result.
    pub(crate) deadline: Instant,
    pub(crate) function_arn: HeaderValue,
    /// JSON.
    pub(crate) client_context: Option<HeaderValue>,
    /// `VERSION:DIGEST` of the settings that it must run with.
    pub(crate) config_tag: String,
    pub(crate) trace: Option<HeaderValue>,
    pub(crate) body: Bytes,
}

/// How an invocation ended.
#[derive(Clone, Debug)]
pub(crate) struct Done {
    pub(crate) id: HeaderValue,
    pub(crate) is_error: bool,
    /// The function's response, or an error in AWS's format.
    pub(crate) body: Bytes,
    /// The end of its log.
    pub(crate) log: Vec<u8>,
}

impl NodeClient {
    /// Registers a function and returns its settings. Omitted settings are unchanged.
    pub(crate) async fn register(
        &mut self,
        served: &ServedFunction,
        timeout_secs: Option<u32>,
        memory_mb: Option<u32>,
    ) -> Result<FunctionSettings, Error> {
        let mut settings = serde_json::Map::new();
        settings.extend(timeout_secs.map(|secs| ("timeout_secs".to_owned(), secs.into())));
        settings.extend(memory_mb.map(|mb| ("memory_mb".to_owned(), mb.into())));
        self.put(served, settings.into()).await
    }

    /// Fetches the current settings of a version.
    pub(crate) async fn config_of(
        &mut self,
        served: &ServedFunction,
        version: &str,
    ) -> Result<FunctionSettings, Error> {
        self.put(served, json!({ "config_of": version })).await
    }

    async fn put(
        &mut self,
        served: &ServedFunction,
        settings: serde_json::Value,
    ) -> Result<FunctionSettings, Error> {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, JSON)]);
        let settings = settings.to_string();
        let call = served.call(Method::PUT, "", headers, settings.into());
        self.send_with_retries(&call).await?.json()
    }

    /// Connects an event source to a function, unless it is already connected.
    pub(crate) async fn connect_source(
        &mut self,
        function: &str,
        source: &Source,
    ) -> Result<(), Error> {
        let call = match source {
            Source::Queue(arn) => mapping(json!({
                "FunctionName": function, "EventSourceArn": arn,
            })),
            Source::Stream(arn) => mapping(json!({
                "FunctionName": function, "EventSourceArn": arn, "StartingPosition": "TRIM_HORIZON",
            })),
            Source::Topic(arn) => subscription(arn, function),
        };
        match self.send_with_retries(&call).await {
            Err(error) if error.code() == "ResourceConflictException" => Ok(()),
            completed => completed.map(|_| ()),
        }
    }

    /// Submits a result, if any, and polls for the next invocation. Returns `None` if the poll times out.
    pub(crate) async fn next(&mut self, call: &Request) -> Result<Option<Event>, Error> {
        let response = self.send_with_retries(call).await?;
        if response.status == StatusCode::NO_CONTENT {
            return Ok(None);
        }
        let unexpected = response.unexpected();
        event(response).map(Some).ok_or(unexpected)
    }
}

/// Makes a [`next`] request submit its result without polling for another invocation.
pub(crate) fn mark_last(call: &mut Request) {
    call.headers.insert(LAST, HeaderValue::from_static("true"));
}

/// The request that opens the shared connection.
pub(crate) fn exchange(served: &ServedFunction, supervisor: &HeaderValue) -> Request {
    let headers = HeaderMap::from_iter([(WORKER, supervisor.clone())]);
    served.call(Method::POST, "/exchange", headers, Bytes::new())
}

/// The request that submits a worker's result and polls for the next invocation.
pub(crate) fn next(served: &ServedFunction, worker: &HeaderValue, done: Option<Done>) -> Request {
    let mut headers = HeaderMap::with_capacity(8);
    headers.insert(WORKER, worker.clone());
    let mut body = Bytes::new();
    if let Some(done) = done {
        let outcome = if done.is_error { "error" } else { "response" };
        headers.insert(INVOCATION, done.id);
        headers.insert(OUTCOME, HeaderValue::from_static(outcome));
        // Base64 is always a valid header value.
        if let Ok(log) = HeaderValue::try_from(STANDARD.encode(&done.log)) {
            headers.insert(LOG, log);
        }
        body = done.body;
    }
    served.call(Method::POST, "/next", headers, body)
}

/// Decodes the caller's client context, which is JSON.
fn context(encoded: &[u8]) -> Option<HeaderValue> {
    let decoded = STANDARD.decode(encoded).ok()?;
    HeaderValue::from_maybe_shared(Bytes::from(decoded)).ok()
}

impl Event {
    /// Converts an event from the shared connection. Returns `None` if it is invalid.
    pub(crate) fn of(given: Assignment) -> Option<Self> {
        let timeout = Duration::from_millis(given.timeout_ms);
        let context = given.client_context.as_deref().map(str::as_bytes);
        Some(Self {
            id: HeaderValue::try_from(given.id).ok()?,
            timeout,
            deadline: Instant::now() + timeout,
            function_arn: HeaderValue::try_from(given.function_arn).ok()?,
            client_context: context.and_then(self::context),
            config_tag: given.config_tag,
            trace: HeaderValue::try_from(given.trace.into_bytes())
                .ok()
                .filter(|trace| !trace.is_empty()),
            body: given.event,
        })
    }
}

fn event(mut response: Response) -> Option<Event> {
    let headers = &mut response.headers;
    let timeout_ms = headers.get(TIMEOUT_MS)?.to_str().ok()?.parse().ok()?;
    let timeout = Duration::from_millis(timeout_ms);
    let client_context = headers.get(CLIENT_CONTEXT);
    let client_context = client_context.and_then(|encoded| context(encoded.as_bytes()));
    let config_tag = headers.get(CONFIG).and_then(|tag| tag.to_str().ok());
    Some(Event {
        config_tag: config_tag.unwrap_or_default().to_owned(),
        id: headers.remove(INVOCATION)?,
        timeout,
        deadline: Instant::now() + timeout,
        function_arn: headers.remove(FUNCTION_ARN)?,
        client_context,
        trace: headers.remove(TRACE),
        body: response.body,
    })
}

/// Creates a mapping unless any version of the function has one for the source, so that deploying a version adds no consumer.
fn mapping(input: serde_json::Value) -> Request {
    let path = "/2015-03-31/event-source-mappings/";
    let mut request = Request::rest(LAMBDA, path, input.to_string());
    request
        .headers
        .insert("levada-exclusive", HeaderValue::from_static("true"));
    request
}

fn subscription(topic: &str, function: &str) -> Request {
    let parameters = [
        ("TopicArn", topic),
        ("Protocol", "lambda"),
        ("Endpoint", function),
    ];
    Request::query(QueryService::Sns, "Subscribe", &parameters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_type_is_parsed_from_arn() {
        let queue = "arn:aws:sqs:us-east-1:000000000000:orders";
        assert_eq!(
            Source::parse(queue).unwrap(),
            Source::Queue(queue.to_owned())
        );
        let stream = "arn:aws:kinesis:us-east-1:000000000000:stream/clicks";
        assert_eq!(
            Source::parse(stream).unwrap(),
            Source::Stream(stream.to_owned())
        );
        let topic = "arn:aws:sns:us-east-1:000000000000:news";
        assert_eq!(
            Source::parse(topic).unwrap(),
            Source::Topic(topic.to_owned())
        );
        for text in [
            "",
            "orders",
            "arn:aws:sqs:us-east-1:000000000000:",
            "arn:aws:s3:::bucket",
        ] {
            assert!(Source::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn result_is_sent_with_next_poll() {
        let worker = HeaderValue::from_static("w");
        let done = Done {
            id: HeaderValue::from_static("1"),
            is_error: true,
            body: Bytes::from_static(b"{}"),
            log: b"line\n".to_vec(),
        };
        let served = ServedFunction {
            name: "f".to_owned(),
            version: Some(HeaderValue::from_static("prod")),
            is_hosted: false,
        };
        let mut call = next(&served, &worker, Some(done));
        mark_last(&mut call);
        let header = |name: &str| call.headers.get(name).and_then(|value| value.to_str().ok());
        assert_eq!(header("levada-worker"), Some("w"));
        assert_eq!(header("levada-invocation"), Some("1"));
        assert_eq!(header("levada-outcome"), Some("error"));
        assert_eq!(header("levada-log"), Some("bGluZQo="));
        assert_eq!(header("levada-last"), Some("true"));
        assert_eq!(header("levada-version"), Some("prod"));
        assert_eq!(
            (call.path.as_str(), &call.body[..]),
            ("/_functions/f/next", &b"{}"[..])
        );
    }
}
