//! Records trace spans for sampled messages in a queue.

use std::sync::Arc;

use levada_admin_model::trace::duration;
use levada_broker::{Queue, ReceivedMessage};
use levada_engine::proto::{DeleteResult, Sent, VisibilityResult};
use levada_host::Failure;
use levada_host::trace::{Location, Sampler, Span, StepKind};
use levada_wire::message::Uuid;

use super::context::Context;
use crate::codec::{StoredMessage, queue_url, traced_receipt};

pub(super) fn sampler<'a>(cx: &Context<'a>, queue: &Queue) -> Option<Sampler<'a>> {
    cx.host
        .tracer
        .sampler(cx.caller, queue.account, &|| queue.arn.to_string())
}

/// Starts a span if the message is sampled. OpenTelemetry's instrumentation passes the parent context in the
/// `traceparent` message attribute.
pub(super) fn start(sampler: Option<Sampler<'_>>, message: &StoredMessage) -> Option<Span> {
    let traceparent = || {
        str::from_utf8(
            &message
                .attributes
                .iter()
                .find(|attribute| attribute.name == "traceparent")?
                .value,
        )
        .ok()
    };
    sampler?
        .with_headers(traceparent(), str::from_utf8(&message.trace_header).ok())
        .start()
}

pub(super) fn sent(cx: &Context<'_>, queue: &Queue, span: Option<Span>, sent: &Sent) {
    let Some(span) = span else { return };
    let step = |kind| {
        cx.host
            .tracer
            .finish(span, kind, &queue.arn)
            .id(Uuid::from_stored(&sent.message_id).text().as_str())
    };
    if sent.duplicate {
        let cause = if queue.settings.content_based_deduplication {
            "the same body or MessageDeduplicationId"
        } else {
            "the same MessageDeduplicationId"
        };
        let detail = format!(
            "Not stored: a message with {cause} was sent in the last 5 minutes. The sender received that message's ID."
        );
        step(StepKind::Deduplicated).detail(&detail).record();
        return;
    }
    // A FIFO queue returns a sequence number.
    let partition_count = if queue.settings.fifo {
        queue.partitions.len().max(1) as u64
    } else {
        1
    };
    step(StepKind::Accepted)
        .location(Location {
            queue: queue.id.0,
            partition: None,
            position: sent.position / partition_count,
        })
        .record();
}

/// Records a `ReceiveMessage` request, so that the trace of an unread message can reveal a consumer that polls the
/// wrong queue URL.
pub(super) fn record_poll(
    cx: &Context<'_>,
    url: &str,
    queue: Result<Arc<Queue>, Failure>,
) -> Result<Arc<Queue>, Failure> {
    let (tracer, caller) = (&cx.host.tracer, cx.caller);
    match &queue {
        Ok(queue) => {
            tracer.record_poll(
                queue.account,
                &|| queue.arn.to_string(),
                &|| caller.arn(),
                "",
            );
        }
        // A rejected caller must not add to the traces of another account.
        Err(Failure::Aws(error)) => {
            if let Ok(named) = queue_url::parse(url)
                && named.account == caller.account
            {
                let arn = || {
                    let mut arn = caller.queue_arn(named.name.clone());
                    arn.region = named.region.clone().unwrap_or(arn.region);
                    arn.to_string()
                };
                tracer.record_poll(caller.account, &arn, &|| caller.arn(), error.query_code);
            }
        }
        Err(_) => {}
    }
    queue
}

/// Records a receive. `consumer` identifies the receiver.
pub(super) fn received(
    cx: &Context<'_>,
    queue: &Queue,
    messages: &[ReceivedMessage],
    timeout_ms: Option<u64>,
    consumer: impl Fn() -> String,
) {
    let timeout_ms =
        timeout_ms.unwrap_or(u64::from(queue.settings.visibility_timeout_secs) * 1_000);
    let mut suffix = None;
    for message in messages {
        let Some(parent) = message.record.span_context() else {
            continue;
        };
        let suffix = suffix.get_or_insert_with(|| {
            format!(
                "by {}, with a visibility timeout of {}.",
                consumer(),
                duration(timeout_ms)
            )
        });
        cx.host
            .tracer
            .step(parent, StepKind::Received, &queue.arn)
            .id(Uuid::from_stored(&message.record.message_id)
                .text()
                .as_str())
            .hidden_for(Some(timeout_ms))
            .detail(&format!("Receive {} {suffix}", message.receive_count))
            .record();
    }
}

pub(super) fn deleted(cx: &Context<'_>, queue: &Queue, handle: &str, result: DeleteResult) {
    let (_, Some(parent)) = traced_receipt::split(handle) else {
        return;
    };
    let (kind, detail) = match result {
        DeleteResult::Expired => (
            StepKind::Failed,
            "A delete was rejected, because its visibility timeout had expired. Use a longer timeout.",
        ),
        DeleteResult::Deleted => (StepKind::Deleted, ""),
        DeleteResult::NotFound => (StepKind::Deleted, "It had already left the queue."),
    };
    cx.host
        .tracer
        .step(parent, kind, &queue.arn)
        .detail(detail)
        .record();
}

pub(super) fn record_visibility_change(
    cx: &Context<'_>,
    queue: &Queue,
    handle: &str,
    result: VisibilityResult,
    seconds: u32,
) {
    let ((_, Some(parent)), VisibilityResult::Changed) = (traced_receipt::split(handle), result)
    else {
        return;
    };
    let kind = if seconds == 0 {
        StepKind::Returned
    } else {
        StepKind::VisibilityChanged
    };
    cx.host
        .tracer
        .step(parent, kind, &queue.arn)
        .hidden_for(Some(u64::from(seconds) * 1_000))
        .detail(&format!(
            "The consumer set the visibility timeout to {seconds} s."
        ))
        .record();
}
