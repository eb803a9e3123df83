//! Obtains and caches access tokens with the client credentials grant (RFC 6749, section 4.4). Each node has its own tokens.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_host::delivery::{DeliveryError, ErrorKind, Write};
use levada_outbound::EndpointHealth;
use serde::Deserialize;

use super::model::Connection;
use super::request::{Request, form};
use crate::shapes::CreateConnectionOAuthRequestParameters as Parameters;

const TOKENS_MAX: usize = 1_024;
const RESPONSE_BYTES_MAX: usize = 32 * 1024;
/// The lifetime of a token without `expires_in`, and the longest time for which any is used.
const LIFETIME_SECS_MAX: u64 = 3_600;
/// How long a failure without `Retry-After` is cached, so that waiting deliveries do not each repeat it.
const FAILURE_CACHE_MS: u64 = 1_000;

/// The last result, and when it expires.
type Slot = tokio::sync::Mutex<Option<(Result<String, DeliveryError>, u64)>>;

/// Cached tokens, keyed by the connection's modification time and ARN, so that outdated versions are evicted first.
#[derive(Default)]
pub(super) struct Tokens(Mutex<BTreeMap<(u64, String), Arc<Slot>>>);

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    #[serde(default, deserialize_with = "levada_shapes::lenient")]
    expires_in: Option<u64>,
}

impl Tokens {
    fn slot(&self, connection: &Connection) -> Arc<Slot> {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.len() > TOKENS_MAX {
            slots.pop_first();
        }
        Arc::clone(
            slots
                .entry((connection.modified_ms, connection.arn.clone()))
                .or_default(),
        )
    }

    /// A cached token other than the `rejected` one, or else a new token.
    pub(super) async fn get(
        &self,
        write: Write<'_>,
        connection: &Connection,
        parameters: &Parameters,
        rejected: Option<&String>,
    ) -> Result<String, DeliveryError> {
        let (host, slot) = (write.host, self.slot(connection));
        let mut cached = slot.lock().await;
        if let Some((result, expires_ms)) = &*cached
            && host.now_ms() < *expires_ms
            && !result.as_ref().is_ok_and(|token| Some(token) == rejected)
        {
            let mut result = result.clone();
            if let Err(DeliveryError {
                report: Some(report),
                ..
            }) = &mut result
            {
                let left = Duration::from_millis(expires_ms.saturating_sub(host.now_ms()));
                report.wait = report.wait.map(|wait| wait.min(left));
            }
            return result;
        }
        let (result, lifetime_ms) = match fetch(write, parameters).await {
            // A token is renewed after nine tenths of its lifetime.
            Ok(response) => (
                Ok(response.access_token),
                response
                    .expires_in
                    .unwrap_or(u64::MAX)
                    .min(LIFETIME_SECS_MAX)
                    * 900,
            ),
            Err(error) => {
                let message = format!(
                    "Failed to obtain an OAuth token for connection {}: {error}",
                    connection.settings.name
                );
                let lifetime_ms = FAILURE_CACHE_MS
                    .max(error.retry_after().unwrap_or_default().as_millis() as u64);
                // An error of the token endpoint is never a permanent rejection of the record.
                let error = DeliveryError {
                    report: error.report,
                    ..ErrorKind::Failed.error(message)
                };
                (Err(error), lifetime_ms)
            }
        };
        *cached = Some((result.clone(), host.now_ms() + lifetime_ms));
        result
    }
}

async fn fetch(write: Write<'_>, parameters: &Parameters) -> Result<TokenResponse, DeliveryError> {
    let (mut request, client) = (
        Request::new(&parameters.http_method, &parameters.authorization_endpoint)?,
        &parameters.client_parameters,
    );
    request.set_header("content-type", "application/x-www-form-urlencoded")?;
    request
        .fields
        .insert("grant_type".to_owned(), "client_credentials".to_owned());
    request.add_connection_parameters(parameters.o_auth_http_parameters.clone())?;
    if !request.has_body() {
        for (name, value) in request.fields.clone() {
            request.add_default_query(&name, &value);
        }
    }
    let body = if request.is_form() {
        form(&request.fields)
    } else {
        serde_json::to_string(&request.fields).unwrap_or_default()
    };
    // Servers reject a client that authenticates in two ways.
    let uses_basic_auth = !request.fields.contains_key("client_secret");
    let send = |[id, secret]: [String; 2]| {
        let (mut request, body) = (request.clone(), body.clone());
        async move {
            if uses_basic_auth {
                request.set_basic_auth(&id, &secret)?;
            }
            let sender = (write.route.account, EndpointHealth::Healthy);
            request
                .send(&write.host.outbound.client, sender, body.into())
                .await
        }
    };
    // RFC 6749, section 2.3.1 requires form encoding, but many servers do not decode the credentials.
    let plain = [client.client_id.clone(), client.client_secret.clone()];
    let encoded = plain
        .each_ref()
        .map(|text| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())));
    let response = match send(encoded.clone()).await {
        Err(DeliveryError {
            report: Some(report),
            ..
        }) if uses_basic_auth
            && encoded != plain
            && report.wait.is_none()
            && matches!(report.status, Some(400 | 401 | 403)) =>
        {
            send(plain).await?
        }
        result => result?,
    };
    let token = (response.body.len() <= RESPONSE_BYTES_MAX)
        .then(|| serde_json::from_slice::<TokenResponse>(&response.body).ok())
        .flatten();
    token
        .filter(|token| !token.access_token.contains(char::is_control))
        .ok_or_else(|| ErrorKind::Failed.error("The response is not JSON with an access_token."))
}
