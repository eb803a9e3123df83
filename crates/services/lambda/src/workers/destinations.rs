//! Delivers finished asynchronous events to a function's destinations and dead-letter queue.
//!
//! An event is deleted only after every configured target has accepted it. Until then it is stored in the function's
//! undelivered queue and retried against the current configuration, without invoking the function again.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{DropReason, RouteError};
use levada_host::delivery::{BusEvent, Record};
use levada_wire::lambda::LATEST;
use levada_worker::{Settled, Worker, with_lease};
use tokio::sync::watch;
use tracing::{debug, warn};

use crate::metrics::Metric;
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::model::version::Version;
use crate::workers::context::WorkerContext;
use crate::workers::event_queue::{EventQueue, ReceivedEvent, StoredEvent};
use crate::workers::invocation_record::{AGE_EXCEEDED, RECURSIVE_LOOP, SUCCESS, ZERO_CONCURRENCY};
use crate::{bucket_destination, destination, recursion};

/// The key of the last delivery error among a pool's results. The other keys are mapping ids.
pub(crate) const RESULT_KEY: &str = "destinations";
/// An event's retry delay grows by this much with each attempt, up to the maximum.
const RETRY_STEP: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The pause after a failed retry. It limits the load that a broken destination causes.
const FAILURE_PAUSE: Duration = Duration::from_millis(50);
/// The longest wait for an event.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Removes a finished event from the pending queue, after delivering it or storing it for a retry.
pub(crate) async fn finish(
    cx: &WorkerContext,
    key: &ResourceKey,
    mut received: ReceivedEvent,
    condition: &str,
) -> Result<(), RouteError> {
    if condition == ZERO_CONCURRENCY {
        Metric::THROTTLES.record(&cx.host, key, 1);
    }
    if condition == RECURSIVE_LOOP {
        Metric::RECURSIVE_DROPPED.record(&cx.host, key, 1);
        cx.record_invocation(key, Some(recursion::LOOP_ERROR));
    }
    let (event, now_ms) = (&mut received.event, cx.broker.now_ms());
    let trace = match event.attempts {
        0 => recursion::skip(&event.trace, key, now_ms),
        _ => Some(recursion::enter(&event.trace, key, now_ms)),
    };
    let Some(trace) = trace else {
        return received
            .delete(&cx.broker, cx.drop_records(key, DropReason::Rejected, 1))
            .await;
    };
    event.trace = trace;
    condition.clone_into(&mut received.event.condition);
    let settled = match deliver(cx, key, &mut received.event).await {
        Ok(settled) => settled,
        Err(error) => {
            warn!(function = %key, error, "failed to deliver an event to its destination; it will be retried");
            store(cx, key, &received.event).await?
        }
    };
    received.delete(&cx.broker, settled).await
}

async fn store(
    cx: &WorkerContext,
    key: &ResourceKey,
    event: &StoredEvent,
) -> Result<Settled, RouteError> {
    EventQueue::Undelivered
        .send(&cx.broker, key, event, Some(RETRY_STEP))
        .await
}

/// Retries undelivered events while this node owns the function.
pub(crate) async fn run(
    cx: WorkerContext,
    key: ResourceKey,
    functions: watch::Receiver<Option<Arc<Function>>>,
) {
    let broker = cx.broker.clone();
    let mut retrier = Retrier {
        cx,
        key,
        was_empty: false,
    };
    let _ = levada_worker::run(broker.shutdown(), &functions, &mut retrier).await;
}

struct Retrier {
    cx: WorkerContext,
    key: ResourceKey,
    was_empty: bool,
}

impl Worker<Arc<Function>> for Retrier {
    type Batch = ();
    type Error = RouteError;

    async fn read(&mut self, _: &Arc<Function>) -> Result<(), RouteError> {
        let (broker, was_empty) = (&self.cx.broker, std::mem::take(&mut self.was_empty));
        let queue = EventQueue::Undelivered.open(broker, &self.key).await?;
        broker.await_claimable(&queue, was_empty, WAIT_MAX).await
    }

    async fn deliver(&mut self, _: &Arc<Function>, (): ()) -> Result<(), RouteError> {
        let (cx, key, broker) = (&self.cx, &self.key, &self.cx.broker);
        let received = EventQueue::Undelivered.receive(broker, key);
        let Some(mut received) = received.await? else {
            self.was_empty = true;
            return Ok(());
        };
        let progress = |event: &StoredEvent| (event.is_record_sent, event.is_dead_letter_sent);
        let before = progress(&received.event);
        let delivery = deliver(cx, key, &mut received.event);
        let Some(result) = with_lease(broker, &received.queue, &[received.receipt], delivery).await
        else {
            return Ok(());
        };
        let settled = match result {
            Ok(settled) => settled,
            Err(_) if progress(&received.event) == before => {
                let delay = (RETRY_STEP * received.receive_count).min(RETRY_DELAY_MAX);
                received.hide_for(broker, delay).await?;
                tokio::time::sleep(FAILURE_PAUSE).await;
                return Ok(());
            }
            Err(_) => store(cx, key, &received.event).await?,
        };
        received.delete(broker, settled).await
    }

    async fn report(&mut self, _: &Arc<Function>, error: RouteError) -> Result<(), RouteError> {
        debug!(%error, function = %self.key, "failed to retry an undelivered event");
        Ok(())
    }
}

/// Sends an event to each target that has not accepted it yet. One failing target does not hold up the other.
async fn deliver(
    cx: &WorkerContext,
    key: &ResourceKey,
    event: &mut StoredEvent,
) -> Result<Settled, String> {
    // Deleting the function counted its events.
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
    // The record was sent without the payload, and no dead-letter queue has it. The destination may have grown since.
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
            _ => DropReason::RetriesExhausted,
        };
        warn!(function = %key, request_id = event.id, reason = reason.as_str(), "dropped an asynchronous event");
        return Ok(cx.drop_records(key, reason, 1));
    }
    Ok(Settled::confirmed())
}

async fn send_record(
    cx: &WorkerContext,
    key: &ResourceKey,
    arn: &str,
    event: &mut StoredEvent,
) -> Result<(), String> {
    let bytes_max = destination::record_bytes_max(&cx.host, key, arn);
    let (record, has_request) = event.invocation_record(key, bytes_max, cx.broker.now_ms());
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
        source: "lambda",
        detail_type: if event.condition == SUCCESS {
            "Lambda Function Invocation Result - Success"
        } else {
            "Lambda Function Invocation Result - Failure"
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
    let record = event.dead_letter(destination::record_bytes_max(&cx.host, key, arn));
    destination::send(&cx.host, key, arn, record).await?;
    event.is_dead_letter_sent = true;
    event.is_payload_sent = true;
    Ok(())
}
