//! Mobile push notifications: Google's FCM, Apple's APNs and Amazon's ADM.
//!
//! The operator configures the platforms' addresses, which default to the public ones, and a user provides the
//! credentials. No address is ever taken from a credential, because any user who can create an application could then
//! make the broker send requests anywhere.

mod access_tokens;
mod adm;
mod apns;
mod credential_cache;
mod credential_format;
mod fcm;
mod jwt;

use std::sync::Arc;

use levada_outbound::{BadUrl, Client, Endpoint, EndpointHealth, Report};
use levada_types::{Timestamp, boxed};
use serde_json::{Map, Value, json};

use self::access_tokens::AccessTokens;
use self::apns::Apns;
use crate::codec::MessageAttributeMap;
use crate::limits::PUSH_PAYLOAD_BYTES_MAX;

/// The platforms' URLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushAddresses {
    /// FCM's API for messages.
    pub fcm: String,
    /// Google's endpoint for access tokens.
    pub google_tokens: String,
    /// APNs for apps from the store.
    pub apns: String,
    /// APNs for apps under development.
    pub apns_sandbox: String,
    /// ADM's API for messages.
    pub adm: String,
    /// Amazon's endpoint for access tokens.
    pub amazon_tokens: String,
}

impl Default for PushAddresses {
    fn default() -> Self {
        let owned = |text: &str| text.to_owned();
        Self {
            fcm: owned("https://fcm.googleapis.com"),
            google_tokens: owned("https://oauth2.googleapis.com/token"),
            apns: owned("https://api.push.apple.com"),
            apns_sandbox: owned("https://api.sandbox.push.apple.com"),
            adm: owned("https://api.amazon.com"),
            amazon_tokens: owned("https://api.amazon.com/auth/O2/token"),
        }
    }
}

/// A platform application's credentials, by the names of its attributes.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct PushCredentials {
    /// `PlatformPrincipal`: for Apple a certificate, or the id of a signing key; for Amazon the client id.
    pub principal: String,
    /// `PlatformCredential`: for Apple a private key; for Google a service account in JSON; for Amazon the client
    /// secret.
    pub credential: String,
    /// `ApplePlatformTeamID`.
    pub team_id: String,
    /// `ApplePlatformBundleID`.
    pub bundle_id: String,
}

impl std::fmt::Debug for PushCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PushCredentials")
    }
}

/// The text for a platform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PushText {
    /// Plain text, for any protocol.
    Plain(String),
    /// A JSON payload in the platform's format, from the platform's entry (such as `GCM`) of a `MessageStructure=json`
    /// message.
    Structured(String),
}

impl PushText {
    /// Returns the platform's JSON payload. `plain` builds it from a plain text.
    fn document(&self, plain: fn(&str) -> Value) -> Result<Map<String, Value>, Report> {
        let bad = |why: &str| {
            Report::permanent_failure(None, format_args!("the push notification payload {why}"))
        };
        let document = match self {
            Self::Plain(text) => plain(text),
            Self::Structured(text) => serde_json::from_str(text).map_err(|_| bad("is not JSON"))?,
        };
        match document {
            Value::Object(map) => Ok(map),
            _ => Err(bad("is not a JSON object")),
        }
    }
}

/// A message for one platform endpoint.
#[derive(Clone, Debug)]
pub struct PushMessage {
    /// The platform, such as `GCM`.
    pub platform: String,
    /// The platform application's credentials.
    pub credentials: Arc<PushCredentials>,
    /// The endpoint's `Token`.
    pub token: String,
    /// The text.
    pub text: PushText,
    /// The message's attributes, of which `AWS.SNS.MOBILE.*` are for platforms.
    pub attributes: Arc<MessageAttributeMap>,
    /// The message's id.
    pub message_id: String,
    /// When the message was published. Its time to live starts then.
    pub time: Timestamp,
}

impl PushMessage {
    /// Returns the message attribute `AWS.SNS.MOBILE.<platform>.<name>`.
    fn mobile_attribute(&self, platform: &str, name: &str) -> Option<&str> {
        let attribute = self
            .attributes
            .get(&format!("AWS.SNS.MOBILE.{platform}.{name}"))?;
        attribute.string_value.as_deref()
    }

    /// Returns the message attribute `AWS.SNS.MOBILE.<platform>.TTL`, in seconds.
    fn ttl_secs(&self, platform: &str) -> Option<u64> {
        self.mobile_attribute(platform, "TTL")?.trim().parse().ok()
    }
}

/// Sends messages to push platforms. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Push(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    client: Client,
    fcm: Endpoint,
    google_tokens: Endpoint,
    adm: Endpoint,
    amazon_tokens: Endpoint,
    access: AccessTokens,
    apns: Apns,
}

impl Push {
    /// Creates a sender that reaches the push platforms at `addresses`.
    pub fn new(client: Client, addresses: &PushAddresses) -> Result<Self, BadUrl> {
        Ok(Self(Arc::new(Inner {
            fcm: Endpoint::parse(&addresses.fcm)?,
            google_tokens: Endpoint::parse(&addresses.google_tokens)?,
            adm: Endpoint::parse(&addresses.adm)?,
            amazon_tokens: Endpoint::parse(&addresses.amazon_tokens)?,
            apns: Apns::new(
                client.clone(),
                Endpoint::parse(&addresses.apns)?,
                Endpoint::parse(&addresses.apns_sandbox)?,
            ),
            access: AccessTokens::default(),
            client,
        })))
    }

    /// Sends one message.
    #[boxed]
    pub async fn send(&self, message: &PushMessage, health: EndpointHealth) -> Report {
        let (PushText::Plain(text) | PushText::Structured(text)) = &message.text;
        if text.len() > PUSH_PAYLOAD_BYTES_MAX {
            return Report::permanent_failure(
                None,
                format_args!(
                    "the push notification payload exceeds {PUSH_PAYLOAD_BYTES_MAX} bytes"
                ),
            );
        }
        let inner = &*self.0;
        let sent = match message.platform.as_str() {
            "GCM" | "FCM" => fcm::send(inner, message, health).await,
            "ADM" => adm::send(inner, message, health).await,
            "APNS" | "APNS_SANDBOX" | "APNS_VOIP" | "APNS_VOIP_SANDBOX" | "MACOS"
            | "MACOS_SANDBOX" => inner.apns.send(message, health).await,
            other => Err(Report::permanent_failure(
                None,
                format_args!("the push platform {other} is not supported"),
            )),
        };
        sent.unwrap_or_else(|report| report)
    }
}

/// Builds the FCM or ADM payload for a plain text.
fn plain_data(text: &str) -> Value {
    json!({"data": {"default": text}})
}

#[cfg(test)]
mod tests;
