//! Invokes a function for its asynchronous events, retries them, and passes finished ones to `destinations`.
//!
//! Settings are read from the catalog at each step, so an update applies to events that are already stored.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{DropReason, RouteError};
use levada_host::trace::StepKind;
use levada_worker::{Failures, QueueSource, RetryPolicy, Worker, with_lease};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, warn};

use crate::dispatch::dispatcher::follow;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{Job, Reservation};
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::model::version::{Version, version_of};
use crate::recursion;
use crate::trace::{self, InvocationTrace, WORKER_LOST};
use crate::workers::context::WorkerContext;
use crate::workers::destinations;
use crate::workers::event_queue::{EventQueue, ReceivedEvent, StoredEvent};
use crate::workers::invocation_record::{
    AGE_EXCEEDED, RECURSIVE_LOOP, RETRIES_EXHAUSTED, SUCCESS, ZERO_CONCURRENCY,
};

/// The default of `MaximumEventAgeInSeconds`.
const AGE_SECS_MAX: u32 = 6 * 60 * 60;
/// The default of `MaximumRetryAttempts`.
const RETRIES: u32 = 2;
/// As on AWS, the retries follow after one minute and after two more.
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(60), Duration::from_secs(120)).without_jitter();
/// The delay of an event that found no worker.
const PAUSE: Duration = Duration::from_secs(1);
/// The limit of events in flight while they are received before a worker is reserved.
const UNASSIGNED_MAX: usize = 16;
/// How long a received event waits for a worker of its version.
const WORKER_WAIT_MAX: Duration = Duration::from_secs(30);
/// How often the queue is swept for expired events while no worker is free.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// A sweep ends after skipping this many events, or this many bytes of events, that have not expired.
const SWEEP_SKIPPED_MAX: usize = 32;
const SWEEP_SKIPPED_BYTES_MAX: usize = 4 << 20;

/// Processes a function's events while this node owns it.
pub(crate) async fn run(
    cx: WorkerContext,
    key: ResourceKey,
    functions: watch::Receiver<Option<Arc<Function>>>,
) {
    let broker = cx.broker.clone();
    let mut poller = Poller {
        cx,
        key,
        running: JoinSet::new(),
        source: QueueSource::default(),
    };
    let _ = levada_worker::run(broker.shutdown(), &functions, &mut poller).await;
    while poller.running.join_next().await.is_some() {}
}

struct Poller {
    cx: WorkerContext,
    key: ResourceKey,
    running: JoinSet<()>,
    source: QueueSource,
}

enum Arrival {
    Event,
    NoWorker,
}

impl Worker<Arc<Function>> for Poller {
    type Batch = Arrival;
    type Error = RouteError;

    /// Waits for a free worker and then for an event. A throttled function needs no worker: its events fail.
    async fn read(&mut self, function: &Arc<Function>) -> Result<Arrival, RouteError> {
        let (WorkerContext { broker, pool, .. }, is_throttled) =
            (&self.cx, function.is_throttled());
        while self.running.try_join_next().is_some() {}
        while self.running.len() >= UNASSIGNED_MAX && (is_throttled || !pool.is_shared()) {
            self.running.join_next().await;
        }
        let queue = EventQueue::Pending.open(broker, &self.key).await?;
        if !is_throttled
            && timeout(SWEEP_INTERVAL, pool.wait_for_idle_worker())
                .await
                .is_err()
        {
            return Ok(Arrival::NoWorker);
        }
        self.source.wait(broker, &queue).await?;
        Ok(Arrival::Event)
    }

    async fn deliver(
        &mut self,
        function: &Arc<Function>,
        arrival: Arrival,
    ) -> Result<(), RouteError> {
        let (cx, key) = (self.cx.clone(), self.key.clone());
        if matches!(arrival, Arrival::NoWorker) {
            return sweep(&cx, &key).await;
        }
        let Some((reservation, received)) = claim(&cx, &key, function).await? else {
            self.source.was_empty = true;
            return Ok(());
        };
        let work = cx.broker.shutdown().track_long_work();
        self.running.spawn(async move {
            let (_work, queue, receipts) = (work, Arc::clone(&received.queue), [received.receipt]);
            let attempt = process(&cx, &key, reservation, received);
            if let Some(Err(error)) = with_lease(&cx.broker, &queue, &receipts, attempt).await {
                warn!(%error, function = %key, "failed to store an event's result; the event will be retried");
            }
        });
        Ok(())
    }

    async fn report(&mut self, _: &Arc<Function>, error: RouteError) -> Result<(), RouteError> {
        debug!(%error, function = %self.key, "failed to receive an event");
        Ok(())
    }
}

/// Receives an event, with a worker unless the choice of worker depends on the event's version.
async fn claim(
    cx: &WorkerContext,
    key: &ResourceKey,
    function: &Function,
) -> Result<Option<(Option<Reservation>, ReceivedEvent)>, RouteError> {
    let mut reservation = None;
    if cx.pool.is_shared() && !function.is_throttled() {
        reservation = cx.pool.try_reserve_many(&[], 1).pop();
        if reservation.is_none() {
            return Ok(None);
        }
    }
    let received = EventQueue::Pending.receive(&cx.broker, key);
    Ok(received.await?.map(|received| (reservation, received)))
}

/// Fails the expired events at the head of the queue.
async fn sweep(cx: &WorkerContext, key: &ResourceKey) -> Result<(), RouteError> {
    let (mut skipped, mut bytes) = (Vec::new(), 0);
    while skipped.len() < SWEEP_SKIPPED_MAX
        && bytes < SWEEP_SKIPPED_BYTES_MAX
        && let Some(function) = Function::find(&cx.broker, key)
        && let Some(mut received) = EventQueue::Pending.receive(&cx.broker, key).await?
    {
        if let Err(condition) = next_attempt(key, &function, &received.event, cx.broker.now_ms()) {
            resolve_version(&function, &mut received.event);
            destinations::finish(cx, key, received, condition).await?;
        } else {
            bytes += received.event.payload.len();
            skipped.push((received.receipt, 0));
        }
    }
    if let Some(queue) = EventQueue::Pending.find(&cx.broker, key) {
        cx.broker.change_visibility(&queue, &skipped).await?;
    }
    Ok(())
}

/// Gives an event that never ran the version whose dead-letter queue applies to it.
fn resolve_version(function: &Function, event: &mut StoredEvent) {
    if event.version.is_empty() {
        version_of(&function.worker_groups(event.qualifier.as_deref()))
            .clone_into(&mut event.version);
    }
}

/// The delay before an event's next attempt, or the condition with which it has failed.
fn next_attempt(
    key: &ResourceKey,
    function: &Function,
    event: &StoredEvent,
    now_ms: u64,
) -> Result<Duration, &'static str> {
    if recursion::is_loop(&event.trace, key, function) {
        return Err(RECURSIVE_LOOP);
    }
    let settings = function.event_settings(event.qualifier.as_deref());
    let retries = settings
        .and_then(|settings| settings.retries_max)
        .unwrap_or(RETRIES);
    let age_secs = settings
        .and_then(|settings| settings.age_max_secs)
        .unwrap_or(AGE_SECS_MAX);
    let policy = RETRY
        .with_retries(Some(retries))
        .with_age(Duration::from_secs(age_secs.into()));
    match policy.next(Failures::new(
        event.attempts,
        Duration::from_millis(now_ms.saturating_sub(event.at_ms)),
    )) {
        Err(DropReason::Expired) => Err(AGE_EXCEEDED),
        Err(_) => Err(RETRIES_EXHAUSTED),
        Ok(_) if function.is_throttled() => Err(ZERO_CONCURRENCY),
        Ok(delay) => Ok(delay),
    }
}

/// Makes one attempt.
async fn process(
    cx: &WorkerContext,
    key: &ResourceKey,
    reservation: Option<Reservation>,
    mut received: ReceivedEvent,
) -> Result<(), RouteError> {
    let broker = &cx.broker;
    // The queue of a deleted function is deleted too.
    let Some(function) = Function::find(broker, key) else {
        return Ok(());
    };
    if let Err(condition) = next_attempt(key, &function, &received.event, cx.broker.now_ms()) {
        drop(reservation);
        resolve_version(&function, &mut received.event);
        return destinations::finish(cx, key, received, condition).await;
    }
    let groups = function.worker_groups(received.event.qualifier.as_deref());
    let reservation = match reservation {
        Some(reservation) => Some(reservation),
        None => tokio::select! {
            reserved = timeout(WORKER_WAIT_MAX, cx.pool.reserve(&groups)) => reserved.ok(),
            () = cx.ownership_ending() => None,
        },
    };
    let Some(reservation) = reservation else {
        return received.hide_for(broker, PAUSE).await;
    };
    let version = version_of(&groups).to_owned();
    let published = Version::find(broker, key, &version);
    let function = published.map_or(function, |version| version.function);
    let (event, secs) = (&received.event, function.timeout_secs());
    let trace =
        InvocationTrace::start(&cx.host, key, &function, &event.id, &[event.span_context()]);
    let job = Job {
        id: event.id.clone(),
        event: event.payload.clone(),
        timeout: Duration::from_secs(secs),
        client_context: event.client_context.clone(),
        trace: trace.header(&event.trace, key, broker.now_ms()),
        groups,
        qualifier: event.qualifier.clone(),
    };
    // The loss of a worker does not count as an attempt.
    let Ok(outcome) = follow(broker, key, reservation.run(&job).await).await else {
        trace.fail(&cx.host, WORKER_LOST);
        return received.hide_for(broker, PAUSE).await;
    };
    let event = &mut received.event;
    let outcome = outcome.unwrap_or_else(|| Outcome::timed_out(&event.id, secs));
    trace.finish_with(&cx.host, &outcome);
    event.record_attempt(version, &outcome);
    cx.record_invocation(
        key,
        outcome.is_error.then(|| outcome.error_summary()).as_deref(),
    );
    if !outcome.is_error {
        return destinations::finish(cx, key, received, SUCCESS).await;
    }
    let Some(function) = Function::find(broker, key) else {
        return Ok(());
    };
    let delay = match next_attempt(key, &function, event, broker.now_ms()) {
        // The extra pause ensures that an event delayed until its maximum age has reached it.
        Ok(delay) => RETRY.delay(event.attempts).min(delay + PAUSE),
        Err(condition) => return destinations::finish(cx, key, received, condition).await,
    };
    let requeued = EventQueue::Pending
        .send(broker, key, event, Some(delay))
        .await?;
    trace::record(
        &cx.host,
        key,
        event.span_context(),
        StepKind::Returned,
        &format!(
            "Attempt {} follows in {} s.",
            event.attempts + 1,
            delay.as_secs()
        ),
    );
    received.delete(broker, requeued).await
}
