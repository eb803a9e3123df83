//! Converts an event into the record that its target receives.

use levada_host::delivery::{BusEvent, HttpParameters, Parameters, Record};
use levada_host::ports::LogEvent;
use levada_host::trace::SpanContext;
use levada_wire::message::Uuid;
use levada_wire::message::deduplication::sha256_hex;
use serde::Deserialize;
use serde_json::Value;

use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::event::Event;
use crate::rules::target::{CompiledTarget, Destination, MessageGroup};

/// Builds the record that a target receives. `is_reserved` says whether the quota for the copies of a forwarded event
/// is reserved.
pub(super) fn record(
    target: &CompiledTarget,
    event: &Event,
    payload: String,
    is_reserved: bool,
) -> Result<Record, DeliveryError> {
    let mut record = Record {
        trace: event.trace_header.clone().unwrap_or_default(),
        span: SpanContext::decode(&event.span),
        time_ms: Some(event.time_ms),
        ..Record::new(payload)
    };
    match &target.destination {
        Destination::Queue { group: Some(group) } => {
            record.key = match group {
                MessageGroup::Constant(id) => Some(id.clone()),
                MessageGroup::Path(path) => path.select_text(&event.json),
            };
            record.deduplication_id = Some(format!("{}/{}", event.id, target.row.uuid));
        }
        Destination::Stream { partition_key } => {
            let key = partition_key
                .as_ref()
                .and_then(|path| path.select_text(&event.json));
            record.key = key.or_else(|| Some(event.id.clone()));
        }
        Destination::Api => {
            if let Some(http) = &target.row.settings.http_parameters {
                let http = HttpParameters::resolve(
                    &http.path_parameter_values,
                    [&http.header_parameters, &http.query_string_parameters],
                    &event.json,
                )?;
                record.parameters = Some(Box::new(Parameters {
                    http,
                    ..Parameters::default()
                }));
            }
        }
        Destination::LogGroup => {
            record.key = Some(target.row.uuid.clone());
            if target.has_template() {
                let event = transformed_log_event(&record.body).ok_or_else(|| ErrorCode::InvalidJson.error(r#"The input for a log group must have the form {"timestamp": TIME, "message": STRING}."#))?;
                (record.time_ms, record.body) = (Some(event.timestamp_ms), event.message.into());
            }
        }
        Destination::Bus(_) if event.is_forwarded => {
            return Err(ErrorCode::SecondHop
                .error("An event from another event bus cannot be forwarded again."));
        }
        Destination::Bus(bus) => {
            let mut id = event.id.clone();
            if bus.region != target.rule.bus.region {
                id = derived_id(event, target);
                // Replace only the first occurrence of the ID, which is the envelope's `id` field.
                record.body = event.json.replacen(&event.id, &id, 1).into();
            }
            record.event = Some(BusEvent::Forwarded {
                id,
                ingested_ms: event.ingested_ms,
                is_reserved: is_reserved && bus.account == target.rule.bus.account,
            });
        }
        Destination::Queue { group: None } | Destination::Plain => {}
    }
    Ok(record)
}

/// The ID of an event in another region. Every attempt derives the same ID, so that consumers can detect duplicates.
fn derived_id(event: &Event, target: &CompiledTarget) -> String {
    let hash = sha256_hex(format!("{} {}", event.id, target.row.uuid).as_bytes());
    let bits = u128::from_str_radix(&hash[..32], 16).unwrap_or_default();
    Uuid::from_random_bytes(bits.to_be_bytes())
        .text()
        .to_string()
}

/// The output that an input transformer must have for a log group.
#[derive(Deserialize)]
struct TransformedLogEvent {
    timestamp: Value,
    message: String,
}

fn transformed_log_event(payload: &[u8]) -> Option<LogEvent> {
    let TransformedLogEvent { timestamp, message } =
        levada_wire::protocol::tree::from_slice(payload).ok()?;
    let timestamp_ms = match timestamp.as_str() {
        Some(text) => levada_types::calendar::rfc3339_ms(text)?.try_into().ok()?,
        None => timestamp.as_u64()?,
    };
    Some(LogEvent {
        timestamp_ms,
        message,
    })
}
