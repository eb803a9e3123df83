//! A record on its way to a target.

use bytes::Bytes;
use levada_outbound::HttpPost;
use levada_types::SpanContext;
use levada_wire::message::MessageAttributeMap;

use super::error::{DeliveryError, ErrorKind};

/// A payload with its metadata. A target ignores the fields that it has no use for.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The payload.
    pub body: Bytes,
    /// The `X-Amzn-Trace-Id` of the request that caused the record, or empty.
    pub trace: String,
    /// The step that caused the delivery, if the record is traced.
    pub span: Option<SpanContext>,
    /// The message group, partition key, log stream or object key.
    pub key: Option<String>,
    /// Identifies a retry to a FIFO queue. If it is set, a topic deduplicates the record by its body.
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
}

/// How an event bus interprets a record's body.
#[derive(Clone, Debug)]
pub enum BusEvent {
    /// The body is the `detail` of a new event.
    New {
        /// For example `aws.s3`.
        source: &'static str,
        /// For example `Object Created`.
        detail_type: &'static str,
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

impl Record {
    /// A record without metadata.
    pub fn new(body: impl Into<Bytes>) -> Self {
        Self {
            body: body.into(),
            ..Self::default()
        }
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
