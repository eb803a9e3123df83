//! Converts an event into the request of the target's service.

use levada_host::ports::{LogEvent, LogWrite};
use levada_host::{Caller, Host};
use levada_outbound::{Report, Verdict};
use levada_types::QueueArn;
use levada_wire::message::MessageAttributeValue;
use levada_wire::sqs::SendMessageRequest;
use serde::Deserialize;
use serde_json::Value;

use crate::delivery::error::{DeliveryError, ErrorCode};
use crate::event::Event;
use crate::rules::target::{CompiledTarget, MessageGroup};

pub(super) fn queue_message(
    host: &Host,
    arn: &QueueArn,
    group: Option<&MessageGroup>,
    target: &CompiledTarget,
    event: &Event,
    payload: String,
) -> SendMessageRequest {
    let deduplicates_by_content = || {
        let queue = host
            .broker()
            .known_queue(&(arn.account, arn.region.clone(), arn.name.clone()));
        queue.is_some_and(|queue| queue.settings.content_based_deduplication)
    };
    let needs_id = arn.name.is_fifo() && !deduplicates_by_content();
    // SQS rejects a message whose trace header has control characters.
    let trace = event
        .trace_header
        .iter()
        .filter(|trace| !trace.contains(char::is_control));
    SendMessageRequest {
        message_body: payload,
        message_group_id: group.and_then(|group| match group {
            MessageGroup::Constant(id) => Some(id.clone()),
            MessageGroup::Path(path) => path.select_text(&event.json),
        }),
        message_deduplication_id: needs_id.then(|| format!("{}/{}", event.id, target.row.uuid)),
        message_system_attributes: trace
            .map(|trace| {
                (
                    "AWSTraceHeader".to_owned(),
                    MessageAttributeValue::string(trace.clone()),
                )
            })
            .collect(),
        ..SendMessageRequest::default()
    }
}

/// Sends an authorized message as the queue's owner.
pub(crate) async fn send_message(
    host: &Host,
    arn: &QueueArn,
    mut request: SendMessageRequest,
) -> Result<(), DeliveryError> {
    request.queue_url = format!("/{}/{}", arn.account, arn.name);
    let owner = Caller::internal(arn.account, arn.region.clone());
    host.ports.queues()?.send(host, &owner, request).await?;
    Ok(())
}

/// The output that an input transformer must have for a log group.
#[derive(Deserialize)]
struct TransformedLogEvent {
    timestamp: Value,
    message: String,
}

pub(super) fn log_write(
    group: &str,
    target: &CompiledTarget,
    event: &Event,
    payload: String,
) -> Result<LogWrite, DeliveryError> {
    let log_event = if target.has_template() {
        transformed_log_event(&payload).ok_or_else(|| {
            ErrorCode::InvalidJson.error(r#"The input for a log group must have the form {"timestamp": TIME, "message": STRING}."#)
        })?
    } else {
        LogEvent {
            timestamp_ms: event.time_ms,
            message: payload,
        }
    };
    Ok(LogWrite {
        group: group.to_owned(),
        stream: target.row.uuid.clone(),
        events: vec![log_event],
        ..LogWrite::default()
    })
}

fn transformed_log_event(payload: &str) -> Option<LogEvent> {
    let TransformedLogEvent { timestamp, message } =
        levada_wire::protocol::tree::from_slice(payload.as_bytes()).ok()?;
    let timestamp_ms = match timestamp.as_str() {
        Some(text) => chrono::DateTime::parse_from_rfc3339(text)
            .ok()?
            .timestamp_millis()
            .try_into()
            .ok()?,
        None => timestamp.as_u64()?,
    };
    Some(LogEvent {
        timestamp_ms,
        message,
    })
}

/// Interprets the report of Lambda or Firehose.
pub(super) fn result_of(report: Report) -> Result<(), DeliveryError> {
    match report.verdict {
        Verdict::Delivered => Ok(()),
        Verdict::Never => Err(ErrorCode::NoResource.error(report.detail)),
        // Firehose reports a missing delivery stream as retryable, because it may still be being created.
        _ if report.detail.contains("does not exist") => {
            Err(ErrorCode::NoResource.error(report.detail))
        }
        _ => Err(ErrorCode::Internal.error(report.detail)),
    }
}
