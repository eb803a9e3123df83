//! Google's FCM, by its HTTP v1 API.
//!
//! Google has shut down the legacy API, which took a server key. Messages in its format (`notification` and `data` at
//! the top level) are converted to the new one, as SNS does.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, header};
use levada_outbound::{
    Call, CallResponse, EndpointAction, EndpointHealth, Origin, Report, Version,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::access_tokens::TokenRequest;
use super::jwt::JwtKey;
use super::{Inner, PushMessage, credential_cache, plain_data};

const SCOPE: &str = "https://www.googleapis.com/auth/firebase.messaging";
const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
/// The lifetime of a JWT assertion. Google accepts at most an hour.
const ASSERTION_LIFETIME_SECS: u64 = 3_600;

/// A service account. Its `token_uri` is ignored, as only the operator chooses addresses.
#[derive(Deserialize)]
struct ServiceAccount {
    client_email: String,
    private_key: String,
    #[serde(default)]
    private_key_id: String,
    project_id: String,
}

pub(super) async fn send(
    push: &Inner,
    message: &PushMessage,
    health: EndpointHealth,
) -> Result<Report, Report> {
    let credential = &message.credentials.credential;
    let account: ServiceAccount = serde_json::from_str(credential).map_err(|_| {
        Report::permanent_failure(
            None,
            "the PlatformCredential must be the JSON key of a service account; FCM no longer supports legacy server keys",
        )
    })?;
    let document = message.text.document(plain_data)?;
    let body = request_body(document, message)?;
    let project = utf8_percent_encode(&account.project_id, NON_ALPHANUMERIC);
    let endpoint = push
        .fcm
        .with_path(format!("/v1/projects/{project}/messages:send"));
    let mut headers = HeaderMap::new();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/json"),
    );
    let call = Call {
        endpoint: &endpoint,
        origin: Origin::Operator,
        health,
        version: Version::Http1,
        identity_key: None,
        method: Method::POST,
        headers,
        body: Bytes::from(body.to_string()),
    };
    let audience = push.google_tokens.without_user();
    let form = || grant_form(push.client.now(), &account, &audience);
    let grant = TokenRequest {
        endpoint: &push.google_tokens,
        form: &form,
    };
    let key = credential_cache::key(&["GCM", credential]);
    let response = push.access.call(key, &grant, &call, &push.client).await?;
    Ok(report(&response))
}

fn grant_form(
    now: SystemTime,
    account: &ServiceAccount,
    audience: &str,
) -> Result<Vec<(&'static str, String)>, Report> {
    let bad = || {
        Report::permanent_failure(
            None,
            "failed to sign with the service account's private key",
        )
    };
    let now = now.duration_since(UNIX_EPOCH);
    let now_secs = now.map_or(0, |since| since.as_secs());
    let claims = json!({
        "iss": account.client_email,
        "scope": SCOPE,
        "aud": audience,
        "iat": now_secs,
        "exp": now_secs + ASSERTION_LIFETIME_SECS,
    });
    let key = JwtKey::rsa(&account.private_key).map_err(|_| bad())?;
    let assertion = key
        .sign(&account.private_key_id, &claims)
        .map_err(|_| bad())?;
    Ok(vec![
        ("grant_type", GRANT_TYPE.to_owned()),
        ("assertion", assertion),
    ])
}

/// Builds the request body. The recipient is always the endpoint's token, even if the message names another.
pub(super) fn request_body(
    mut document: Map<String, Value>,
    message: &PushMessage,
) -> Result<Value, Report> {
    let mut request = match document.remove("fcmV1Message") {
        Some(Value::Object(request)) => request,
        Some(_) => {
            return Err(Report::permanent_failure(
                None,
                "fcmV1Message is not a JSON object",
            ));
        }
        None => convert_legacy_message(document),
    };
    let inner = request
        .entry("message")
        .or_insert_with(|| Value::Object(Map::new()));
    let Value::Object(inner) = inner else {
        return Err(Report::permanent_failure(
            None,
            "message is not a JSON object",
        ));
    };
    for other in ["topic", "condition"] {
        inner.remove(other);
    }
    inner.insert("token".to_owned(), Value::String(message.token.clone()));
    let ttl = message.ttl_secs("FCM").or_else(|| message.ttl_secs("GCM"));
    if let Some(ttl) = ttl {
        let android = inner
            .entry("android")
            .or_insert_with(|| Value::Object(Map::new()));
        if let Value::Object(android) = android {
            android
                .entry("ttl")
                .or_insert_with(|| Value::String(format!("{ttl}s")));
        }
    }
    Ok(Value::Object(request))
}

/// Converts a message from the legacy format to the new one. Members without an equivalent are left out.
fn convert_legacy_message(mut old: Map<String, Value>) -> Map<String, Value> {
    let mut message = Map::new();
    let mut android = Map::new();
    let mut request = Map::new();
    if let Some(Value::Object(data)) = old.remove("data") {
        // The new format allows only strings.
        let texts = data.into_iter().map(|(name, value)| {
            let text = match value {
                Value::String(text) => text,
                other => other.to_string(),
            };
            (name, Value::String(text))
        });
        message.insert("data".to_owned(), Value::Object(texts.collect()));
    }
    if let Some(Value::Object(notification)) = old.remove("notification") {
        let (common, android_fields) = split_notification(notification);
        message.insert("notification".to_owned(), Value::Object(common));
        if !android_fields.is_empty() {
            android.insert("notification".to_owned(), Value::Object(android_fields));
        }
    }
    for name in ["collapse_key", "restricted_package_name"] {
        if let Some(value) = old.remove(name) {
            android.insert(name.to_owned(), value);
        }
    }
    if let Some(Value::String(priority)) = old.remove("priority") {
        let priority = priority.to_ascii_uppercase();
        android.insert("priority".to_owned(), Value::String(priority));
    }
    let ttl = old.remove("time_to_live");
    let ttl = ttl.and_then(|ttl| ttl.as_u64().or_else(|| ttl.as_str()?.parse().ok()));
    if let Some(ttl) = ttl {
        android.insert("ttl".to_owned(), Value::String(format!("{ttl}s")));
    }
    if let Some(dry_run) = old.remove("dry_run") {
        request.insert("validate_only".to_owned(), dry_run);
    }
    if !android.is_empty() {
        message.insert("android".to_owned(), Value::Object(android));
    }
    request.insert("message".to_owned(), Value::Object(message));
    request
}

/// Splits a legacy notification. Title, body and image apply to all platforms. The other fields are for Android, and
/// some are renamed.
fn split_notification(
    notification: Map<String, Value>,
) -> (Map<String, Value>, Map<String, Value>) {
    let (mut common, mut android_fields) = (Map::new(), Map::new());
    for (name, value) in notification {
        match name.as_str() {
            "title" | "body" | "image" => common.insert(name, value),
            "android_channel_id" => android_fields.insert("channel_id".to_owned(), value),
            "icon" | "color" | "sound" | "tag" | "click_action" | "channel_id" | "body_loc_key"
            | "body_loc_args" | "title_loc_key" | "title_loc_args" => {
                android_fields.insert(name, value)
            }
            _ => None,
        };
    }
    (common, android_fields)
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    error: ErrorStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorStatus {
    details: Vec<ErrorDetail>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ErrorDetail {
    error_code: Option<String>,
}

/// Classifies a response by its status and its FCM error code.
fn report(response: &CallResponse) -> Report {
    let report = response.report();
    let body: Response = serde_json::from_slice(&response.body).unwrap_or_default();
    let code = body
        .error
        .details
        .iter()
        .find_map(|detail| detail.error_code.as_deref());
    match code {
        Some("UNREGISTERED" | "SENDER_ID_MISMATCH") => {
            report.with_endpoint_action(EndpointAction::Disable)
        }
        _ => report,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_messages_are_converted_to_v1_format() {
        let old = json!({
            "notification": {"title": "t", "body": "b", "sound": "ding", "android_channel_id": "c", "badge": 1},
            "data": {"n": 1, "o": {"a": true}, "s": "x"},
            "collapse_key": "k", "priority": "high", "time_to_live": 60, "dry_run": true, "delay_while_idle": true,
        });
        let Value::Object(old) = old else { return };
        assert_eq!(
            Value::Object(convert_legacy_message(old)),
            json!({
                "validate_only": true,
                "message": {
                    "notification": {"title": "t", "body": "b"},
                    "data": {"n": "1", "o": "{\"a\":true}", "s": "x"},
                    "android": {
                        "notification": {"sound": "ding", "channel_id": "c"},
                        "collapse_key": "k", "priority": "HIGH", "ttl": "60s",
                    },
                },
            })
        );
    }
}
