//! Invokes a function for its asynchronous events, retries them, and passes finished ones to `destinations`.
//!
//! Settings are read from the catalog at each step, so an update applies to events that are already stored.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use levada_broker::{DropReason, RouteError};
use levada_host::delivery::{DeliveryError, Permit, RouteKind};
use levada_host::trace::StepKind;
use levada_worker::{
    Disposition, Failures, Message, QueueHandler, QueueSettings, QueueSource, RetryPolicy, Settled,
    drain_queue,
};
use prost::Message as _;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::dispatch::dispatcher::await_across_owners;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::{Interruption, Job, Reservation};
use crate::model::function::Function;
use crate::model::name::ResourceKey;
use crate::model::version::{Version, version_of};
use crate::recursion;
use crate::trace::{self, InvocationTrace, WORKER_LOST};
use crate::workers::context::WorkerContext;
use crate::workers::destinations;
use crate::workers::event_queue::{EventQueue, StoredEvent};
use crate::workers::invocation_record::{
    AGE_EXCEEDED, RECURSIVE_LOOP, RETRIES_EXHAUSTED, SUCCESS, ZERO_CONCURRENCY,
};
use crate::workers::isolation::{self, Isolation};

/// The default of `MaximumEventAgeInSeconds`.
const EVENT_AGE_SECS_DEFAULT: u32 = 6 * 60 * 60;
/// The default of `MaximumRetryAttempts`.
const RETRIES_DEFAULT: u32 = 2;
/// The retry delays of a failed event: one minute, then two minutes, as on AWS.
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(60), Duration::from_secs(120)).without_jitter();
/// The retry delay of an event for which no worker was available.
const NO_WORKER_DELAY: Duration = Duration::from_secs(1);
/// Maximum events in flight that were received before a worker was reserved for them.
const UNASSIGNED_EVENTS_MAX: usize = 16;
/// How long a received event waits for a worker of its version.
const WORKER_WAIT_MAX: Duration = Duration::from_secs(30);
/// How often the queue is swept for expired events while no worker is free.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of events at the head of the queue that one sweep checks for expiry.
const SWEEP_EVENTS_MAX: usize = 10;

/// Processes a function's events while this node owns it.
pub(crate) async fn run(
    cx: WorkerContext,
    key: ResourceKey,
    functions: watch::Receiver<Option<Arc<Function>>>,
) {
    let host = Arc::clone(&cx.host);
    let invoker = Invoker {
        cx,
        key,
        isolation: Isolation::new(),
        is_sweep_due: AtomicBool::new(false),
        expired: Notify::new(),
    };
    drain_queue(&host, functions, invoker).await;
}

struct Invoker {
    cx: WorkerContext,
    key: ResourceKey,
    isolation: Isolation,
    is_sweep_due: AtomicBool,
    /// Signalled when a sweep finds an expired event, so that the next sweep follows immediately.
    expired: Notify,
}

/// The purpose for which an event is received.
#[derive(Default)]
enum Slot {
    /// The event will be run by this reserved worker.
    Reserved(Reservation),
    /// The event will be run by a worker that is reserved once its version is known.
    #[default]
    Unassigned,
    /// The event is received only to check whether it has expired.
    Sweep,
}

impl QueueHandler for Invoker {
    type Config = Arc<Function>;
    type Slot = Slot;

    fn source(&self, _: &Self::Config) -> Result<QueueSource, DeliveryError> {
        EventQueue::Pending.source(&self.cx.broker, &self.key)
    }

    fn settings(&self, function: &Self::Config) -> QueueSettings {
        let max = if self.reserves_before_receive(function) && !self.isolation.is_full() {
            usize::MAX
        } else {
            UNASSIGNED_EVENTS_MAX
        };
        QueueSettings::new(
            RouteKind::AsyncInvocation.for_account(self.key.account),
            max..=max,
        )
    }

    /// Waits for a free worker or for a sweep. A throttled function needs no worker: its events fail.
    async fn ready(&self, function: &Self::Config) {
        let WorkerContext { broker, pool, .. } = &self.cx;
        if let Err(error) = EventQueue::Pending.upgrade(broker, &self.key).await {
            debug!(%error, function = %self.key, "failed to raise the retention of events");
        }
        let is_sweep_due = !function.is_throttled()
            && tokio::select! {
                biased;
                () = pool.wait_for_idle_worker() => false,
                () = self.expired.notified() => true,
                () = sleep(SWEEP_INTERVAL) => true,
            };
        self.is_sweep_due.store(is_sweep_due, Ordering::Relaxed);
    }

    fn try_reserve(&self, function: &Self::Config, max: usize) -> Vec<Slot> {
        if self.is_sweep_due.load(Ordering::Relaxed) {
            let count = max.min(SWEEP_EVENTS_MAX);
            (0..count).map(|_| Slot::Sweep).collect()
        } else if self.reserves_before_receive(function) {
            let workers = self.cx.pool.try_reserve_many(&[], max);
            workers.into_iter().map(Slot::Reserved).collect()
        } else {
            vec![Slot::Unassigned]
        }
    }

    async fn handle(
        &self,
        _: &Self::Config,
        slot: Slot,
        mut messages: Vec<Message>,
        permit: &Permit,
    ) -> Vec<Option<Disposition>> {
        let Self { cx, key, .. } = self;
        let result = match StoredEvent::decode(messages.remove(0).body) {
            Ok(event) => self.process(slot, event, permit).await,
            Err(_) => settled(cx.drop_records(key, DropReason::Rejected, 1)),
        };
        vec![result.unwrap_or_else(|error| {
            warn!(%error, function = %key, "failed to store an event's result; the event will be retried");
            Some(Disposition::RetryAfter(levada_worker::LEASE))
        })]
    }
}

/// The result of processing an event: the disposition of its queue message, or `None` to release the message.
type ProcessResult = Result<Option<Disposition>, RouteError>;

const fn settled(settled: Settled) -> ProcessResult {
    Ok(Some(Disposition::Settled(settled)))
}

/// Resolves the version of an event that never ran, which determines its dead-letter queue.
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
        .unwrap_or(RETRIES_DEFAULT);
    let age_secs = settings
        .and_then(|settings| settings.age_max_secs)
        .unwrap_or(EVENT_AGE_SECS_DEFAULT);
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

impl Invoker {
    fn reserves_before_receive(&self, function: &Function) -> bool {
        self.cx.pool.is_shared() && !function.is_throttled()
    }

    /// Waits for `wait`, unless the event must return to the queue first.
    async fn wait_unless_released<T>(
        &self,
        permit: &Permit,
        wait: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            () = self.cx.wait_for_ownership_end() => None,
            output = wait => Some(output),
            () = permit.contended() => None,
        }
    }

    /// Makes one attempt to invoke the function with an event.
    async fn process(
        &self,
        mut slot: Slot,
        mut event: StoredEvent,
        permit: &Permit,
    ) -> ProcessResult {
        let Self { cx, key, .. } = self;
        let (is_sweep, losses) = (matches!(slot, Slot::Sweep), event.losses);
        let mut isolation_permit = self.isolation.try_enter(losses);
        if isolation_permit.is_none() && !is_sweep {
            slot = Slot::Unassigned;
            isolation_permit = self
                .wait_unless_released(permit, self.isolation.enter(&cx.pool, losses))
                .await;
            if isolation_permit.is_none() {
                return Ok(None);
            }
        }
        // The queue of a deleted function is deleted too.
        let Some(function) = Function::find(&cx.broker, key) else {
            return Ok(None);
        };
        if let Err(condition) = next_attempt(key, &function, &event, cx.broker.now_ms()) {
            drop((slot, isolation_permit));
            if is_sweep {
                self.expired.notify_one();
            }
            resolve_version(&function, &mut event);
            return settled(destinations::finish(cx, key, event, condition).await?);
        }
        let groups = function.worker_groups(event.qualifier.as_deref());
        let worker = match slot {
            Slot::Reserved(worker) => worker,
            Slot::Sweep => return Ok(Some(Disposition::RetryAfter(Duration::ZERO))),
            Slot::Unassigned => {
                let reserve = timeout(WORKER_WAIT_MAX, cx.pool.reserve(&groups));
                match self.wait_unless_released(permit, reserve).await {
                    Some(Ok(worker)) => worker,
                    Some(Err(_)) => return Ok(Some(Disposition::RetryAfter(NO_WORKER_DELAY))),
                    None => return Ok(None),
                }
            }
        };
        let version = version_of(&groups).to_owned();
        let published = Version::find(&cx.broker, key, &version);
        let function = published.map_or(function, |version| version.function);
        let outcome = self.invoke(&function, worker, groups, &mut event).await;
        drop(isolation_permit);
        let Some(outcome) = outcome else {
            if event.losses == losses {
                return Ok(Some(Disposition::RetryAfter(NO_WORKER_DELAY)));
            }
            let delay = isolation::RETRY.delay(event.losses);
            return settled(
                EventQueue::Pending
                    .requeue(&cx.host, key, &event, delay)
                    .await?,
            );
        };
        event.record_attempt(version, &outcome);
        let error = outcome.is_error.then(|| outcome.error_summary());
        cx.record_invocation(key, error.as_deref());
        drop(outcome);
        match error {
            None => settled(destinations::finish(cx, key, event, SUCCESS).await?),
            Some(_) => self.retry(event).await,
        }
    }

    /// Runs the function. Returns `None` if the worker was lost, and that does not count as an attempt.
    async fn invoke(
        &self,
        function: &Function,
        worker: Reservation,
        groups: Vec<String>,
        event: &mut StoredEvent,
    ) -> Option<Outcome> {
        let Self { cx, key, .. } = self;
        let secs = function.timeout_secs();
        let trace =
            InvocationTrace::start(&cx.host, key, function, &event.id, &[event.span_context()]);
        let job = Job {
            id: event.id.clone(),
            event: event.payload.clone(),
            timeout: Duration::from_secs(secs),
            client_context: event.client_context.clone(),
            trace: trace.header(&event.trace, key, cx.broker.now_ms()),
            groups,
            qualifier: event.qualifier.clone(),
        };
        let result = worker.run(&job).await;
        // A job that is lost while its owner changes or stops is no evidence that its event crashes the host.
        let is_suspect = result == Err(Interruption::Lost) && !cx.broker.shutdown().has_started();
        let Ok(outcome) = await_across_owners(&cx.broker, key, result).await else {
            trace.fail(&cx.host, WORKER_LOST);
            event.losses += u32::from(is_suspect);
            return is_suspect
                .then(|| isolation::failure(&cx.host, key, &event.id, event.losses))?;
        };
        event.losses = 0;
        let outcome = outcome.unwrap_or_else(|| Outcome::timed_out(&event.id, secs));
        trace.finish_with(&cx.host, &outcome);
        Some(outcome)
    }

    /// Stores a failed event for its next attempt, or finishes it.
    async fn retry(&self, event: StoredEvent) -> ProcessResult {
        let Self { cx, key, .. } = self;
        let Some(function) = Function::find(&cx.broker, key) else {
            return Ok(None);
        };
        let delay = match next_attempt(key, &function, &event, cx.broker.now_ms()) {
            // Add a margin, so that an event that is delayed until its maximum age has expired when it is received.
            Ok(delay) => RETRY.delay(event.attempts).min(delay + NO_WORKER_DELAY),
            Err(condition) => {
                return settled(destinations::finish(cx, key, event, condition).await?);
            }
        };
        let requeued = EventQueue::Pending.requeue(&cx.host, key, &event, delay);
        let requeued = requeued.await?;
        let (attempt, secs) = (event.attempts + 1, delay.as_secs());
        let detail = format!("Attempt {attempt} follows in {secs} s.");
        trace::record(
            &cx.host,
            key,
            event.span_context(),
            StepKind::Returned,
            &detail,
        );
        settled(requeued)
    }
}
