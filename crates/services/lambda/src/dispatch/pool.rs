//! A function's worker pool, held in the memory of its owner node.
//!
//! A worker polls for a job, and reports the outcome with its next poll. If it polls without the outcome, it missed the
//! job and receives it again.

mod groups;
mod handoff;
mod processes;
mod reservation;
mod status;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, timeout};

use self::groups::Groups;
use self::handoff::EarlyOutcomes;
use crate::dispatch::external::ExternalEndpoint;
use crate::dispatch::outcome::Outcome;
use crate::limits::{
    EMPTY_GROUP_TTL, EXTERNAL_CONCURRENCY_MAX, HOST_TAKEOVER_DELAY, LOG_BYTES_MAX, POLL_TIMEOUT,
    RECONNECT_GRACE, RESERVED_WAIT_MAX, WORKERS_MAX,
};
use crate::model::name::ResourceKey;

pub(crate) use self::groups::HOSTED_GROUP;
pub(crate) use self::handoff::Handoff;
pub(crate) use self::reservation::{Interruption, Reservation, RunResult};

/// The `LastProcessingResult` of a mapping whose last batch succeeded.
pub(crate) const OK: &str = "OK";
/// The prefix of a mapping's result when it is stalled by something other than its function.
pub(crate) const PROBLEM_PREFIX: &str = "PROBLEM: ";

/// One invocation of a function.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Job {
    /// The function's `aws_request_id`.
    pub(crate) id: String,
    pub(crate) event: Bytes,
    pub(crate) timeout: Duration,
    /// The caller's `ClientContext`, as base64-encoded JSON.
    pub(crate) client_context: Option<String>,
    /// The function's `_X_AMZN_TRACE_ID`.
    pub(crate) trace: String,
    /// The requested version or alias.
    pub(crate) qualifier: Option<String>,
    /// The preferred worker groups: the version, then the alias that resolved to it.
    pub(crate) groups: Vec<String>,
}

impl Job {
    /// The function's `invoked_function_arn`.
    pub(crate) fn arn(&self, key: &ResourceKey) -> String {
        key.qualified_arn(self.qualifier.as_deref())
    }
}

/// The outcome of the job with this id, as a worker reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Completion {
    pub(crate) id: String,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Waits for a job.
    #[default]
    Work,
    /// Leaves the pool. A job that the worker has not completed never reached its process.
    Leave,
    /// Continues the current job on a new connection.
    Resume,
    /// Reports a closed connection. The worker has [`RECONNECT_GRACE`] to resume.
    Disconnect,
    /// Sent by the node that holds the worker's connection while a job runs.
    Heartbeat,
}

/// A worker's request to its pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Poll {
    pub(crate) worker: String,
    /// The version or alias that the worker is dedicated to. Empty for the shared group, or [`HOSTED_GROUP`].
    pub(crate) group: String,
    /// The id of a streaming connection, or 0 for a single request.
    pub(crate) connection: u64,
    pub(crate) completion: Option<Completion>,
    pub(crate) intent: Intent,
}

/// The pool is full, or was closed before it received the outcome. The worker repeats its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PollRejected;

/// A pool's workers, and its totals since this node became the owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stats {
    pub(crate) idle: usize,
    pub(crate) busy: usize,
    /// The number of running processes.
    pub(crate) processes: Option<u64>,
    pub(crate) invocations: u64,
    pub(crate) errors: u64,
    pub(crate) duration_ms: u64,
}

/// A snapshot of a pool.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    pub(crate) stats: Stats,
    /// Recent log tails, in base64.
    pub(crate) log: Vec<Bytes>,
    /// The last batch result, by mapping id.
    pub(crate) results: BTreeMap<String, String>,
    /// The ids of running mappings. A disabled one is listed until its batches in flight have finished.
    pub(crate) mappings: Vec<String>,
}

#[derive(Debug)]
struct Assignment {
    job: Job,
    until: Instant,
    started: Instant,
    /// When the pool stops waiting for the outcome.
    deadline: Instant,
    /// Heartbeat intervals since the worker's last heartbeat.
    missed_heartbeats: u32,
    /// A previous owner started the job, so this pool does not have its event.
    is_adopted: bool,
    completion: oneshot::Sender<RunResult>,
}

/// One process that runs the function.
#[derive(Debug, Default)]
struct Worker {
    group: String,
    /// The ID of the connection on which the worker last polled.
    connection: u64,
    /// The ID and the response channel of the worker's pending poll.
    waiter: Option<(u64, oneshot::Sender<Job>)>,
    /// Whether the worker is in its group's idle queue.
    is_idle: bool,
    /// Whether a [`Reservation`] holds the worker.
    is_reserved: bool,
    assignment: Option<Assignment>,
}

#[derive(Debug, Default)]
struct State {
    workers: HashMap<String, Worker>,
    groups: Groups,
    /// Workers that are reserved or running a job.
    busy: usize,
    /// The function's reserved concurrency.
    busy_max: Option<usize>,
    invocations: u64,
    errors: u64,
    duration_ms: u64,
    log: VecDeque<Bytes>,
    log_bytes: usize,
    /// The error of each mapping's last batch, or `None` if it succeeded.
    results: BTreeMap<String, Option<String>>,
    /// The number of running tasks, by mapping id.
    mappings: BTreeMap<String, usize>,
    is_closed: bool,
    early_outcomes: EarlyOutcomes,
    hosted: processes::HostedProcesses,
}

#[derive(Debug, Default)]
pub(crate) struct Pool {
    /// The HTTP endpoint that runs jobs while the pool has no workers.
    external: Option<ExternalEndpoint>,
    state: Mutex<State>,
    free: Notify,
    closing: Notify,
    poll_count: AtomicU64,
    /// Jobs in flight. Unlike `busy`, it excludes unused reservations.
    running: AtomicU64,
    running_peak: AtomicU64,
    /// The lock that an event holds while it runs alone, because it may crash its function host. All pools of a node
    /// share the lock, because their functions share hosts.
    pub(crate) isolated_event: Arc<tokio::sync::Mutex<()>>,
}

/// Unregisters a poll when it ends or is cancelled.
struct PollGuard<'a> {
    pool: &'a Pool,
    worker: &'a str,
    poll_id: u64,
}

impl Drop for PollGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        let Some(worker) = state.workers.get_mut(self.worker) else {
            return;
        };
        if worker
            .waiter
            .as_ref()
            .is_some_and(|(poll_id, _)| *poll_id == self.poll_id)
        {
            worker.waiter = None;
            state.remove_if_disconnected(self.worker);
        }
    }
}

impl State {
    /// Removes a worker that is neither polling, reserved nor running a job.
    fn remove_if_disconnected(&mut self, name: &str) {
        let is_disconnected = |worker: &Worker| {
            worker.waiter.is_none() && !worker.is_reserved && worker.assignment.is_none()
        };
        if self.workers.get(name).is_some_and(is_disconnected)
            && let Some(worker) = self.workers.remove(name)
        {
            self.groups.leave(&worker.group, name);
        }
    }

    fn count(&mut self, is_error: bool, started: Instant) {
        self.invocations += 1;
        self.errors += u64::from(is_error);
        self.duration_ms += u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    }

    /// Ends a worker's job without an outcome.
    fn interrupt(&mut self, name: &str, reason: Interruption) {
        let worker = self.workers.get_mut(name);
        if let Some(assignment) = worker.and_then(|worker| worker.assignment.take()) {
            self.busy -= 1;
            if reason == Interruption::Lost {
                self.count(true, assignment.started);
            }
            // The invocation may have been cancelled.
            let _ = assignment.completion.send(Err(reason));
        }
    }

    /// Removes a worker, unless it has reconnected.
    fn disconnect(&mut self, name: &str, connection: u64) {
        if let Some(worker) = self.workers.get_mut(name)
            && worker.connection == connection
        {
            worker.waiter = None;
            self.interrupt(name, Interruption::Lost);
            self.remove_if_disconnected(name);
        }
    }

    fn has_capacity(&self) -> bool {
        self.busy_max.is_none_or(|max| self.busy < max)
    }

    fn append_log(&mut self, log: &str) {
        if log.is_empty() {
            return;
        }
        let log = Bytes::copy_from_slice(log.as_bytes());
        self.log_bytes += log.len();
        self.log.push_back(log);
        while self.log_bytes > LOG_BYTES_MAX
            && let Some(oldest) = self.log.pop_front()
        {
            self.log_bytes -= oldest.len();
        }
    }
}

impl Pool {
    pub(crate) fn new(external: Option<ExternalEndpoint>) -> Self {
        Self {
            external,
            ..Self::default()
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes tasks that wait for a worker. If there are several worker groups, all tasks are woken, because the first
    /// one may be waiting for a different group.
    fn wake(&self, state: &State) {
        if state.groups.is_shared() {
            self.free.notify_one();
        } else {
            self.free.notify_waiters();
        }
    }

    /// Sets the concurrency limit.
    pub(crate) fn limit(&self, busy_max: Option<usize>) {
        let mut state = self.lock();
        state.busy_max = busy_max;
        self.wake(&state);
    }

    fn complete(state: &mut State, name: &str, completion: Completion) {
        state.append_log(&completion.outcome.log);
        let worker = state.workers.get_mut(name);
        let Some(assignment) = worker.and_then(|worker| {
            worker
                .assignment
                .take_if(|assignment| assignment.job.id == completion.id)
        }) else {
            return state.early_outcomes.add(name, completion);
        };
        state.busy -= 1;
        state.count(completion.outcome.is_error, assignment.started);
        // The invocation may have been cancelled.
        let _ = assignment.completion.send(Ok(Some(completion.outcome)));
    }

    /// Records the worker's completion, then waits up to [`POLL_TIMEOUT`] for its next job.
    pub(crate) async fn poll(&self, poll: Poll) -> Result<Option<Job>, PollRejected> {
        let poll_id = self.poll_count.fetch_add(1, Ordering::Relaxed);
        let name = poll.worker.as_str();
        if poll.intent == Intent::Disconnect {
            sleep(RECONNECT_GRACE).await;
            let mut state = self.lock();
            state.disconnect(name, poll.connection);
            self.wake(&state);
            return Ok(None);
        }
        let mut job = {
            let mut state = self.lock();
            let state = &mut *state;
            if let Some(completion) = poll.completion {
                if state.is_closed {
                    return Err(PollRejected);
                }
                Self::complete(state, name, completion);
                self.wake(state);
            }
            if let Some(worker) = state.workers.get_mut(name) {
                if let Some(assignment) = &mut worker.assignment {
                    assignment.missed_heartbeats = 0;
                }
                if poll.intent != Intent::Heartbeat {
                    worker.connection = poll.connection;
                }
            }
            if matches!(poll.intent, Intent::Resume | Intent::Heartbeat) {
                return Ok(None);
            }
            let assignment = state
                .workers
                .get(name)
                .and_then(|worker| worker.assignment.as_ref());
            if assignment.is_some_and(|assignment| assignment.is_adopted) {
                state.interrupt(name, Interruption::Lost);
            }
            let is_last = poll.intent == Intent::Leave;
            if is_last || state.is_closed {
                if is_last {
                    state.interrupt(name, Interruption::NotStarted);
                }
                state.remove_if_disconnected(name);
                return Ok(None);
            }
            if !state.workers.contains_key(name) {
                if state.workers.len() >= WORKERS_MAX {
                    return Err(PollRejected);
                }
                let worker = Worker {
                    group: poll.group.clone(),
                    connection: poll.connection,
                    ..Worker::default()
                };
                state.workers.insert(name.to_owned(), worker);
                state.groups.join(&poll.group);
            }
            let worker = state.workers.entry(name.to_owned()).or_default();
            if let Some(assignment) = &worker.assignment {
                let timeout = assignment.until.saturating_duration_since(Instant::now());
                return Ok(Some(Job {
                    timeout,
                    ..assignment.job.clone()
                }));
            }
            let (waiter, job) = oneshot::channel();
            worker.waiter = Some((poll_id, waiter));
            if !worker.is_idle && !worker.is_reserved {
                worker.is_idle = true;
                state.groups.push_idle(&worker.group, name, false);
            }
            self.wake(state);
            job
        };
        let _guard = PollGuard {
            pool: self,
            worker: name,
            poll_id,
        };
        if let Ok(job) = timeout(POLL_TIMEOUT, &mut job).await {
            return Ok(job.ok());
        }
        let is_reserved = self
            .lock()
            .workers
            .get(name)
            .is_some_and(|worker| worker.is_reserved);
        if !is_reserved {
            return Ok(None);
        }
        let job = timeout(RESERVED_WAIT_MAX, job).await;
        Ok(job.ok().and_then(Result::ok))
    }

    fn try_reserve(self: &Arc<Self>, groups: &[String]) -> Option<Reservation> {
        let mut state = self.lock();
        let state = &mut *state;
        if !state.has_capacity() {
            return None;
        }
        if self.external.is_some() && state.workers.is_empty() {
            if state.busy >= EXTERNAL_CONCURRENCY_MAX {
                return None;
            }
            state.busy += 1;
            self.wake(state);
            return Some(Reservation {
                pool: Arc::clone(self),
                worker: None,
                is_external: true,
            });
        }
        while let Some(name) = state.groups.pop_idle(groups) {
            let Some(worker) = state.workers.get_mut(&name) else {
                continue;
            };
            worker.is_idle = false;
            let exists = worker
                .waiter
                .as_ref()
                .is_some_and(|(_, waiter)| !waiter.is_closed());
            if !exists {
                continue;
            }
            worker.is_reserved = true;
            state.busy += 1;
            if state.groups.waiting() > 0 {
                self.wake(state);
            }
            return Some(Reservation {
                pool: Arc::clone(self),
                worker: Some(name),
                is_external: false,
            });
        }
        None
    }

    /// Waits for an idle worker in the first of `groups` that exists, or else in the shared group.
    pub(crate) async fn reserve(self: &Arc<Self>, groups: &[String]) -> Reservation {
        loop {
            // Register for notification before checking for a worker, so that no wakeup is missed.
            let mut free = std::pin::pin!(self.free.notified());
            free.as_mut().enable();
            if let Some(reservation) = self.try_reserve(groups) {
                return reservation;
            }
            let has_standby_host = self.lock().groups.has_standby_host();
            if has_standby_host {
                let _ = timeout(HOST_TAKEOVER_DELAY, free).await;
            } else if groups.is_empty() {
                free.await;
            } else {
                // Wait with a timeout, because no notification is sent when an empty worker group expires.
                let _ = timeout(EMPTY_GROUP_TTL, free).await;
            }
        }
    }

    /// Reserves up to `max` workers without waiting.
    pub(crate) fn try_reserve_many(
        self: &Arc<Self>,
        groups: &[String],
        max: usize,
    ) -> Vec<Reservation> {
        std::iter::from_fn(|| self.try_reserve(groups))
            .take(max)
            .collect()
    }

    /// Whether no worker is dedicated to a version or alias.
    pub(crate) fn is_shared(&self) -> bool {
        self.lock().groups.is_shared()
    }

    /// Whether the pool has workers, even busy ones, or an external endpoint.
    pub(crate) fn can_run_jobs(&self) -> bool {
        self.external.is_some() || self.lock().groups.can_run_jobs()
    }

    /// Waits until any group has an idle worker.
    pub(crate) async fn wait_for_idle_worker(&self) {
        loop {
            let mut free = std::pin::pin!(self.free.notified());
            free.as_mut().enable();
            let is_free = {
                let state = self.lock();
                let runs_externally = self.external.is_some()
                    && state.workers.is_empty()
                    && state.busy < EXTERNAL_CONCURRENCY_MAX;
                state.has_capacity() && (runs_externally || state.groups.waiting() > 0)
            };
            if is_free {
                return;
            }
            free.await;
        }
    }
}

#[cfg(test)]
mod tests;
