//! Apple's APNs, over HTTP/2: authenticated by a token, which is signed with the developer's key, or by a certificate.

use std::time::UNIX_EPOCH;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use levada_outbound::{
    Call, CallResponse, Client, Endpoint, EndpointAction, EndpointHealth, Origin, Report, Version,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::credential_cache::{self, CredentialCache};
use super::jwt::JwtKey;
use super::{PushCredentials, PushMessage};
use crate::limits::APNS_TOKEN_AGE_MAX;

#[derive(Debug)]
pub(super) struct Apns {
    /// The client for token authentication, which presents no certificate.
    client: Client,
    production: Endpoint,
    sandbox: Endpoint,
    identities: CredentialCache<Identity>,
}

/// How an application authenticates.
#[derive(Debug)]
enum Identity {
    Token {
        bearer: HeaderValue,
        created_at: Instant,
    },
    Certificate(Client),
}

impl Identity {
    fn is_valid(&self) -> bool {
        match self {
            Self::Token { created_at, .. } => created_at.elapsed() < APNS_TOKEN_AGE_MAX,
            Self::Certificate(_) => true,
        }
    }
}

impl Apns {
    pub(super) fn new(client: Client, production: Endpoint, sandbox: Endpoint) -> Self {
        Self {
            client,
            production,
            sandbox,
            identities: CredentialCache::default(),
        }
    }

    pub(super) async fn send(
        &self,
        message: &PushMessage,
        health: EndpointHealth,
    ) -> Result<Report, Report> {
        let document = message.text.document(plain)?;
        let base = if message.platform.ends_with("SANDBOX") {
            &self.sandbox
        } else {
            &self.production
        };
        let device = utf8_percent_encode(&message.token, NON_ALPHANUMERIC);
        let endpoint = base.with_path(format!("/3/device/{device}"));
        let headers = headers(message, &document)?;
        let body = Bytes::from(Value::Object(document).to_string());
        let credentials = &message.credentials;
        let identity_of: [&str; 4] = [
            "APNS",
            &credentials.principal,
            &credentials.credential,
            &credentials.team_id,
        ];
        let key = credential_cache::key(&identity_of);
        // Apple ties a connection to the first team and key that it sees, and permanently rejects others
        // (InvalidProviderToken). A key that is restricted to some apps needs a connection per app.
        let identity_key = [&identity_of[..], &[credentials.bundle_id.as_str()]].concat();
        let identity_key = Some(credential_cache::key(&identity_key));
        let mut last_response = None;
        for _ in 0..2 {
            let identity = self.identities.get(key, Identity::is_valid, || {
                identity(credentials, &self.client)
            })?;
            let mut call = Call {
                endpoint: &endpoint,
                origin: Origin::Operator,
                health,
                version: Version::Http2,
                identity_key,
                method: Method::POST,
                headers: headers.clone(),
                body: body.clone(),
            };
            let client = match &*identity {
                Identity::Token { bearer, .. } => {
                    call.headers.insert(header::AUTHORIZATION, bearer.clone());
                    &self.client
                }
                Identity::Certificate(client) => client,
            };
            let response = client.call(call).await.map_err(Report::from)?;
            let is_stale = response.status == StatusCode::FORBIDDEN
                && reason(&response).as_deref() == Some("ExpiredProviderToken");
            if !is_stale {
                return Ok(report(&response));
            }
            self.identities.invalidate(key, &identity);
            last_response = Some(response);
        }
        last_response
            .map(|last_response| report(&last_response))
            .ok_or_else(|| Report::retry(None, "failed to create an APNs authentication token"))
    }
}

/// Builds the identity for credentials whose principal is a PEM certificate or a ten-character key ID.
fn identity(credentials: &PushCredentials, client: &Client) -> Result<Identity, Report> {
    let bad = |what: &str| Report::permanent_failure(None, what);
    if !credentials.principal.contains("-----BEGIN") {
        let key = JwtKey::ecdsa(&credentials.credential)
            .map_err(|_| bad("the PlatformCredential is not an Apple signing key (.p8)"))?;
        let now = client.now().duration_since(UNIX_EPOCH);
        let claims = json!({
            "iss": credentials.team_id,
            "iat": now.map_or(0, |since| since.as_secs()),
        });
        let token = key
            .sign(&credentials.principal, &claims)
            .map_err(|_| bad("failed to sign the APNs token with the signing key"))?;
        let mut bearer = HeaderValue::from_bytes(format!("bearer {token}").as_bytes())
            .map_err(|_| bad("failed to sign the APNs token with the signing key"))?;
        bearer.set_sensitive(true);
        return Ok(Identity::Token {
            bearer,
            created_at: Instant::now(),
        });
    }
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(credentials.principal.as_bytes()).collect();
    let chain = chain.map_err(|_| bad("the PlatformPrincipal is not a certificate"))?;
    let key = PrivateKeyDer::from_pem_slice(credentials.credential.as_bytes())
        .map_err(|_| bad("the PlatformCredential is not a private key"))?;
    let client = client
        .with_identity(chain, key)
        .map_err(|error| Report::permanent_failure(None, error))?;
    Ok(Identity::Certificate(client))
}

fn plain(text: &str) -> Value {
    json!({"aps": {"alert": text}})
}

fn headers(message: &PushMessage, document: &Map<String, Value>) -> Result<HeaderMap, Report> {
    let platform = message.platform.as_str();
    let is_voip = platform.contains("VOIP");
    // Attributes may name the exact platform, or `APNS` for all of Apple's.
    let mobile_attribute = |name: &str| {
        let specific = message.mobile_attribute(platform, name);
        specific.or_else(|| message.mobile_attribute("APNS", name))
    };
    let kind = mobile_attribute("PUSH_TYPE").unwrap_or(match is_voip {
        true => "voip",
        false if is_background(document) => "background",
        false => "alert",
    });
    // Apple rejects background messages with the highest priority.
    let priority =
        mobile_attribute("PRIORITY").unwrap_or(if kind == "background" { "5" } else { "10" });
    let bundle = &message.credentials.bundle_id;
    let topic = match mobile_attribute("TOPIC") {
        Some(topic) => Some(topic.to_owned()),
        None if bundle.is_empty() => None,
        None if kind == "voip" => Some(format!("{bundle}.voip")),
        None => Some(bundle.clone()),
    };
    let ttl = message
        .ttl_secs(platform)
        .or_else(|| message.ttl_secs("APNS"));
    // With a TTL of 0 Apple makes a single attempt, for which the header must be 0.
    let expiration = ttl.map(|secs| match secs {
        0 => "0".to_owned(),
        secs => message.time.as_secs().saturating_add(secs).to_string(),
    });
    let mut headers = HeaderMap::new();
    let mut set = |name: &'static str, value: Option<&str>| {
        let Some(value) = value else {
            return Ok::<(), Report>(());
        };
        let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| {
            Report::permanent_failure(
                None,
                format_args!("invalid value for the APNs header {name}"),
            )
        })?;
        headers.insert(HeaderName::from_static(name), value);
        Ok(())
    };
    set("apns-push-type", Some(kind))?;
    set("apns-priority", Some(priority))?;
    set("apns-topic", topic.as_deref())?;
    set("apns-expiration", expiration.as_deref())?;
    set("apns-collapse-id", mobile_attribute("COLLAPSE_ID"))?;
    // The ID is the same in each attempt, so that a message can be found in Apple's logs.
    let is_uuid = message.message_id.len() == 36;
    set("apns-id", is_uuid.then_some(&*message.message_id))?;
    Ok(headers)
}

/// Whether a message shows nothing to the user and is only for the app.
fn is_background(document: &Map<String, Value>) -> bool {
    let Some(aps) = document.get("aps") else {
        return false;
    };
    let shows = ["alert", "badge", "sound"];
    aps.get("content-available")
        .is_some_and(|value| *value == 1)
        && shows.iter().all(|name| aps.get(name).is_none())
}

fn reason(response: &CallResponse) -> Option<String> {
    #[derive(Deserialize)]
    struct Response {
        reason: String,
    }
    Some(
        serde_json::from_slice::<Response>(&response.body)
            .ok()?
            .reason,
    )
}

fn report(response: &CallResponse) -> Report {
    let report = response.report();
    match reason(response).as_deref() {
        Some("Unregistered" | "BadDeviceToken" | "DeviceTokenNotForTopic" | "ExpiredToken") => {
            report.with_endpoint_action(EndpointAction::Disable)
        }
        _ => report,
    }
}
