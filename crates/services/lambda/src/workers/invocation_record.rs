//! Formats a finished asynchronous event for its destination and its dead-letter queue, within their size limits.

use levada_host::delivery::Record;
use levada_wire::lambda::LATEST;
use levada_wire::message::MessageAttributeValue;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::dispatch::outcome::Outcome;
use crate::format::{iso_time, to_json};
use crate::limits::ASYNC_PAYLOAD_BYTES_MAX;
use crate::model::name::ResourceKey;
use crate::workers::event_queue::StoredEvent;

/// The values of `requestContext.condition`.
pub(crate) const SUCCESS: &str = "Success";
pub(crate) const RETRIES_EXHAUSTED: &str = "RetriesExhausted";
pub(crate) const AGE_EXCEEDED: &str = "EventAgeExceeded";
pub(crate) const RECURSIVE_LOOP: &str = "RecursiveInvocationDetected";
pub(crate) const ZERO_CONCURRENCY: &str = "ZeroReservedConcurrency";

/// Maximum size of a dead letter's `ErrorMessage`. As on AWS, a longer one is truncated.
const ERROR_MESSAGE_BYTES_MAX: usize = 1_024;

/// The members that invocation records share with the failure records of streams.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecordHeader<'a> {
    pub(crate) version: &'a str,
    pub(crate) timestamp: String,
    pub(crate) request_context: RequestContext<'a>,
    /// Absent if the function was never invoked, and if a stream's records expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) response_context: Option<ResponseContext<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RequestContext<'a> {
    pub(crate) request_id: &'a str,
    pub(crate) function_arn: String,
    pub(crate) condition: &'a str,
    pub(crate) approximate_invoke_count: u32,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ResponseContext<'a> {
    pub(crate) status_code: u16,
    pub(crate) executed_version: &'a str,
    /// As on AWS, it is absent after a success, and null after a partial batch failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) function_error: Option<Option<&'a str>>,
}

/// Replaces the characters that SQS rejects by JSON escapes, which preserves the value of a JSON document.
fn escape_invalid(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\t' | '\n' | '\r' | ' '..='\u{FFFD}' | '\u{10000}'.. => escaped.push(c),
            _ => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    escaped
}

/// Formats an object member. JSON is embedded verbatim, so numbers keep their precision; other data becomes a string.
fn member(name: &str, payload: &[u8]) -> String {
    let text = String::from_utf8_lossy(payload);
    let value = match serde_json::from_str::<IgnoredAny>(&text) {
        Ok(_) => escape_invalid(&text),
        Err(_) if text.is_empty() => Value::Null.to_string(),
        Err(_) => escape_invalid(&Value::from(text).to_string()),
    };
    format!(",\"{name}\":{value}")
}

impl StoredEvent {
    pub(crate) fn record_attempt(&mut self, version: String, outcome: &Outcome) {
        self.attempts += 1;
        self.version = version;
        let payload = &outcome.payload;
        self.response = (payload.len() <= ASYNC_PAYLOAD_BYTES_MAX).then(|| payload.clone());
        if outcome.is_error {
            let message = escape_invalid(&outcome.error_message());
            let end = message.floor_char_boundary(ERROR_MESSAGE_BYTES_MAX);
            message[..end].clone_into(&mut self.error_message);
        }
    }

    /// The invocation record, and whether it includes the request. Payloads that do not fit are omitted, the response
    /// first.
    pub(crate) fn invocation_record(
        &self,
        key: &ResourceKey,
        bytes_max: usize,
        now_ms: u64,
    ) -> (String, bool) {
        let qualifier = self.qualifier.as_deref().unwrap_or(LATEST);
        let mut record = to_json(&RecordHeader {
            version: "1.0",
            timestamp: iso_time(now_ms),
            request_context: RequestContext {
                request_id: &self.id,
                function_arn: key.qualified_arn(Some(qualifier)),
                condition: &self.condition,
                approximate_invoke_count: self.attempts,
            },
            response_context: (self.attempts > 0).then(|| ResponseContext {
                status_code: 200,
                executed_version: &self.version,
                function_error: (self.condition != SUCCESS).then_some(Some("Unhandled")),
            }),
        });
        // Remove the closing brace, so that the payloads can be appended to the JSON object.
        record.pop();
        let mut append = |member: String| {
            let fits = record.len() + member.len() < bytes_max;
            if fits {
                record.push_str(&member);
            }
            fits
        };
        let has_request = append(member("requestPayload", &self.payload));
        if let Some(response) = &self.response {
            append(member("responsePayload", response));
        }
        record.push('}');
        (record, has_request)
    }

    /// The dead letter: the whole event, and the attributes that fit beside it.
    pub(crate) fn dead_letter(&self, bytes_max: usize) -> Record {
        let body = escape_invalid(&String::from_utf8_lossy(&self.payload));
        // An attribute cannot be empty.
        let message = match self.error_message.trim() {
            "" => &self.condition,
            _ => &self.error_message,
        };
        let code = if self.attempts == 0 { "429" } else { "200" };
        let mut attributes = vec![
            ("RequestID", "String", self.id.clone()),
            ("ErrorCode", "Number", code.to_owned()),
            ("ErrorMessage", "String", message.clone()),
        ];
        let mut bytes = body.len();
        attributes.retain(|(name, data_type, value)| {
            bytes += name.len() + data_type.len() + value.len();
            bytes <= bytes_max
        });
        let attributes = attributes.into_iter().map(|(name, data_type, value)| {
            (
                name.to_owned(),
                MessageAttributeValue {
                    data_type: data_type.to_owned(),
                    ..MessageAttributeValue::string(value)
                },
            )
        });
        Record {
            attributes: attributes.collect(),
            trace: self.trace.clone(),
            ..Record::new(body)
        }
    }
}
