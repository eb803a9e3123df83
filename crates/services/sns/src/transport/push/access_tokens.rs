//! Access tokens (OAuth 2.0): fetched when first needed, with one request for all waiting messages, and cached until
//! they expire.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use form_urlencoded::Serializer;
use http::{HeaderMap, HeaderValue, Method, header};
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::credential_cache::CredentialCache;
use crate::limits::{ACCESS_TOKEN_AGE_DEFAULT, ACCESS_TOKEN_MARGIN};
use levada_outbound::EndpointHealth;
use levada_outbound::Origin;
use levada_outbound::Report;
use levada_outbound::in_doubt::InDoubtFlag;
use levada_outbound::{Call, CallResponse, Client, Endpoint, Version};

/// A token, and when it is to be renewed.
#[derive(Debug)]
struct Token {
    bearer: HeaderValue,
    renew_at: Instant,
}

/// The slot of one credential's token, empty until it was fetched.
#[derive(Debug, Default)]
pub(super) struct TokenSlot(OnceCell<Token>);

impl TokenSlot {
    fn is_valid(&self) -> bool {
        let token = self.0.get();
        token.is_none_or(|token| Instant::now() < token.renew_at)
    }
}

/// The access tokens of all credentials.
#[derive(Debug, Default)]
pub(super) struct AccessTokens(CredentialCache<TokenSlot>);

impl AccessTokens {
    /// Sends a request with a credential's token. After a 401 response, retries once with a new token.
    pub(super) async fn call(
        &self,
        key: [u8; 32],
        grant: &TokenRequest<'_>,
        request: &Call<'_>,
        client: &Client,
    ) -> Result<CallResponse, Report> {
        let mut last_response = None;
        for _ in 0..2 {
            let slot = self.slot(key);
            let bearer = slot
                .0
                .get_or_try_init(|| grant.fetch(client, request.health))
                .await?
                .bearer
                .clone();
            let mut call = request.clone();
            call.headers.insert(header::AUTHORIZATION, bearer);
            let response = client.call(call).await.map_err(Report::from)?;
            if response.status != http::StatusCode::UNAUTHORIZED {
                return Ok(response);
            }
            self.0.invalidate(key, &slot);
            last_response = Some(response);
        }
        // Both tokens were rejected, so the credential is no longer valid.
        last_response.ok_or_else(|| {
            Report::retry(None, "failed to get an access token for the push service")
        })
    }

    fn slot(&self, key: [u8; 32]) -> Arc<TokenSlot> {
        let value = self.0.get(key, TokenSlot::is_valid, || {
            Ok::<_, std::convert::Infallible>(TokenSlot::default())
        });
        value.unwrap_or_else(|never| match never {})
    }
}

/// The request for an access token.
pub(super) struct TokenRequest<'a> {
    /// The URL of the OAuth token endpoint.
    pub(super) endpoint: &'a Endpoint,
    /// Builds the form. It is called only when a token is needed, because the form may have to be signed.
    pub(super) form: &'a (dyn Fn() -> Result<Vec<(&'static str, String)>, Report> + Sync),
}

impl TokenRequest<'_> {
    async fn fetch(&self, client: &Client, health: EndpointHealth) -> Result<Token, Report> {
        let body = encode_form((self.form)()?);
        let mut headers = HeaderMap::new();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        let call = Call {
            endpoint: self.endpoint,
            origin: Origin::Operator,
            health,
            version: Version::Http1,
            identity_key: None,
            method: Method::POST,
            headers,
            body,
        };
        // Use a separate `InDoubtFlag`: a failed token request cannot have delivered the message.
        let called = InDoubtFlag::default().scope(client.call(call)).await;
        let last_response = called.map_err(Report::from)?;
        if !last_response.status.is_success() {
            let report = last_response.report();
            let detail = format!(
                "failed to get an access token for the push service: {}",
                report.detail
            );
            return Err(Report::new(report.verdict, report.status, detail).with_wait(report.wait));
        }
        token(&last_response.body).ok_or_else(|| {
            Report::retry(
                None,
                "the push service returned an invalid access token response",
            )
        })
    }
}

fn encode_form(form: Vec<(&'static str, String)>) -> Bytes {
    let mut body = Serializer::new(String::new());
    body.extend_pairs(form);
    Bytes::from(body.finish())
}

fn token(body: &[u8]) -> Option<Token> {
    let body: Value = serde_json::from_slice(body).ok()?;
    let text = format!("Bearer {}", body.get("access_token")?.as_str()?);
    let mut bearer = HeaderValue::from_bytes(text.as_bytes()).ok()?;
    bearer.set_sensitive(true);
    let age = body
        .get("expires_in")
        .and_then(Value::as_u64)
        .map_or(ACCESS_TOKEN_AGE_DEFAULT, |secs| {
            Duration::from_secs(secs.min(86_400))
        });
    Some(Token {
        bearer,
        renew_at: Instant::now() + age.saturating_sub(ACCESS_TOKEN_MARGIN),
    })
}
