//! Delivers finished asynchronous events to a function's destinations and dead-letter queue.
//!
//! An event is deleted only after every configured target has accepted it. Until then it is stored in the function's
//! undelivered queue and retried against the current configuration, without invoking the function again.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use levada_broker::{DropReason, RouteError};
use levada_host::delivery::{BusEvent, DeliveryError, Permit, Record, RouteKind};
use levada_host::trace::StepKind;
use levada_wire::lambda::LATEST;
use levada_worker::{
    Disposition, Message, QueueHandler, QueueSettings, QueueSource, RetryPolicy, Settled,
    drain_queue,
};
use prost::Message as _;
use tokio::sync::watch;
use tracing::warn;

use crate::metrics::Metric;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::model::version::Version;
use crate::workers::context::WorkerContext;
use crate::workers::event_queue::{EventQueue, StoredEvent};
use crate::workers::invocation_record::{AGE_EXCEEDED, RECURSIVE_LOOP, SUCCESS, ZERO_CONCURRENCY};
use crate::{bucket_destination, destination, recursion, trace};

/// The key of the last delivery error among a pool's results. The other keys are mapping ids.
pub(crate) const RESULT_KEY: &str = "destinations";
const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(500), Duration::from_secs(30));
/// The number of concurrent retries: the minimum while the destination fails, up to the maximum while it succeeds.
const CONCURRENCY: RangeInclusive<usize> = 1..=4;
/// Bytes of memory to reserve per payload byte when formatting a record. It covers two copies of a JSON escape.
const FORMATTING_MEMORY_FACTOR: usize = 12;

/// Delivers a finished event, or stores it for a retry.
pub(crate) async fn finish(
    cx: &WorkerContext,
    key: &ResourceKey,
    mut event: StoredEvent,
    condition: &str,
) -> Result<Settled, RouteError> {
    if condition == ZERO_CONCURRENCY {
        Metric::THROTTLES.record(&cx.host, key, 1);
    }
    if condition == RECURSIVE_LOOP {
        recursion::report(&cx.host, key, 1);
    }
    let now_ms = cx.broker.now_ms();
    if condition != SUCCESS {
        trace::record(
            &cx.host,
            key,
            event.span_context(),
            StepKind::Failed,
            &format!("No further attempt is made: {condition}."),
        );
    }
    let trace = match event.attempts {
        0 => recursion::skip(&event.trace, key, now_ms),
        _ => Some(recursion::enter(&event.trace, key, now_ms)),
    };
    let Some(trace) = trace else {
        return Ok(cx.drop_records(key, DropReason::Rejected, 1));
    };
    event.trace = trace;
    condition.clone_into(&mut event.condition);
    match deliver(cx, key, &mut event).await {
        Ok(settled) => Ok(settled),
        Err(error) => {
            warn!(function = %key, error, "failed to deliver an event to its destination; it will be retried");
            store(cx, key, &event).await
        }
    }
}

async fn store(
    cx: &WorkerContext,
    key: &ResourceKey,
    event: &StoredEvent,
) -> Result<Settled, RouteError> {
    EventQueue::Undelivered
        .requeue(&cx.host, key, event, RETRY.delay(1))
        .await
}

/// Retries undelivered events while this node owns the function.
pub(crate) async fn run(
    cx: WorkerContext,
    key: ResourceKey,
    functions: watch::Receiver<Option<Arc<Function>>>,
) {
    drain_queue(
        &cx.host.clone(),
        functions,
        UndeliveredEventHandler { cx, key },
    )
    .await;
}

struct UndeliveredEventHandler {
    cx: WorkerContext,
    key: ResourceKey,
}

impl QueueHandler for UndeliveredEventHandler {
    type Config = Arc<Function>;
    type Slot = ();

    fn source(&self, _: &Self::Config) -> Result<QueueSource, DeliveryError> {
        EventQueue::Undelivered.source(&self.cx.broker, &self.key)
    }

    fn settings(&self, _: &Self::Config) -> QueueSettings {
        QueueSettings::new(
            RouteKind::AsyncInvocation.for_account(self.key.account),
            CONCURRENCY,
        )
    }

    async fn handle(
        &self,
        _: &Self::Config,
        (): (),
        mut messages: Vec<Message>,
        _: &Permit,
    ) -> Vec<Option<Disposition>> {
        vec![Some(self.retry(messages.remove(0)).await)]
    }
}

impl UndeliveredEventHandler {
    async fn retry(&self, message: Message) -> Disposition {
        let Self { cx, key, .. } = self;
        let Ok(mut event) = StoredEvent::decode(message.body) else {
            return Disposition::Settled(cx.drop_records(key, DropReason::Rejected, 1));
        };
        let progress = |event: &StoredEvent| (event.is_record_sent, event.is_dead_letter_sent);
        let before = progress(&event);
        let settled = match deliver(cx, key, &mut event).await {
            Ok(settled) => Some(settled),
            Err(_) if progress(&event) == before => None,
            Err(_) => store(cx, key, &event).await.ok(),
        };
        settled.map_or(
            Disposition::RetryAfter(RETRY.delay(message.receive_count)),
            Disposition::Settled,
        )
    }
}

/// Sends an event to each target that has not accepted it yet. One failing target does not hold up the other.
async fn deliver(
    cx: &WorkerContext,
    key: &ResourceKey,
    event: &mut StoredEvent,
) -> Result<Settled, String> {
    // The function was deleted, which has already counted its events as dropped.
    let Some(function) = Function::find(&cx.broker, key) else {
        return Ok(Settled::skipped());
    };
    let has_failed = event.condition != SUCCESS;
    let settings = function.event_settings(event.qualifier.as_deref());
    let destination = settings.and_then(|settings| {
        if has_failed {
            settings.on_failure.as_deref()
        } else {
            settings.on_success.as_deref()
        }
    });
    let destination = destination.filter(|arn| !arn.is_empty());
    let count = |metric: Metric| move |_: &String| metric.record(&cx.host, key, 1);
    let mut result = Ok(());
    if let Some(arn) = destination.filter(|_| !event.is_record_sent) {
        result = send_record(cx, key, arn, event)
            .await
            .inspect_err(count(Metric::DESTINATION_FAILURES));
    }
    if has_failed && !event.is_dead_letter_sent {
        let published = Version::find(&cx.broker, key, &event.version);
        let own = published
            .as_ref()
            .and_then(|version| version.function.settings.dead_letter_arn());
        if let Some(arn) = own.or(function.settings.dead_letter_arn()) {
            let sent = send_dead_letter(cx, key, arn, event).await;
            result = result.and(sent.inspect_err(count(Metric::DEAD_LETTER_ERRORS)));
        }
    }
    // The record was sent without the payload, and no dead-letter queue has it. The destination's size limit may have
    // been raised since.
    if has_failed
        && !event.is_payload_sent
        && result.is_ok()
        && let Some(arn) = destination
    {
        result = send_record(cx, key, arn, event)
            .await
            .inspect_err(count(Metric::DESTINATION_FAILURES));
    }
    result.inspect_err(|error| cx.pool.record_result(RESULT_KEY, Some(error.clone())))?;
    let is_lost = if has_failed {
        !event.is_payload_sent
    } else {
        destination.is_some() && !event.is_record_sent
    };
    if is_lost {
        let reason = match event.condition.as_str() {
            _ if destination.is_some() => DropReason::Rejected,
            RECURSIVE_LOOP => DropReason::Rejected,
            AGE_EXCEEDED => DropReason::Expired,
            ZERO_CONCURRENCY => DropReason::ZeroConcurrency,
            _ => DropReason::RetriesExhausted,
        };
        warn!(function = %key, request_id = event.id, reason = reason.as_str(), "dropped an asynchronous event");
        trace::record(
            &cx.host,
            key,
            event.span_context(),
            StepKind::Dropped,
            "No failure destination or dead-letter queue received the event.",
        );
        return Ok(cx.drop_records(key, reason, 1));
    }
    Ok(Settled::confirmed())
}

/// Waits for the memory in which an event is formatted.
async fn reserve_output_memory(
    cx: &WorkerContext,
    key: &ResourceKey,
    event: &StoredEvent,
) -> Permit {
    let bytes = event.payload.len() + event.response.as_ref().map_or(0, |body| body.len());
    let owner = RouteKind::AsyncInvocation.for_account(key.account);
    let output = &cx.host.memory.output;
    output
        .acquire(owner, bytes * FORMATTING_MEMORY_FACTOR)
        .await
}

async fn send_record(
    cx: &WorkerContext,
    key: &ResourceKey,
    arn: &str,
    event: &mut StoredEvent,
) -> Result<(), String> {
    let bytes_max = destination::record_bytes_max(&cx.host, key, arn);
    let mut permit = reserve_output_memory(cx, key, event).await;
    let encode = || event.invocation_record(key, bytes_max, cx.broker.now_ms());
    let (expressions, bytes) = (&cx.host.expressions, event.encoded_len());
    let (record, has_request) = expressions.run_encoding(key.account, bytes, encode).await;
    permit.resize(record.capacity());
    if event.is_record_sent && !has_request {
        return Err(format!(
            "{arn}: a failed event does not fit in {bytes_max} bytes; raise MaximumMessageSize, use another destination or add a dead-letter queue"
        ));
    }
    let record = match destination::service_of(arn) {
        "s3" => {
            bucket_destination::object(&format!("async/{}", key.name), record, cx.broker.now_ms())
        }
        "events" => Record {
            event: Some(bus_event(key, arn, event)),
            ..Record::new(record)
        },
        _ => Record::new(record),
    };
    destination::send(
        &cx.host,
        key,
        arn,
        Record {
            trace: event.trace.clone(),
            span: event.span_context(),
            credit: event.credit(key),
            ..record
        },
    )
    .await?;
    event.is_record_sent = true;
    event.is_payload_sent |= has_request;
    Ok(())
}

fn bus_event(key: &ResourceKey, bus_arn: &str, event: &StoredEvent) -> BusEvent {
    BusEvent::New {
        source: "lambda".into(),
        detail_type: if event.condition == SUCCESS {
            "Lambda Function Invocation Result - Success".into()
        } else {
            "Lambda Function Invocation Result - Failure".into()
        },
        resources: vec![
            bus_arn.to_owned(),
            key.qualified_arn(Some(event.qualifier.as_deref().unwrap_or(LATEST))),
        ],
    }
}

async fn send_dead_letter(
    cx: &WorkerContext,
    key: &ResourceKey,
    arn: &str,
    event: &mut StoredEvent,
) -> Result<(), String> {
    let mut permit = reserve_output_memory(cx, key, event).await;
    let record = Record {
        span: event.span_context(),
        credit: event.credit(key),
        ..event.dead_letter(destination::record_bytes_max(&cx.host, key, arn))
    };
    permit.resize(record.body.len());
    destination::send(&cx.host, key, arn, record).await?;
    event.is_dead_letter_sent = true;
    event.is_payload_sent = true;
    Ok(())
}
