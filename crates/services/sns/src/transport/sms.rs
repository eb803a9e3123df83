//! Sends text messages through the operator's gateway, by an HTTP request from a template.
//!
//! The template's placeholders are `{to}`, `{message}` and `{sender}`. Their values are escaped in the URL and in a
//! form; in JSON, they can appear in any string. The caller must check opt-outs.

use bytes::Bytes;
use form_urlencoded::Serializer;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use levada_types::boxed;
use levada_types::limits::SMS_LEN_MAX;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use regex::Regex;
use serde_json::Value;
use thiserror::Error;

use levada_outbound::EndpointHealth;
use levada_outbound::Origin;
use levada_outbound::Report;
use levada_outbound::{Call, CallResponse, Client, Endpoint, Version};

/// The body of a gateway's requests.
#[derive(Clone, Debug, PartialEq)]
pub enum SmsBody {
    /// No body: everything is in the URL.
    None,
    /// A form, by names and values.
    Form(Vec<(String, String)>),
    /// A JSON document.
    Json(Value),
}

/// The configuration of an SMS gateway.
#[derive(Clone, PartialEq)]
pub struct SmsSettings {
    /// The URL. A user name and a password in it are sent as basic authentication.
    pub url: String,
    /// The method, such as POST.
    pub method: String,
    /// Headers, such as one with an API key.
    pub headers: Vec<(String, String)>,
    /// The body's template.
    pub body: SmsBody,
    /// A regular expression that matches the response if the message was accepted. Without it, every 2xx counts as
    /// success, but some gateways reject messages with a 2xx.
    pub success: Option<String>,
}

/// Why a gateway cannot be used.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum SmsSettingsError {
    /// The URL is invalid.
    #[error("the SMS gateway URL is not a valid http:// or https:// URL")]
    Url,
    /// The method is invalid.
    #[error("{0} is not a valid HTTP method")]
    Method(String),
    /// A header is invalid.
    #[error("the HTTP header {0} has an invalid name or value")]
    Header(String),
    /// `success` is not a regular expression.
    #[error("the SMS gateway's `success` setting is not a valid regular expression: {0}")]
    Success(String),
    /// The template lacks `{to}` or `{message}`.
    #[error(
        "the placeholders {{to}} and {{message}} must each appear in the SMS gateway's URL or body"
    )]
    Incomplete,
}

/// A text message to one phone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextMessage {
    /// The phone number, in E.164 format.
    pub to: String,
    /// The text.
    pub message: String,
    /// The sender's name or number, if one was chosen.
    pub sender: Option<String>,
}

/// The encoding of a text message over the air.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SmsEncoding {
    /// 7 bits for each character.
    Gsm,
    /// 16 bits for each unit, for texts with a character outside of the GSM alphabet.
    Ucs2,
}

/// The encoding and number of segments of an SMS message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segments {
    /// The encoding.
    pub encoding: SmsEncoding,
    /// The number of segments.
    pub count: usize,
}

/// The alphabet of GSM 03.38 without its control characters other than line breaks.
const GSM: &str = "@£$¥èéùìòÇ\nØø\rÅåΔ_ΦΓΛΩΠΨΣΘΞÆæßÉ !\"#¤%&'()*+,-./0123456789:;<=>?¡ABCDEFGHIJKLMNOPQRSTUVWXYZÄÖÑÜ§¿abcdefghijklmnopqrstuvwxyzäöñüà";
/// Characters that take two septets.
const GSM_EXTENDED: &str = "^{}\\[~]|€\u{c}";
const GSM_SINGLE_LEN: usize = 160;
const GSM_SEGMENT_LEN: usize = 153;
const UCS2_SINGLE_LEN: usize = 70;
const UCS2_SEGMENT_LEN: usize = 67;

impl Segments {
    /// The segments of a text.
    pub fn from_text(text: &str) -> Self {
        let width = |c: char| {
            let is_extended = GSM_EXTENDED.contains(c);
            (is_extended || GSM.contains(c)).then_some(1 + usize::from(is_extended))
        };
        let widths: Option<Vec<usize>> = text.chars().map(width).collect();
        if let Some(widths) = widths {
            return Self::fill(SmsEncoding::Gsm, &widths, GSM_SINGLE_LEN, GSM_SEGMENT_LEN);
        }
        let units: Vec<usize> = text.chars().map(char::len_utf16).collect();
        Self::fill(SmsEncoding::Ucs2, &units, UCS2_SINGLE_LEN, UCS2_SEGMENT_LEN)
    }

    /// Counts segments without splitting a character.
    fn fill(
        encoding: SmsEncoding,
        widths: &[usize],
        single_len: usize,
        segment_len: usize,
    ) -> Self {
        let sum: usize = widths.iter().sum();
        if sum <= single_len {
            return Self { encoding, count: 1 };
        }
        let (mut count, mut used) = (1, 0);
        for width in widths {
            if used + width > segment_len {
                count += 1;
                used = 0;
            }
            used += width;
        }
        Self { encoding, count }
    }
}

/// Sends text messages.
#[derive(Clone)]
pub struct SmsGateway {
    url: String,
    method: Method,
    headers: HeaderMap,
    body: SmsBody,
    success: Option<Regex>,
}

impl std::fmt::Debug for SmsGateway {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SmsGateway").finish_non_exhaustive()
    }
}

impl SmsGateway {
    /// Validates the settings and creates the gateway client.
    pub fn new(settings: &SmsSettings) -> Result<Self, SmsSettingsError> {
        let url = fill_url(&settings.url, &|_| "0".to_owned());
        let endpoint = Endpoint::parse(&url).map_err(|_| SmsSettingsError::Url)?;
        let method = Method::from_bytes(settings.method.as_bytes())
            .map_err(|_| SmsSettingsError::Method(settings.method.clone()))?;
        let mut headers = HeaderMap::new();
        for (name, value) in &settings.headers {
            let bad = || SmsSettingsError::Header(name.clone());
            let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| bad())?;
            headers.append(HeaderName::try_from(name).map_err(|_| bad())?, value);
        }
        if let Some((name, password)) = endpoint.user() {
            use base64::Engine as _;
            let pair = base64::prelude::BASE64_STANDARD.encode(format!("{name}:{password}"));
            let value = HeaderValue::from_bytes(format!("Basic {pair}").as_bytes());
            headers.insert(
                header::AUTHORIZATION,
                value.map_err(|_| SmsSettingsError::Url)?,
            );
        }
        #[expect(clippy::disallowed_methods, reason = "the operator's setting")]
        let success = settings.success.as_deref().map(Regex::new).transpose();
        let gateway = Self {
            url: settings.url.clone(),
            method,
            headers,
            body: settings.body.clone(),
            success: success.map_err(|error| SmsSettingsError::Success(error.to_string()))?,
        };
        let all = format!("{}{:?}", gateway.url, gateway.body);
        if all.contains("{to}") && all.contains("{message}") {
            Ok(gateway)
        } else {
            Err(SmsSettingsError::Incomplete)
        }
    }

    /// Sends one message.
    #[boxed]
    pub async fn send(
        &self,
        client: &Client,
        message: &TextMessage,
        health: EndpointHealth,
    ) -> Report {
        if message.message.chars().count() > SMS_LEN_MAX {
            return Report::permanent_failure(
                None,
                format_args!("the SMS message exceeds {SMS_LEN_MAX} characters"),
            );
        }
        let value = |name: &str| match name {
            "to" => message.to.clone(),
            "message" => message.message.clone(),
            _ => message.sender.clone().unwrap_or_default(),
        };
        let Ok(endpoint) = Endpoint::parse(&fill_url(&self.url, &value)) else {
            return Report::permanent_failure(
                None,
                "the SMS gateway URL is invalid after substituting its placeholders",
            );
        };
        let (body, content_type) = self.filled_body(&value);
        let mut headers = self.headers.clone();
        if let Some(content_type) = content_type
            && !headers.contains_key(header::CONTENT_TYPE)
        {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        }
        let called = client.call(Call {
            endpoint: &endpoint,
            origin: Origin::Operator,
            health,
            version: Version::Http1,
            identity_key: None,
            method: self.method.clone(),
            headers,
            body,
        });
        called
            .await
            .map_or_else(Report::from, |response| self.report(&response))
    }

    /// Classifies a response. A message that was rejected with a 2xx is retried, because gateways have no standard way
    /// to report a transient error, and a retry is cheap.
    fn report(&self, response: &CallResponse) -> Report {
        let report = response.report();
        let is_accepted = |success: &Regex| success.is_match(&response.text());
        match &self.success {
            Some(success) if response.status.is_success() && !is_accepted(success) => {
                Report::retry(report.status, report.detail)
            }
            _ => report,
        }
    }

    fn filled_body(&self, value: &dyn Fn(&str) -> String) -> (Bytes, Option<&'static str>) {
        match &self.body {
            SmsBody::None => (Bytes::new(), None),
            SmsBody::Form(pairs) => {
                let mut form = Serializer::new(String::new());
                for (name, template) in pairs {
                    form.append_pair(name, &fill(template, value));
                }
                let body = form.finish().into_bytes().into();
                (body, Some("application/x-www-form-urlencoded"))
            }
            SmsBody::Json(template) => {
                let body = fill_json(template, value).to_string().into_bytes().into();
                (body, Some("application/json"))
            }
        }
    }
}

const PLACEHOLDERS: &[&str] = &["to", "message", "sender"];

/// Fills a template in one pass, so that placeholders in the values are not replaced.
fn fill(template: &str, value: &dyn Fn(&str) -> String) -> String {
    let mut out = String::new();
    let mut rest = template;
    while let Some(at) = rest.find('{') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let named = PLACEHOLDERS.iter().find(|name| {
            rest[1..]
                .strip_prefix(**name)
                .is_some_and(|after| after.starts_with('}'))
        });
        match named {
            Some(name) => {
                out.push_str(&value(name));
                rest = &rest[name.len() + 2..];
            }
            None => {
                out.push('{');
                rest = &rest[1..];
            }
        }
    }
    out + rest
}

fn fill_url(template: &str, value: &dyn Fn(&str) -> String) -> String {
    let escaped = |name: &str| utf8_percent_encode(&value(name), NON_ALPHANUMERIC).to_string();
    fill(template, &escaped)
}

fn fill_json(template: &Value, value: &dyn Fn(&str) -> String) -> Value {
    match template {
        Value::String(text) => Value::String(fill(text, value)),
        Value::Array(list) => list.iter().map(|one| fill_json(one, value)).collect(),
        Value::Object(map) => {
            let pair = |(name, one): (&String, &Value)| (name.clone(), fill_json(one, value));
            Value::Object(map.iter().map(pair).collect())
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests;
