//! Requests and responses of AWS's JSON, Query and REST protocols, and of the admin API.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::Error;
use crate::limits::MESSAGE_CHARS_MAX;
use crate::xml::Element;

/// The signing name of the admin API.
pub(crate) const ADMIN: &str = "levada";

/// A service of the JSON protocol.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the variants are the services' names")]
pub enum JsonService {
    DynamoDb,
    Events,
    Firehose,
    Kinesis,
    Kms,
    Sqs,
}

/// A service of the Query protocol.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the variants are the services' names")]
pub enum QueryService {
    Sns,
    Sqs,
    Sts,
}

/// An unsigned request, which can be sent repeatedly and to any endpoint.
pub struct Request {
    /// The HTTP method.
    pub method: Method,
    /// The percent-encoded path.
    pub path: String,
    /// The service's signing name.
    pub service: &'static str,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    /// The request's name in errors.
    action: String,
}

impl Request {
    /// A request without headers.
    pub fn new(service: &'static str, method: Method, path: &str, body: Bytes) -> Self {
        Self {
            method,
            path: path.to_owned(),
            service,
            headers: HeaderMap::new(),
            body,
            action: path.to_owned(),
        }
    }

    /// A POST with a JSON body.
    pub fn rest(service: &'static str, path: &str, body: impl Into<Bytes>) -> Self {
        Self::new(service, Method::POST, path, body.into()).typed("application/json")
    }

    /// An action of the JSON protocol.
    pub fn json(service: JsonService, action: &str, body: impl Into<Bytes>) -> Result<Self, Error> {
        const V1_0: &str = "application/x-amz-json-1.0";
        const V1_1: &str = "application/x-amz-json-1.1";
        let (name, prefix, content_type) = match service {
            JsonService::DynamoDb => ("dynamodb", "DynamoDB_20120810", V1_0),
            JsonService::Events => ("events", "AWSEvents", V1_1),
            JsonService::Firehose => ("firehose", "Firehose_20150804", V1_1),
            JsonService::Kinesis => ("kinesis", "Kinesis_20131202", V1_1),
            JsonService::Kms => ("kms", "TrentService", V1_1),
            JsonService::Sqs => ("sqs", "AmazonSQS", V1_0),
        };
        Self::action(name, action, body.into())
            .typed(content_type)
            .header("x-amz-target", &format!("{prefix}.{action}"))
    }

    /// An action of the Query protocol.
    pub fn query(
        service: QueryService,
        action: &str,
        parameters: &[(impl AsRef<str>, impl AsRef<str>)],
    ) -> Self {
        let (name, version) = match service {
            QueryService::Sns => ("sns", "2010-03-31"),
            QueryService::Sqs => ("sqs", "2012-11-05"),
            QueryService::Sts => ("sts", "2011-06-15"),
        };
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", version)])
            .extend_pairs(parameters)
            .finish();
        Self::action(name, action, form.into())
            .typed("application/x-www-form-urlencoded; charset=utf-8")
    }

    /// Adds a header, whose name is in lower case.
    pub fn header(mut self, name: &'static str, value: &str) -> Result<Self, Error> {
        self.headers.insert(name, header_value(name, value)?);
        Ok(self)
    }

    fn action(service: &'static str, action: &str, body: Bytes) -> Self {
        Self {
            action: action.to_owned(),
            ..Self::new(service, Method::POST, "/", body)
        }
    }

    fn typed(mut self, content_type: &'static str) -> Self {
        self.headers
            .insert("content-type", HeaderValue::from_static(content_type));
        self
    }
}

/// Validates a header's value, and keeps it out of errors and debug output.
pub(crate) fn header_value(name: &str, value: &str) -> Result<HeaderValue, Error> {
    let mut value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| {
        Error::Invalid(format!(
            "{name} cannot be sent: it contains a control character"
        ))
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// A complete response.
pub struct Response {
    /// The HTTP status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
    pub(crate) endpoint: String,
}

/// The members of an error response in any protocol.
#[derive(Default, Deserialize)]
struct ErrorBody {
    #[serde(rename = "__type")]
    code: Option<String>,
    message: Option<String>,
    /// Not an alias, because some services send both.
    #[serde(rename = "Message")]
    capitalized_message: Option<String>,
    #[serde(rename = "error")]
    admin_message: Option<String>,
}

impl Response {
    /// Decodes a JSON body. An empty body, which some actions return, is `null`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let body = match self.body.trim_ascii() {
            [] => b"null",
            body => body,
        };
        serde_json::from_slice(body).map_err(|_| self.unexpected())
    }

    /// Decodes an XML body.
    pub fn xml(&self) -> Result<Element, Error> {
        Element::parse(&String::from_utf8_lossy(&self.body)).ok_or_else(|| self.unexpected())
    }

    /// The error for a response that lacks what the caller expects.
    pub fn unexpected(&self) -> Error {
        Error::Unexpected {
            endpoint: self.endpoint.clone(),
            status: self.status.as_u16(),
        }
    }

    /// Decodes an error response.
    pub(crate) fn error(&self, request: &Request) -> Error {
        let status = self.status.as_u16();
        let body: ErrorBody = self.json().unwrap_or_default();
        if request.service == ADMIN {
            return body.admin_message.map_or_else(
                || self.unexpected(),
                |message| Error::Admin { status, message },
            );
        }
        let xml = self.xml().unwrap_or_default();
        let header = self
            .headers
            .get("x-amzn-errortype")
            .and_then(|code| code.to_str().ok());
        let code = body
            .code
            .or_else(|| xml.text("Code"))
            .or(header.map(str::to_owned));
        let Some(code) = code else {
            return self.unexpected();
        };
        // The full form is `namespace#Code:url`.
        let code = code
            .split(':')
            .next()
            .and_then(|code| code.rsplit('#').next());
        let message = body
            .message
            .or(body.capitalized_message)
            .or_else(|| xml.text("Message"));
        // After its first line, a signature error repeats the canonical request with the session token.
        let first_line = |text: Option<&str>| {
            text.unwrap_or_default()
                .chars()
                .take_while(|c| *c != '\n')
                .take(MESSAGE_CHARS_MAX)
                .collect()
        };
        Error::Service {
            endpoint: self.endpoint.clone(),
            action: request.action.clone(),
            status,
            code: first_line(code),
            message: first_line(message.as_deref()),
        }
    }
}
