//! Builds and sends a request to a destination or a token endpoint. Errors quote no value and no response, which could be secret.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use levada_host::delivery::{DeliveryError, ErrorKind, HttpParameters};
use levada_host::stacks::encode;
use levada_outbound::{
    Call, CallError, CallResponse, Client, Endpoint, EndpointHealth, Origin, Report, Version,
    on_behalf_of,
};
use levada_types::AccountId;

use crate::shapes::ConnectionHttpParameters;

/// The timeout of one request. Source: "API destinations as targets in Amazon EventBridge".
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of the response of an enrichment or a token endpoint.
pub(super) const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// A connection or target cannot set these headers. Source: "Headers in requests to API destinations". That list also has
/// `Cache-Control` and `Origin`, but AWS was recorded to forward them.
const RESERVED_HEADERS: [&str; 31] = [
    "a-im",
    "accept-charset",
    "accept-datetime",
    "accept-encoding",
    "connection",
    "content-encoding",
    "content-length",
    "content-md5",
    "date",
    "expect",
    "forwarded",
    "from",
    "host",
    "http2-settings",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "max-forwards",
    "pragma",
    "proxy-authorization",
    "range",
    "referer",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "user-agent",
    "via",
    "warning",
];

pub(crate) fn is_reserved(name: &HeaderName) -> bool {
    RESERVED_HEADERS.contains(&name.as_str())
}

#[derive(Clone)]
pub(crate) struct Request {
    endpoint: Endpoint,
    method: Method,
    headers: HeaderMap,
    query: BTreeMap<String, String>,
    /// The connection's `BodyParameters`.
    pub(super) fields: BTreeMap<String, String>,
}

impl Request {
    pub(crate) fn new(method: &str, url: &str) -> Result<Self, DeliveryError> {
        let endpoint = Endpoint::parse(url)
            .ok()
            .filter(|endpoint| endpoint.user().is_none() && !endpoint.host().contains('*'));
        Ok(Self {
            endpoint: endpoint.ok_or_else(|| ErrorKind::Invalid.error("An endpoint must be an http:// or https:// URL with a fixed host and without credentials."))?,
            method: method.parse().unwrap_or_default(),
            headers: HeaderMap::from_iter([(header::USER_AGENT, HeaderValue::from_static("Amazon/EventBridge/ApiDestinations"))]),
            query: BTreeMap::new(),
            fields: BTreeMap::new(),
        })
    }

    /// Adds the headers that AWS sends to every destination. [`super::response::text`] handles their effects.
    pub(super) fn add_invocation_headers(&mut self) {
        for (name, value) in [
            (header::CONTENT_TYPE, "application/json; charset=utf-8"),
            (header::RANGE, "bytes=0-1048575"),
            (header::ACCEPT_ENCODING, "gzip,deflate"),
        ] {
            self.headers.insert(name, HeaderValue::from_static(value));
        }
    }

    pub(super) fn has_body(&self) -> bool {
        !matches!(self.method, Method::GET | Method::HEAD)
    }

    /// Adds a query parameter, unless the URL or the connection has one with this name.
    pub(super) fn add_default_query(&mut self, name: &str, value: &str) {
        let (_, query) = self
            .endpoint
            .path_and_query()
            .split_once('?')
            .unwrap_or_default();
        if form_urlencoded::parse(query.as_bytes()).all(|(known, _)| known != name) {
            self.query
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
    }

    pub(super) fn is_form(&self) -> bool {
        self.headers.get("content-type").is_some_and(|value| {
            value
                .as_bytes()
                .starts_with(b"application/x-www-form-urlencoded")
        })
    }

    pub(super) fn set_header(&mut self, name: &str, value: &str) -> Result<(), DeliveryError> {
        let (name, mut value) = HeaderName::try_from(name)
            .ok()
            .zip(HeaderValue::from_bytes(value.as_bytes()).ok())
            .ok_or_else(|| {
                ErrorKind::Invalid
                    .error(format!("The header {name:?} has an invalid name or value."))
            })?;
        value.set_sensitive(true);
        if !is_reserved(&name) {
            self.headers.insert(name, value);
        }
        Ok(())
    }

    pub(super) fn set_basic_auth(
        &mut self,
        user: &str,
        password: &str,
    ) -> Result<(), DeliveryError> {
        self.set_header(
            "authorization",
            &format!(
                "Basic {}",
                BASE64_STANDARD.encode(format!("{user}:{password}"))
            ),
        )
    }

    /// Adds the parameters of a rule's target or of a pipe. An event cannot change the structure of the URL.
    pub(super) fn add_target_parameters(
        &mut self,
        parameters: HttpParameters,
    ) -> Result<(), DeliveryError> {
        let (mut pieces, mut values) = (
            self.endpoint.path_and_query().split('*'),
            parameters.path.iter(),
        );
        let mut path = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let value = values
                .next()
                .filter(|value| !matches!(value.as_str(), "" | "." | ".."));
            path += &encode(value.ok_or_else(|| {
                ErrorKind::Invalid.error(
                    "PathParameterValues must provide a path segment for each * in the endpoint.",
                )
            })?);
            path += piece;
        }
        self.endpoint = self.endpoint.with_path(path);
        self.query.extend(parameters.query);
        parameters
            .headers
            .iter()
            .try_for_each(|(name, value)| self.set_header(name, value))
    }

    /// Adds the connection's parameters, which replace earlier values with the same names.
    pub(super) fn add_connection_parameters(
        &mut self,
        parameters: Option<ConnectionHttpParameters>,
    ) -> Result<(), DeliveryError> {
        let parameters = parameters.unwrap_or_default();
        self.query.extend(
            parameters
                .query_string_parameters
                .into_iter()
                .flatten()
                .filter_map(|each| each.key.zip(each.value)),
        );
        self.fields.extend(
            parameters
                .body_parameters
                .into_iter()
                .flatten()
                .filter_map(|each| each.key.zip(each.value)),
        );
        let mut headers = parameters
            .header_parameters
            .into_iter()
            .flatten()
            .filter_map(|each| each.key.zip(each.value));
        headers.try_for_each(|(name, value)| self.set_header(&name, &value))
    }

    /// Returns a successful response. An error has a report unless no attempt was made.
    pub(super) async fn send(
        self,
        client: &Client,
        (account, health): (AccountId, EndpointHealth),
        body: Bytes,
    ) -> Result<CallResponse, DeliveryError> {
        let mut path = self.endpoint.path_and_query().to_owned();
        if !self.query.is_empty() {
            path.push(if path.contains('?') { '&' } else { '?' });
            path += &form(&self.query);
        }
        let call = Call {
            endpoint: &self.endpoint.with_path(path),
            origin: Origin::User,
            health,
            version: Version::Http1,
            identity_key: None,
            body: if self.has_body() { body } else { Bytes::new() },
            method: self.method,
            headers: self.headers,
        };
        let call = client.call_within(call, REQUEST_TIMEOUT, RESPONSE_BYTES_MAX + 1);
        let (report, is_final) = match on_behalf_of(account, call).await {
            Ok(response) if response.status.is_success() => return Ok(response),
            Ok(response) => (
                Report {
                    wait: response.retry_after(),
                    detail: format!(
                        "{} responded with status {}.",
                        self.endpoint.host(),
                        response.status
                    ),
                    ..response.report()
                },
                response.has_negative_retry_after(),
            ),
            Err(error @ CallError::NoSocket(_)) => {
                return Err(ErrorKind::Throttled.error(error.to_string()));
            }
            Err(error) => (error.into(), false),
        };
        let kind = match report.status {
            _ if is_final => ErrorKind::Invalid,
            None | Some(401 | 407 | 408 | 409 | 500..) => ErrorKind::Failed,
            Some(403) => ErrorKind::Denied,
            Some(404) => ErrorKind::NotFound,
            Some(429) => ErrorKind::Throttled,
            Some(_) => ErrorKind::Invalid,
        };
        Err(kind.error(&report.detail).with_report(report))
    }
}

pub(super) fn form(pairs: &BTreeMap<String, String>) -> String {
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish()
}
