//! A record on its way to a target.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use levada_outbound::HttpPost;
use levada_types::SpanContext;
use levada_wire::message::MessageAttributeMap;

use super::error::{DeliveryError, ErrorKind};
use crate::expressions::JsonPath;
use crate::quotas::Credit;

/// A payload with its metadata. A target ignores the fields that it has no use for.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The payload.
    pub body: Bytes,
    /// The `X-Amzn-Trace-Id` of the request that caused the record, or empty.
    pub trace: String,
    /// The step that caused the delivery, if the record is traced.
    pub span: Option<SpanContext>,
    /// The storage that the source frees or has reserved for this record.
    pub credit: Credit,
    /// The message group, partition key, log stream or object key.
    pub key: Option<String>,
    /// Identifies a retry to a FIFO queue or topic without content-based deduplication. If it is set, a standard topic
    /// deduplicates the record by its body.
    pub deduplication_id: Option<String>,
    /// The attributes of a message.
    pub attributes: MessageAttributeMap,
    /// The subject of a notification.
    pub subject: Option<String>,
    /// The time of an event or log event. The default is the time of delivery.
    pub time_ms: Option<u64>,
    /// The `Content-Type` of an object.
    pub content_type: Option<&'static str>,
    /// The `Content-Encoding` of an object.
    pub content_encoding: Option<&'static str>,
    /// Required by an event bus.
    pub event: Option<BusEvent>,
    /// Required by an HTTP endpoint.
    pub http: Option<Box<HttpPost>>,
    /// Request parameters that the route's owner has chosen.
    pub parameters: Option<Box<Parameters>>,
}

/// Parameters that a target passes on unchanged.
#[derive(Clone, Debug, Default)]
pub struct Parameters {
    /// The `MessageGroupId` for a queue or topic.
    pub group_id: Option<String>,
    /// The `MessageDeduplicationId` for a queue or topic. Unlike [`Record::deduplication_id`], it overrides
    /// content-based deduplication.
    pub deduplication_id: Option<String>,
    /// The `DelaySeconds` for a queue.
    pub delay_secs: Option<i64>,
    /// The `MessageStructure` for a topic.
    pub message_structure: Option<String>,
    /// The `ExplicitHashKey` for a stream.
    pub hash_key: Option<String>,
    /// For an API destination.
    pub http: HttpParameters,
    /// Invokes a function synchronously. Its response, or that of an API destination, is the result of the delivery.
    pub awaits_response: bool,
}

/// Additions to the request to an API destination.
#[derive(Clone, Debug, Default)]
pub struct HttpParameters {
    /// A value for each `*` in the URL.
    pub path: Vec<String>,
    /// Headers.
    pub headers: Vec<(String, String)>,
    /// Query parameters.
    pub query: Vec<(String, String)>,
}

impl HttpParameters {
    /// Replaces the values and query parameter names that are JSON paths with fields of `event`. As on AWS, a missing field is
    /// empty, and an object or array loses its quotes.
    ///
    /// # Errors
    /// The values are too large for a request.
    pub fn resolve(
        path: &Option<Vec<String>>,
        [headers, query]: [&Option<BTreeMap<String, String>>; 2],
        event: &str,
    ) -> Result<Self, DeliveryError> {
        /// Limits the size of the values. Each counts at least `VALUE_BYTES_MIN`, which limits how often the event is scanned.
        const BYTES_MAX: usize = 16 * 1024;
        const VALUE_BYTES_MIN: usize = 128;
        let mut bytes = 0;
        let mut value = |text: &str| {
            let value = match JsonPath::parse(text) {
                _ if bytes > BYTES_MAX => String::new(),
                Some(path) => parameter_text(&path.select(event).unwrap_or_default()),
                None => text.to_owned(),
            };
            bytes += value.len().max(VALUE_BYTES_MIN);
            value
        };
        let path = path.iter().flatten().map(|text| value(text)).collect();
        let headers = headers
            .iter()
            .flatten()
            .map(|(name, text)| (name.clone(), value(text)))
            .collect();
        let query = query
            .iter()
            .flatten()
            .map(|(name, text)| match JsonPath::parse(name) {
                Some(_) => (value(name), value(text)),
                None => (name.clone(), value(text)),
            })
            .filter(|(name, _)| !name.is_empty())
            .collect();
        (bytes <= BYTES_MAX)
            .then_some(Self {
                path,
                headers,
                query,
            })
            .ok_or_else(|| {
                ErrorKind::Invalid.error("The HttpParameters exceed 16 KiB or 128 values.")
            })
    }
}

/// The content of a JSON string, or any other JSON value without its quotes.
fn parameter_text(json: &str) -> String {
    serde_json::from_str(json).unwrap_or_else(|_| json.replace('"', ""))
}

/// How an event bus interprets a record's body.
#[derive(Clone, Debug)]
pub enum BusEvent {
    /// The body is the `detail` of a new event.
    New {
        /// For example `aws.s3`.
        source: Cow<'static, str>,
        /// For example `Object Created`.
        detail_type: Cow<'static, str>,
        /// The ARNs that the event concerns.
        resources: Vec<String>,
    },
    /// The body is a whole event from another bus.
    Forwarded {
        /// The event's ID.
        id: String,
        /// When the first bus accepted it.
        ingested_ms: u64,
        /// Whether the first bus has reserved quota for the copies that this bus creates.
        is_reserved: bool,
    },
}

impl BusEvent {
    /// An event whose fields a user has chosen.
    ///
    /// # Errors
    /// A field is empty, or the event could be mistaken for one of a service.
    pub fn custom(
        source: String,
        detail_type: String,
        resources: Vec<String>,
    ) -> Result<Self, DeliveryError> {
        if source.is_empty() || source.starts_with("aws.") || detail_type.is_empty() {
            return Err(ErrorKind::Invalid.error(
                "An event requires a DetailType, and a Source that does not start with \"aws.\".",
            ));
        }
        Ok(Self::New {
            source: source.into(),
            detail_type: detail_type.into(),
            resources,
        })
    }
}

impl Record {
    /// A record without metadata.
    pub fn new(body: impl Into<Bytes>) -> Self {
        Self {
            body: body.into(),
            ..Self::default()
        }
    }

    /// The size of the body and the attributes, as rate quotas count it.
    pub(super) fn size(&self) -> u64 {
        let attributes = self.attributes.iter().map(|(name, value)| {
            let text = value.string_value.as_ref().map_or(0, String::len);
            name.len() + text + value.binary_value.as_ref().map_or(0, Bytes::len)
        });
        (self.body.len() + attributes.sum::<usize>()) as u64
    }

    /// Removes the parameters.
    pub fn take_parameters(&mut self) -> Parameters {
        self.parameters
            .take()
            .map(|boxed| *boxed)
            .unwrap_or_default()
    }

    /// Removes the body, for a target that accepts only text.
    ///
    /// # Errors
    /// The body is not UTF-8.
    pub fn take_text(&mut self) -> Result<String, DeliveryError> {
        String::from_utf8(std::mem::take(&mut self.body).into())
            .map_err(|_| ErrorKind::Invalid.error("The record is not UTF-8 text."))
    }
}
