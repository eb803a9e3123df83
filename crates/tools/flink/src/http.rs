//! HTTP requests with timeouts and size limits.

use std::time::Duration;

use bytes::Bytes;
use levada_types::boxed;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE};
use reqwest::{Method, StatusCode, Url};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::address::Address;
use crate::error::FlinkError;
use crate::limits::{CONNECT_TIMEOUT, REQUEST_TIMEOUT, RESPONSE_BYTES_MAX};
use crate::problem::Problem;

/// An HTTP client for one address.
#[derive(Clone, Debug)]
pub(crate) struct Http {
    client: reqwest::Client,
    pub(crate) address: Address,
    /// The expected kind of server, for error messages.
    expected: &'static str,
}

/// A request body.
pub(crate) enum Body {
    None,
    Json(Value),
    /// A content type, and chunks that are sent without being copied.
    Bytes(String, Vec<Bytes>),
}

impl Http {
    pub(crate) fn new(address: Address, expected: &'static str) -> Result<Self, FlinkError> {
        // The client uses the process's TLS provider. An error means that one is installed already.
        #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let client = reqwest::Client::builder()
            .http1_only()
            .user_agent(concat!("levada/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .build();
        match client {
            Ok(client) => Ok(Self {
                client,
                address,
                expected,
            }),
            Err(error) => Err(FlinkError::Unreachable {
                address: address.to_string(),
                why: innermost(&error),
            }),
        }
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &[&str]) -> Result<T, FlinkError> {
        let url = self.address.join(path, &[]);
        self.read(Method::GET, url, Body::None, REQUEST_TIMEOUT)
            .await
    }

    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        path: &[&str],
        body: Value,
    ) -> Result<T, FlinkError> {
        let url = self.address.join(path, &[]);
        self.read(Method::POST, url, Body::Json(body), REQUEST_TIMEOUT)
            .await
    }

    /// Sends a request and decodes its response.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        method: Method,
        url: Url,
        body: Body,
        time: Duration,
    ) -> Result<T, FlinkError> {
        let reply = self.request(method, url, body, time).await?;
        serde_json::from_value(reply).map_err(|error| self.foreign(error.to_string()))
    }

    #[boxed]
    pub(crate) async fn request(
        &self,
        method: Method,
        url: Url,
        body: Body,
        time: Duration,
    ) -> Result<Value, FlinkError> {
        let request = self.client.request(method, url).timeout(time);
        let request = match body {
            Body::None => request,
            Body::Json(body) => request
                .header(CONTENT_TYPE, "application/json")
                .body(body.to_string()),
            Body::Bytes(kind, chunks) => {
                let length: usize = chunks.iter().map(Bytes::len).sum();
                let chunks = futures::stream::iter(chunks.into_iter().map(std::io::Result::Ok));
                request
                    .header(CONTENT_TYPE, kind)
                    .header(CONTENT_LENGTH, length)
                    .body(reqwest::Body::wrap_stream(chunks))
            }
        };
        let unreachable = |error: reqwest::Error| FlinkError::Unreachable {
            address: self.address.to_string(),
            why: if error.is_timeout() {
                format!("timed out after {} s", time.as_secs())
            } else {
                innermost(&error)
            },
        };
        let mut response = request.send().await.map_err(unreachable)?;
        let status = response.status();
        let mut reply = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
            if reply.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(FlinkError::TooLong {
                    what: "Flink's response",
                    limit: RESPONSE_BYTES_MAX,
                });
            }
            reply.extend_from_slice(&chunk);
        }
        self.decode_response(status, &reply)
    }

    fn decode_response(&self, status: StatusCode, reply: &[u8]) -> Result<Value, FlinkError> {
        // Flink is electing a leader, or a proxy cannot reach it. Callers retry these like a failed connection.
        if matches!(status.as_u16(), 408 | 429 | 502..=504) {
            return Err(FlinkError::Unreachable {
                address: self.address.to_string(),
                why: format!("HTTP status {status}"),
            });
        }
        // Some responses have no body.
        let parsed = if reply.is_empty() && status.is_success() {
            Some(Value::Null)
        } else {
            serde_json::from_slice::<Value>(reply).ok()
        };
        let Some(parsed) = parsed else {
            return Err(self.foreign(format!("unexpected response with HTTP status {status}")));
        };
        if status.is_success() {
            return Ok(parsed);
        }
        let Some(errors) = parsed["errors"].as_array() else {
            return Err(self.foreign(format!("unexpected response with HTTP status {status}")));
        };
        // The first error only locates the failure within Flink; the last has the causes.
        let problem = errors.iter().rev().find_map(|error| {
            let problem = Problem::from_stack_trace(error.as_str()?);
            (!problem.message.is_empty()).then_some(problem)
        });
        let problem = problem.unwrap_or_else(|| Problem {
            message: format!("Flink returned HTTP status {status}"),
            ..Problem::default()
        });
        Err(match status {
            StatusCode::NOT_FOUND => FlinkError::Unknown(problem),
            _ => FlinkError::Rejected(problem),
        })
    }

    /// For paths that every Flink of this kind serves: a not-found error means that the server is something else.
    pub(crate) fn foreign_if_unknown(&self, error: FlinkError) -> FlinkError {
        match error {
            FlinkError::Unknown(problem) => self.foreign(problem.message),
            error => error,
        }
    }

    pub(crate) fn foreign(&self, why: String) -> FlinkError {
        FlinkError::UnexpectedServer {
            address: self.address.to_string(),
            expected: self.expected,
            why,
        }
    }
}

/// The innermost cause, which has no URL in it.
fn innermost(error: &dyn std::error::Error) -> String {
    let mut innermost: &dyn std::error::Error = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}
