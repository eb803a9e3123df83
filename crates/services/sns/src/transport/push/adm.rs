//! Amazon's ADM.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, header};
use levada_outbound::{
    Call, CallResponse, EndpointAction, EndpointHealth, Origin, Report, Version,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;

use super::access_tokens::TokenRequest;
use super::{Inner, PushMessage, credential_cache, plain_data};

const SCOPE: &str = "messaging:push";

pub(super) async fn send(
    push: &Inner,
    message: &PushMessage,
    health: EndpointHealth,
) -> Result<Report, Report> {
    let (id, secret) = (
        &message.credentials.principal,
        &message.credentials.credential,
    );
    let mut document = message.text.document(plain_data)?;
    if let Some(ttl) = message.ttl_secs("ADM") {
        document
            .entry("expiresAfter")
            .or_insert_with(|| Value::from(ttl));
    }
    let token = utf8_percent_encode(&message.token, NON_ALPHANUMERIC);
    let endpoint = push
        .adm
        .with_path(format!("/messaging/registrations/{token}/messages"));
    let mut headers = HeaderMap::new();
    for (name, value) in [
        (header::CONTENT_TYPE.as_str(), "application/json"),
        (
            "x-amzn-type-version",
            "com.amazon.device.messaging.ADMMessage@1.0",
        ),
        (
            "x-amzn-accept-type",
            "com.amazon.device.messaging.ADMSendResult@1.0",
        ),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    let call = Call {
        endpoint: &endpoint,
        origin: Origin::Operator,
        health,
        version: Version::Http1,
        identity_key: None,
        method: Method::POST,
        headers,
        body: Bytes::from(Value::Object(document).to_string()),
    };
    let form = || {
        Ok(vec![
            ("grant_type", "client_credentials".to_owned()),
            ("scope", SCOPE.to_owned()),
            ("client_id", id.clone()),
            ("client_secret", secret.clone()),
        ])
    };
    let grant = TokenRequest {
        endpoint: &push.amazon_tokens,
        form: &form,
    };
    let key = credential_cache::key(&["ADM", id, secret]);
    let response = push.access.call(key, &grant, &call, &push.client).await?;
    Ok(report(&response, &message.token))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    reason: Option<String>,
    #[serde(rename = "registrationID")]
    registration_id: Option<String>,
}

fn report(response: &CallResponse, token: &str) -> Report {
    let report = response.report();
    let body: Response = serde_json::from_slice(&response.body).unwrap_or_default();
    match body.reason.as_deref() {
        Some("Unregistered" | "InvalidRegistrationId") => {
            return report.with_endpoint_action(EndpointAction::Disable);
        }
        // Too many messages for this device, which is temporary.
        Some("MaxRateExceeded") => {
            return Report::retry(report.status, &report.detail).with_wait(report.wait);
        }
        _ => {}
    }
    match body.registration_id.as_deref() {
        Some(new) if response.status.is_success() && new != token && !new.is_empty() => {
            report.with_endpoint_action(EndpointAction::ReplaceToken(new.to_owned()))
        }
        _ => report,
    }
}
