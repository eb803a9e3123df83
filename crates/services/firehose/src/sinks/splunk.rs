//! Delivers to Splunk's HTTP Event Collector, and polls for its indexer acknowledgement.
//!
//! Sources: "Splunk destination" and "Splunk data delivery errors" in the Firehose developer guide.

use std::collections::BTreeMap;
use std::time::Duration;

use http::StatusCode;
use levada_outbound::Endpoint;
use serde::Deserialize;
use tokio::time::Instant;

use super::{Outcome, Request, headers, post, unexpected_response};
use crate::error_record::RecordError;
use crate::shapes::{DestinationSettings, HECEndpointType};
use crate::workers::context::WorkerContext;

pub(super) const ERROR_TYPE: &str = "splunk-failed";
pub(crate) const ACK_SECS_DEFAULT: u32 = 180;
const ACK_POLL_INTERVAL: Duration = Duration::from_secs(1);
const INVALID_DATA: u64 = 6;
/// Splunk's codes for errors that are not retryable: no data, invalid data, a missing or blank event, and invalid
/// indexed fields.
const PERMANENT_ERROR_CODES: [u64; 5] = [5, INVALID_DATA, 12, 13, 15];
/// Maximum number of bytes read from a response.
const RESPONSE_BYTES_MAX: usize = 16 << 10;
/// AWS's error codes for the collector's status codes.
const AWS_ERROR_CODES: [(u64, &str); 8] = [
    (1, "Splunk.DisabledToken"),
    (2, "Splunk.InvalidToken"),
    (3, "Splunk.InvalidToken"),
    (4, "Splunk.InvalidToken"),
    (INVALID_DATA, "Splunk.InvalidDataFormat"),
    (7, "Splunk.InvalidIndex"),
    (9, "Splunk.ServerError"),
    (14, "Splunk.DisabledAck"),
];

pub(crate) struct Splunk {
    pub(super) url: Endpoint,
    path: &'static str,
    token: String,
    ack_timeout: Duration,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    code: Option<u64>,
    ack_id: Option<u64>,
    acks: Option<BTreeMap<u64, bool>>,
}

fn retryable_outcome(code: &'static str, message: &str) -> Outcome {
    Outcome::Retryable(RecordError::new(code, message))
}

impl Splunk {
    pub(super) fn new(settings: &DestinationSettings) -> Result<Self, String> {
        let url = Endpoint::parse(settings.hec_endpoint.as_deref().unwrap_or_default());
        let ack_secs = settings.hec_acknowledgment_timeout_in_seconds;
        Ok(Self {
            url: url.map_err(|error| format!("Invalid HECEndpoint: {error}"))?,
            path: match settings.hec_endpoint_type.unwrap_or_default() {
                HECEndpointType::Raw => "/services/collector/raw",
                HECEndpointType::Event => "/services/collector/event",
            },
            token: settings.hec_token.clone().unwrap_or_default(),
            ack_timeout: Duration::from_secs(ack_secs.unwrap_or(ACK_SECS_DEFAULT).into()),
        })
    }

    /// Sends one request.
    pub(super) async fn send(&self, context: &WorkerContext, request: &Request<'_>) -> Outcome {
        let mut body = Vec::new();
        for record in request.records {
            body.extend_from_slice(record.data.strip_suffix(b"\n").unwrap_or(&record.data));
            body.push(b'\n');
        }
        let body = bytes::Bytes::from(body);
        match self.index(context, request, &body).await {
            Ok(()) => Outcome::Accepted,
            Err(outcome) => outcome,
        }
    }

    async fn call(
        &self,
        context: &WorkerContext,
        channel: &str,
        cookies: &mut String,
        (path, content_type): (&str, &str),
        body: bytes::Bytes,
    ) -> Result<Response, Outcome> {
        let token = format!("Splunk {}", self.token);
        let headers = headers([
            ("authorization", &token),
            ("x-splunk-request-channel", channel),
            ("content-type", content_type),
            ("cookie", cookies),
        ]);
        let headers = headers.map_err(|reason| {
            Outcome::Rejected(RecordError::new("Splunk.InvalidToken", &reason))
        })?;
        let base = self.url.path_and_query().trim_end_matches('/');
        let url = self.url.with_path(format!("{base}{path}"));
        let response = post(
            &context.host.outbound.client,
            &url,
            headers,
            body,
            RESPONSE_BYTES_MAX,
        )
        .await;
        let response = response
            .map_err(|error| retryable_outcome("Splunk.ConnectionClosed", &error.to_string()))?;
        if cookies.is_empty() {
            let set = response.headers.get_all(http::header::SET_COOKIE).iter();
            let pairs: Vec<&str> = set
                .filter_map(|cookie| cookie.to_str().ok()?.split(';').next())
                .collect();
            *cookies = pairs.join("; ");
        }
        let code = match serde_json::from_slice::<Response>(&response.body) {
            Ok(body) if response.status == StatusCode::OK => return Ok(body),
            body => body.ok().and_then(|body| body.code),
        };
        let name = AWS_ERROR_CODES
            .iter()
            .find(|(known, _)| Some(*known) == code);
        let name = match name {
            Some((_, name)) => name,
            None if response.status == StatusCode::NOT_FOUND => "Splunk.URLNotFound",
            None => "Splunk.ServerError",
        };
        let is_permanent = response.status == StatusCode::PAYLOAD_TOO_LARGE
            || code.is_some_and(|code| PERMANENT_ERROR_CODES.contains(&code));
        let error = unexpected_response(name, &response);
        Err(if is_permanent {
            Outcome::Rejected(error)
        } else {
            Outcome::Retryable(error)
        })
    }

    /// Sends records once, and waits until they are indexed.
    async fn index(
        &self,
        context: &WorkerContext,
        request: &Request<'_>,
        body: &bytes::Bytes,
    ) -> Result<(), Outcome> {
        let event_route = (self.path, "text/plain");
        // Acknowledgement IDs are per indexer, so send the load balancer's cookies back to reach the same indexer.
        let mut cookies = String::new();
        let receipt = self
            .call(context, request.id, &mut cookies, event_route, body.clone())
            .await?;
        let Some(id) = receipt.ack_id else {
            let reason =
                "the collector returned no ackId: enable indexer acknowledgement for the token";
            return Err(retryable_outcome("Splunk.DisabledAck", reason));
        };
        let query = format!(r#"{{"acks":[{id}]}}"#);
        let deadline = Instant::now() + self.ack_timeout;
        loop {
            let ack_route = ("/services/collector/ack", "application/json");
            let response = self
                .call(
                    context,
                    request.id,
                    &mut cookies,
                    ack_route,
                    query.clone().into(),
                )
                .await;
            if response
                .is_ok_and(|response| response.acks.unwrap_or_default().get(&id) == Some(&true))
            {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let secs = self.ack_timeout.as_secs();
                let reason =
                    format!("the collector has not acknowledged the records within {secs} s");
                return Err(retryable_outcome("Splunk.AckTimeout", &reason));
            }
            tokio::time::sleep(ACK_POLL_INTERVAL).await;
        }
    }
}
