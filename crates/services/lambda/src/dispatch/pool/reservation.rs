//! Runs a job on a reserved worker.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_wire::lambda::COLD_START_MAX;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::{Assignment, HOSTED_GROUP, Handoff, Job, Outcome, Pool};
use crate::limits::{MISSED_HEARTBEATS_MAX, TIMEOUT_GRACE, WORKER_HEARTBEAT_INTERVAL};

/// A reserved worker. If dropped unused, the worker returns to the front of its idle queue.
#[derive(Debug)]
pub(crate) struct Reservation {
    pub(super) pool: Arc<Pool>,
    /// The reserved worker's ID. `None` for the external endpoint, and once a job is assigned.
    pub(super) worker: Option<String>,
    pub(super) is_external: bool,
}

/// Why a pool has no outcome for a job.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// The worker left, or its pool was closed, before it received the job.
    NotStarted,
    /// The worker's host or connection failed. The job may have run.
    Lost,
    /// The function has a new owner.
    Moved(Handoff),
}

/// The result of running a job. `Ok(None)` is a timeout.
pub(crate) type RunResult = Result<Option<Outcome>, Interruption>;

impl Pool {
    pub(super) async fn wait_for_outcome(
        &self,
        worker: &str,
        id: &str,
        deadline: Instant,
        mut outcome: oneshot::Receiver<RunResult>,
    ) -> RunResult {
        let _guard = AssignmentGuard {
            pool: self,
            worker,
            id,
        };
        while Instant::now() < deadline {
            let check_at = deadline.min(Instant::now() + WORKER_HEARTBEAT_INTERVAL);
            if let Ok(result) = timeout_at(check_at, &mut outcome).await {
                return result.unwrap_or(Err(Interruption::Lost));
            }
            let mut state = self.lock();
            // A worker without a streaming connection has no heartbeats.
            if let Some(worker) = state
                .workers
                .get_mut(worker)
                .filter(|worker| worker.connection != 0)
                && let Some(assignment) = &mut worker.assignment
            {
                assignment.missed_heartbeats += 1;
                if assignment.missed_heartbeats >= MISSED_HEARTBEATS_MAX {
                    return Err(Interruption::Lost);
                }
            }
        }
        Ok(None)
    }
}

impl Reservation {
    /// Runs a job on the reserved worker.
    pub(crate) async fn run(mut self, job: &Job) -> RunResult {
        let pool = Arc::clone(&self.pool);
        let _running = RunningGuard::new(&pool);
        if let Some(external) = pool.external.as_ref().filter(|_| self.is_external) {
            let started = Instant::now();
            let outcome = external
                .run(job.qualifier.as_deref(), job.event.clone())
                .await;
            pool.lock().count(outcome.is_error, started);
            return Ok(Some(outcome));
        }
        let (worker, deadline, outcome) = self.assign(job).ok_or(Interruption::NotStarted)?;
        pool.wait_for_outcome(&worker, &job.id, deadline, outcome)
            .await
    }

    /// Returns the worker, the deadline and the outcome, or `None` if it has disconnected.
    fn assign(&mut self, job: &Job) -> Option<(String, Instant, oneshot::Receiver<RunResult>)> {
        let name = self.worker.take()?;
        let mut state = self.pool.lock();
        let Some(worker) = state.workers.get_mut(&name) else {
            state.busy -= 1;
            return None;
        };
        worker.is_reserved = false;
        let start_max = if worker.group == HOSTED_GROUP {
            COLD_START_MAX
        } else {
            Duration::ZERO
        };
        let (completion, outcome) = oneshot::channel();
        let now = Instant::now();
        let deadline = now + start_max + job.timeout + TIMEOUT_GRACE;
        if let Some((_, waiter)) = worker.waiter.take() {
            worker.assignment = Some(Assignment {
                job: job.clone(),
                until: now + job.timeout,
                started: now,
                deadline,
                missed_heartbeats: 0,
                is_adopted: false,
                completion,
            });
            // A worker that misses the job receives it with its next poll.
            let _ = waiter.send(job.clone());
            drop(state);
            return Some((name, deadline, outcome));
        }
        state.busy -= 1;
        state.remove_if_disconnected(&name);
        self.pool.wake(&state);
        None
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        let current = &mut *state;
        if let Some(name) = self.worker.take() {
            current.busy -= 1;
            if let Some(worker) = current.workers.get_mut(&name) {
                worker.is_reserved = false;
                if worker.waiter.is_some() {
                    worker.is_idle = true;
                    current.groups.push_idle(&worker.group, &name, true);
                } else {
                    current.remove_if_disconnected(&name);
                }
            }
        } else if self.is_external {
            current.busy -= 1;
        } else {
            return;
        }
        self.pool.wake(&state);
    }
}

/// Counts a job as in flight.
struct RunningGuard<'a>(&'a Pool);

impl<'a> RunningGuard<'a> {
    fn new(pool: &'a Pool) -> Self {
        let running = pool.running.fetch_add(1, Ordering::Relaxed) + 1;
        pool.running_peak.fetch_max(running, Ordering::Relaxed);
        Self(pool)
    }
}

impl Drop for RunningGuard<'_> {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Releases the worker and counts an error if the job times out or is cancelled.
struct AssignmentGuard<'a> {
    pool: &'a Pool,
    worker: &'a str,
    id: &'a str,
}

impl Drop for AssignmentGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        let worker = state.workers.get_mut(self.worker);
        let assignment = worker.and_then(|worker| {
            worker
                .assignment
                .take_if(|assignment| assignment.job.id == self.id)
        });
        if assignment.is_some() {
            state.busy -= 1;
            state.errors += 1;
            state.invocations += 1;
            state.remove_if_disconnected(self.worker);
            self.pool.wake(&state);
        }
    }
}
