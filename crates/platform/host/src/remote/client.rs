//! Signs and sends requests to a remote endpoint, and classifies its errors.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method};
use levada_client::sign::{self, Signable};
use levada_client::xml::Element;
use levada_outbound::{Call, Origin, Version};
use levada_wire::protocol::tree;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Resource;
use crate::delivery::{DeliveryError, ErrorKind};

/// Ten messages of 1 MiB, with escapes.
const RESPONSE_BYTES_MAX: usize = 32 << 20;
/// Prefixes of the codes that reject a record. Any other error concerns the link, the credentials or the resource.
const REJECTION_CODES: [&str; 7] = [
    "BatchRequestTooLong",
    "InvalidArgument",
    "InvalidMessageContents",
    "InvalidParameter",
    "MissingParameter",
    "ParameterValueInvalid",
    "Validation",
];

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    #[serde(rename = "__type")]
    code: Option<String>,
    message: Option<String>,
}

impl Resource<'_> {
    /// An error that the endpoint reported for a request or for an entry of a batch.
    pub(super) fn error(&self, code: &str, message: &str) -> DeliveryError {
        let code = code.rsplit(['#', '.']).next().unwrap_or_default();
        let kind = if REJECTION_CODES
            .iter()
            .any(|prefix| code.starts_with(prefix))
        {
            ErrorKind::Invalid
        } else {
            ErrorKind::Unavailable
        };
        // After its first line, a signature error repeats the request.
        kind.error(format!(
            "The remote endpoint {} returned {code:.100}: {:.300}",
            self.remote.name,
            message.lines().next().unwrap_or_default()
        ))
        .at_remote()
    }

    pub(super) fn unexpected_response(&self) -> DeliveryError {
        self.error("an unexpected response", "check its URL.")
    }

    /// Calls an action of SQS or Kinesis.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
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
                &[
                    ("content-type", content_type),
                    ("x-amz-target", &format!("{prefix}.{action}")),
                ],
                body.into(),
            )
            .await?;
        tree::from_slice(&response).map_err(|_| self.unexpected_response())
    }

    pub(super) async fn post(
        &self,
        signed: &[(&'static str, &str)],
        body: Bytes,
    ) -> Result<Bytes, DeliveryError> {
        let failed = |error: &dyn std::fmt::Display| {
            ErrorKind::Unavailable.error(format!(
                "Failed to reach the remote endpoint {}: {error}",
                self.remote.name
            ))
        };
        let request = Signable {
            method: "POST",
            url: &self.endpoint.without_user(),
            headers: signed,
            body: &body,
        };
        let signature = sign::headers(
            &request,
            self.arn.region.as_str(),
            self.arn.service,
            &self.remote.credentials,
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
                HeaderValue::from_str(value).map_err(|error| failed(&error))?,
            );
        }
        let call = Call {
            endpoint: &self.endpoint,
            origin: Origin::Operator,
            standing: self.standing,
            version: Version::Http1,
            party: None,
            method: Method::POST,
            headers,
            body,
        };
        let client = &self.host.outbound.client;
        let response = client
            .call_within(call, client.attempt_time(), RESPONSE_BYTES_MAX)
            .await
            .map_err(|error| failed(&error))?;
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
        Err(self.error(
            &code.unwrap_or_else(|| response.status.to_string()),
            &message.unwrap_or_default(),
        ))
    }
}
