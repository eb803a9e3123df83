//! Delivers to an HTTP endpoint, which acknowledges a request by returning its id.
//!
//! Source: "Understand HTTP endpoint delivery request and response specifications" in the Firehose developer guide.

use std::collections::BTreeMap;
use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use flate2::write::GzEncoder;
use http::{HeaderMap, StatusCode};
use levada_outbound::Endpoint;
use serde::{Deserialize, Serialize};

use super::{Outcome, RESPONSE_BYTES_MAX, Request, headers, post, unexpected_response};
use crate::error_record::RecordError;
use crate::shapes::{ContentEncoding, DestinationSettings};
use crate::workers::context::WorkerContext;

pub(super) const ERROR_TYPE: &str = "http-endpoint-failed";
const CODE: &str = "HttpEndpoint.DestinationException";

pub(crate) struct HttpEndpoint {
    pub(super) url: Endpoint,
    access_key: String,
    attributes_header: String,
    is_gzipped: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Attributes {
    common_attributes: BTreeMap<String, String>,
}

impl HttpEndpoint {
    pub(super) fn new(settings: &DestinationSettings) -> Result<Self, String> {
        let endpoint = settings.endpoint_configuration.clone().unwrap_or_default();
        let request = settings.request_configuration.clone().unwrap_or_default();
        let attributes = request.common_attributes.into_iter().flatten();
        let common_attributes = attributes
            .map(|attribute| (attribute.attribute_name, attribute.attribute_value))
            .collect();
        Ok(Self {
            url: Endpoint::parse(&endpoint.url).map_err(|error| format!("Invalid Url: {error}"))?,
            access_key: endpoint.access_key.unwrap_or_default(),
            attributes_header: serde_json::to_string(&Attributes { common_attributes })
                .unwrap_or_default(),
            is_gzipped: request.content_encoding == Some(ContentEncoding::Gzip),
        })
    }

    fn headers(&self, request: &Request<'_>) -> Result<HeaderMap, String> {
        headers([
            ("content-type", "application/json"),
            (
                "content-encoding",
                if self.is_gzipped { "gzip" } else { "" },
            ),
            ("x-amz-firehose-protocol-version", "1.0"),
            ("x-amz-firehose-request-id", request.id),
            ("x-amz-firehose-source-arn", &request.stream_key.arn()),
            ("x-amz-firehose-access-key", &self.access_key),
            ("x-amz-firehose-common-attributes", &self.attributes_header),
        ])
    }

    fn body(&self, request: &Request<'_>) -> Result<Bytes, String> {
        let bytes: usize = request.records.iter().map(|record| record.data.len()).sum();
        let mut body = format!(
            r#"{{"requestId":"{}","timestamp":{},"records":["#,
            request.id, request.at_ms
        );
        body.reserve(bytes / 3 * 4 + request.records.len() * 16);
        for (number, record) in request.records.iter().enumerate() {
            body.push_str(if number > 0 {
                r#",{"data":""#
            } else {
                r#"{"data":""#
            });
            BASE64_STANDARD.encode_string(&record.data, &mut body);
            body.push_str("\"}");
        }
        body.push_str("]}");
        if !self.is_gzipped {
            return Ok(body.into());
        }
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
        let compressed = encoder.write_all(body.as_bytes());
        let compressed = compressed.and_then(|()| encoder.finish());
        compressed
            .map(Bytes::from)
            .map_err(|error| error.to_string())
    }

    /// Sends one request.
    pub(super) async fn send(&self, context: &WorkerContext, request: &Request<'_>) -> Outcome {
        let failure = |reason: String| RecordError::new(CODE, &reason);
        let headers = self.headers(request);
        let (headers, body) = match headers.and_then(|headers| Ok((headers, self.body(request)?))) {
            Ok(request) => request,
            Err(reason) => return Outcome::Rejected(failure(reason)),
        };
        match post(
            &context.host.outbound.client,
            &self.url,
            headers,
            body,
            RESPONSE_BYTES_MAX,
        )
        .await
        {
            Ok(response) if is_acknowledged(response.status, &response.body, request.id) => {
                Outcome::Accepted
            }
            Ok(response) if response.status == StatusCode::OK => {
                let expected = "expected a JSON response with the request's id";
                Outcome::Retryable(failure(format!(
                    "{}: {expected}",
                    unexpected_response(CODE, &response).message
                )))
            }
            Ok(response) if response.status == StatusCode::PAYLOAD_TOO_LARGE => {
                Outcome::Rejected(unexpected_response(CODE, &response))
            }
            Ok(response) => Outcome::Retryable(unexpected_response(CODE, &response)),
            Err(error) => Outcome::Retryable(failure(error.to_string())),
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    request_id: String,
}

/// Whether a response acknowledges the request, which requires status 200 and the request's id.
fn is_acknowledged(status: StatusCode, body: &[u8], id: &str) -> bool {
    status == StatusCode::OK
        && serde_json::from_slice::<Response>(body).is_ok_and(|response| response.request_id == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgement_requires_the_request_id() {
        for (status, body, expected) in [
            (200, r#"{"requestId": "a", "timestamp": 1}"#, true),
            (200, r#"{"requestId": "b"}"#, false),
            (200, "", false),
            (201, r#"{"requestId": "a"}"#, false),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            assert_eq!(
                is_acknowledged(status, body.as_bytes(), "a"),
                expected,
                "{status} {body}"
            );
        }
    }
}
