//! Finds the asynchronous event that crashes a function's host, without using up the attempts of other events.
//!
//! An event counts the times that its worker was lost. With each loss it runs beside fewer events of its function, and
//! finally alone. Only repeated losses while it runs alone are a failed attempt, so a restart of a host or node is not.

use std::time::Duration;

use levada_host::Host;
use levada_worker::RetryPolicy;
use tokio::sync::{MutexGuard, Semaphore, SemaphorePermit};

use crate::destination::SENDER;
use crate::dispatch::outcome::Outcome;
use crate::dispatch::pool::Pool;
use crate::model::name::ResourceKey;

/// After its worker was lost this many times, an event is suspected of crashing it. At most
/// [`CONCURRENT_SUSPECTS_MAX`] suspects run concurrently.
const SUSPECT_AFTER_WORKER_LOSSES: u32 = 2;
const CONCURRENT_SUSPECTS_MAX: u32 = 16;
/// After its worker was lost this many times, an event runs alone.
const ISOLATE_AFTER_WORKER_LOSSES: u32 = 3;
/// After an event's worker was lost this many times, each loss counts as a failed attempt.
const FAIL_AFTER_WORKER_LOSSES: u32 = 5;
/// The semaphore's total permits. The number exceeds the worker count of any function.
const PERMITS: u32 = 1 << 20;
/// The backoff after an event's worker was lost. Its jitter separates the events of functions that share a host.
pub(super) const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_millis(500), Duration::from_secs(8));
const STATUS_TARGET: &str = "host";

/// Limits which events of one function run together.
pub(super) struct Isolation(Semaphore);

/// Permission to run an event.
pub(super) type IsolationPermit<'a> = (Option<SemaphorePermit<'a>>, Option<MutexGuard<'a, ()>>);

impl Isolation {
    pub(super) const fn new() -> Self {
        Self(Semaphore::const_new(PERMITS as usize))
    }

    /// Whether further events would have to wait.
    pub(super) fn is_full(&self) -> bool {
        self.0.available_permits() == 0
    }

    /// Acquires a permit without waiting, for an event that is not suspected of crashing its host.
    pub(super) fn try_enter(&self, losses: u32) -> Option<IsolationPermit<'_>> {
        let permit = (losses < SUSPECT_AFTER_WORKER_LOSSES).then(|| self.0.try_acquire())?;
        Some((Some(permit.ok()?), None))
    }

    /// Waits until an event may run. The caller must hold no worker.
    pub(super) async fn enter<'a>(&'a self, pool: &'a Pool, losses: u32) -> IsolationPermit<'a> {
        let (permits, exclusive) = match losses {
            ..SUSPECT_AFTER_WORKER_LOSSES => (1, None),
            SUSPECT_AFTER_WORKER_LOSSES..ISOLATE_AFTER_WORKER_LOSSES => {
                (PERMITS / CONCURRENT_SUSPECTS_MAX, None)
            }
            _ => (PERMITS, Some(pool.isolated_event.lock().await)),
        };
        (self.0.acquire_many(permits).await.ok(), exclusive)
    }
}

/// The failed attempt that the loss of an event's worker counts as, if any. The error is shown until its status
/// expires, because the successes of other events must not clear it.
pub(super) fn failure(host: &Host, key: &ResourceKey, id: &str, losses: u32) -> Option<Outcome> {
    if losses < FAIL_AFTER_WORKER_LOSSES {
        return None;
    }
    let message = format!(
        "RequestId: {id} Error: The function's host stopped {losses} times while it ran this event. The event probably crashes the host."
    );
    let arn = key.arn();
    let route = SENDER.route(key.account, &arn, STATUS_TARGET);
    host.deliveries.set(&route, Some(&message));
    Some(Outcome::error("Runtime.ExitError", message))
}

/// The error, if an event has recently crashed the function's host.
pub(crate) fn recent_error(host: &Host, key: &ResourceKey) -> Option<String> {
    Some(host.deliveries.failure(&key.arn(), STATUS_TARGET)?.message)
}
