//! Signs and sends requests to a remote endpoint, and classifies its errors.

use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use levada_client::sign::{self, Signable};
use levada_client::xml::Element;
use levada_outbound::{Call, CallError, Origin, Version, on_behalf_of};
use levada_wire::protocol::tree;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Credentials, Resource};
use crate::delivery::{DeliveryError, ErrorKind};

/// Ten messages of 1 MiB, with escapes.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// Error codes that AWS marks as sender faults, but that concern the endpoint or the resource instead of a record.
const OUTAGE_CODES: [&str; 8] = [
    "InvalidAction",
    "InvalidState",
    "LimitExceeded",
    "MissingAction",
    "NoSuchVersion",
    "RequestTimeout",
    "ResourceInUse",
    "UnknownOperation",
];

/// What a request transfers, which decides the limits that apply to it.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Traffic {
    Send,
    /// Its [slot](super::ReceiveSlot) limits it, so that polls use none of the sockets of deliveries.
    Receive,
    /// Deletes and lease renewals wait for no window.
    Control,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    #[serde(rename = "__type")]
    code: Option<String>,
    #[serde(alias = "Message")]
    message: Option<String>,
}

impl Resource<'_> {
    /// An error that the endpoint reported for a request or for an entry of a batch. An unknown error counts against the
    /// record only if the endpoint blames the sender.
    pub(super) fn error(
        &self,
        status: u16,
        is_sender_fault: bool,
        code: &str,
        message: &str,
    ) -> DeliveryError {
        let code = code.rsplit('#').next().unwrap_or_default();
        let is_rejection =
            is_sender_fault && !OUTAGE_CODES.contains(&code.trim_end_matches("Exception"));
        let kind = ErrorKind::from_response(status, code).unwrap_or(if is_rejection {
            ErrorKind::Failed
        } else {
            ErrorKind::Unavailable
        });
        let code = code.trim_start_matches("AWS.SimpleQueueService.");
        // After its first line, a signature error repeats the request.
        kind.error(format!(
            "The remote endpoint {} returned {code:.100}: {:.300}",
            self.remote.name,
            message.lines().next().unwrap_or_default()
        ))
        .at_remote()
    }

    pub(super) fn unexpected_response(&self) -> DeliveryError {
        self.error(200, false, "an unexpected response", "check its URL.")
    }

    /// Calls an action of SQS or Kinesis.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        traffic: Traffic,
        action: &str,
        input: impl Serialize,
    ) -> Result<T, DeliveryError> {
        let (prefix, content_type) = match self.arn.service {
            "sqs" => ("AmazonSQS", "application/x-amz-json-1.0"),
            _ => ("Kinesis_20131202", "application/x-amz-json-1.1"),
        };
        let body = serde_json::to_vec(&input).unwrap_or_default();
        let response = self
            .post(
                traffic,
                &[
                    ("content-type", content_type),
                    ("x-amz-target", &format!("{prefix}.{action}")),
                ],
                body.into(),
            )
            .await?;
        tree::from_slice(&response).map_err(|_| self.unexpected_response())
    }

    async fn credentials(&self, were_rejected: bool) -> Result<Credentials, DeliveryError> {
        let (remote, region) = (self.remote, self.arn.region.as_str());
        let sts_url = remote.sts_url.as_ref().unwrap_or(&remote.url);
        let sts_url = sts_url
            .replace("{service}", "sts")
            .replace("{region}", region);
        let credentials = remote.credentials.get(&sts_url, region, were_rejected);
        credentials.await.map_err(|error| {
            let message = format!(
                "Failed to obtain credentials for the remote endpoint {}: {error}",
                remote.name
            );
            ErrorKind::Unavailable.error(message).at_remote()
        })
    }

    pub(super) async fn post(
        &self,
        traffic: Traffic,
        signed: &[(&'static str, &str)],
        body: Bytes,
    ) -> Result<Bytes, DeliveryError> {
        let failed = |error: &dyn std::fmt::Display| {
            ErrorKind::Unavailable
                .error(format!(
                    "Failed to reach the remote endpoint {}: {error}",
                    self.remote.name
                ))
                .at_remote()
        };
        let credentials = self.credentials(false).await?;
        let client = &self.host.outbound.client;
        let _socket = if traffic == Traffic::Receive {
            None
        } else {
            let socket = client.sockets().acquire(self.endpoint.host(), self.health);
            Some(
                on_behalf_of(self.account, socket)
                    .await
                    .map_err(|error| failed(&error))?,
            )
        };
        let request = Signable {
            method: "POST",
            url: &self.endpoint.without_user(),
            headers: signed,
            body: &body,
        };
        // Cluster time is right even if this node's clock is wrong.
        let signature = sign::headers_at(
            UNIX_EPOCH + Duration::from_millis(self.host.now_ms()),
            &request,
            self.arn.region.as_str(),
            self.arn.service,
            &credentials,
        )
        .map_err(|error| failed(&error))?;
        let mut headers = HeaderMap::new();
        for (name, value) in signature
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .chain(signed.iter().copied())
        {
            headers.insert(
                name,
                HeaderValue::from_bytes(value.as_bytes()).map_err(|error| failed(&error))?,
            );
        }
        let call = Call {
            endpoint: &self.endpoint,
            origin: Origin::Operator,
            health: self.health,
            version: Version::Http1,
            identity_key: None,
            method: Method::POST,
            headers,
            body,
        };
        let response = client
            .transfer(call, RESPONSE_BYTES_MAX)
            .await
            .map_err(|error| {
                match (&error, traffic) {
                    (CallError::TimedOut { .. }, Traffic::Send) => {
                        self.link.timeout.send_replace(Some(failed(&error)));
                        self.link.sends.collapse();
                    }
                    (CallError::TimedOut { .. }, Traffic::Receive) => self.link.receives.collapse(),
                    _ => {}
                }
                failed(&error)
            })?;
        if response.status.is_success() {
            return Ok(response.body);
        }
        let ErrorBody { code, message } =
            serde_json::from_slice(&response.body).unwrap_or_else(|_| {
                let xml = Element::parse(&response.text()).unwrap_or_default();
                ErrorBody {
                    code: xml.text("Code"),
                    message: xml.text("Message"),
                }
            });
        // A 400 without a code comes from a proxy, or from a server that is not the API.
        let error = self.error(
            response.status.as_u16(),
            response.status == StatusCode::BAD_REQUEST && code.is_some(),
            &code.unwrap_or_else(|| response.status.to_string()),
            &message.unwrap_or_default(),
        );
        if error.kind == ErrorKind::Denied {
            // The retry uses the reloaded credentials.
            self.credentials(true).await?;
        }
        Err(error.with_report(response.report().with_wait(response.retry_after())))
    }
}
