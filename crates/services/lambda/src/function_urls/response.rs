//! Converts a function's payload into an HTTP response.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::StatusCode;
use http::header::{CONTENT_SECURITY_POLICY, HeaderName, HeaderValue, SET_COOKIE};
use levada_host::web::response::{HttpResponse, page};
use serde_json::Value;

use crate::format::to_json;

const JSON: &str = "application/json";
/// Function URLs share the console's origin. Without `allow-same-origin`, a browser gives their pages an opaque one.
const SANDBOX_POLICY: HeaderValue =
    HeaderValue::from_static("sandbox allow-scripts allow-forms allow-popups allow-downloads");
/// The console's session cookie, which a function may neither read nor set.
pub(super) const CONSOLE_COOKIE: &str = "levada-console";
/// Response headers that would affect the whole origin.
const ORIGIN_WIDE_HEADERS: &[&str] = &[
    "alt-svc",
    "clear-site-data",
    "nel",
    "report-to",
    "service-worker-allowed",
    "strict-transport-security",
];

/// Headers that the server sets itself.
const FRAMING_HEADERS: &[&str] = &[
    "connection",
    "content-length",
    "transfer-encoding",
    "upgrade",
];

pub(super) fn error((status, message): (StatusCode, &str)) -> HttpResponse {
    page(
        status,
        JSON,
        to_json(&BTreeMap::from([("Message", message)])),
    )
}

/// A payload with a `statusCode` describes the whole response. Any other is returned as JSON.
pub(super) fn from_payload(payload: &Bytes) -> HttpResponse {
    let parsed: Value = levada_wire::protocol::tree::from_slice(payload).unwrap_or_default();
    let mut response =
        structured_response(&parsed).unwrap_or_else(|| page(StatusCode::OK, JSON, payload.clone()));
    // Browsers enforce every policy, so the function's own cannot relax this one.
    response
        .headers_mut()
        .append(CONTENT_SECURITY_POLICY, SANDBOX_POLICY);
    response
}

fn structured_response(payload: &Value) -> Option<HttpResponse> {
    let status = StatusCode::from_u16(payload["statusCode"].as_u64()?.try_into().ok()?).ok()?;
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let body = match &payload["body"] {
        Value::Null => Vec::new(),
        Value::String(encoded) if payload["isBase64Encoded"] == true => {
            let Ok(body) = BASE64_STANDARD.decode(encoded.replace(['\r', '\n'], "")) else {
                let message = "The function set isBase64Encoded, but its body is not Base64.";
                return Some(error((StatusCode::BAD_GATEWAY, message)));
            };
            body
        }
        other => text(other).into_bytes(),
    };
    let mut response = page(status, JSON, body);
    for (name, value) in payload["headers"].as_object().into_iter().flatten() {
        if let (Ok(name), Ok(value)) = (
            HeaderName::try_from(name),
            text(value).into_bytes().try_into(),
        ) && is_allowed(&name, &value)
        {
            response.headers_mut().insert(name, value);
        }
    }
    for cookie in payload["cookies"].as_array().into_iter().flatten() {
        if let Some(Ok(cookie)) = cookie
            .as_str()
            .map(str::as_bytes)
            .map(HeaderValue::from_bytes)
            && is_allowed(&SET_COOKIE, &cookie)
        {
            response.headers_mut().append(SET_COOKIE, cookie);
        }
    }
    Some(response)
}

fn is_allowed(name: &HeaderName, value: &HeaderValue) -> bool {
    if name == SET_COOKIE {
        return !String::from_utf8_lossy(value.as_bytes()).contains(CONSOLE_COOKIE);
    }
    !FRAMING_HEADERS.contains(&name.as_str()) && !ORIGIN_WIDE_HEADERS.contains(&name.as_str())
}

#[cfg(test)]
mod tests {
    use http::header::CONTENT_TYPE;
    use serde_json::json;

    use super::*;

    #[test]
    fn payload_with_status_code_describes_the_whole_response() {
        let plain = from_payload(&Bytes::from_static(b"[1]"));
        assert_eq!(plain.status(), 200);
        assert_eq!(plain.headers()[CONTENT_TYPE], JSON);
        let whole = json!({
            "statusCode": 201, "body": "hi", "cookies": ["a=1", "b=é"],
            "headers": { "Content-Type": "text/plain", "content-length": "9", "bad name": "x", "x-city": "Köln" },
        });
        let whole = from_payload(&whole.to_string().into());
        assert_eq!(whole.status(), 201);
        assert_eq!(whole.headers()[CONTENT_TYPE], "text/plain");
        assert_eq!(whole.headers()["x-city"], "Köln");
        assert_eq!(whole.headers().get_all(SET_COOKIE).iter().count(), 2);
        assert!(
            whole
                .headers()
                .get("content-length")
                .is_none_or(|length| length != "9")
        );
    }
}
