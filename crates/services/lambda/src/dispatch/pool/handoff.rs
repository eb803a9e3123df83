//! Passes running jobs to a function's next owner.
//!
//! Workers always report to the current owner. A closing pool therefore returns a [`Handoff`] to each task that awaits
//! a job, and the task uses it to continue waiting at the next pool.

use std::collections::HashMap;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit, oneshot};
use tokio::time::Instant;

use super::{Assignment, Completion, Interruption, Job, Outcome, Pool, RunResult, Worker};
use crate::format::millis;
use crate::limits::WORKERS_MAX;

/// How long after its creation a pool retains outcomes whose handoff has not arrived.
const EARLY_OUTCOME_RETENTION: Duration = Duration::from_secs(30);
/// The memory budget, in KiB and across all pools, for outcomes whose handoff has not arrived.
static EARLY_OUTCOME_MEMORY_KIB: Semaphore = Semaphore::const_new(128 * 1024);

/// Identifies a running job to the function's next owner. Nodes of other versions read it: never reuse a field number.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Handoff {
    #[prost(string, tag = "1")]
    job: String,
    #[prost(string, tag = "2")]
    worker: String,
    #[prost(string, tag = "3")]
    group: String,
    #[prost(uint64, tag = "4")]
    connection: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) remaining_ms: u64,
}

/// Outcomes that arrived before their handoff, by worker and job.
#[derive(Debug)]
pub(super) struct EarlyOutcomes {
    until: Instant,
    outcomes: HashMap<(String, String), (Outcome, SemaphorePermit<'static>)>,
}

impl Default for EarlyOutcomes {
    fn default() -> Self {
        Self {
            until: Instant::now() + EARLY_OUTCOME_RETENTION,
            outcomes: HashMap::new(),
        }
    }
}

impl EarlyOutcomes {
    pub(super) fn add(&mut self, worker: &str, Completion { id, outcome }: Completion) {
        let bytes = worker.len() + id.len() + outcome.payload.len() + outcome.log.len();
        if Instant::now() < self.until
            && let Ok(permit) = EARLY_OUTCOME_MEMORY_KIB.try_acquire_many((bytes / 1024 + 1) as u32)
        {
            self.outcomes
                .insert((worker.to_owned(), id), (outcome, permit));
        }
    }
}

impl Pool {
    /// Updates the heartbeat setting and discards expired early outcomes. Called periodically on the function's owner.
    pub(crate) fn maintain(&self) {
        let mut state = self.lock();
        if Instant::now() >= state.early_outcomes.until {
            state.early_outcomes.outcomes = HashMap::new();
        }
    }

    /// Hands off the running jobs, and ends all pending polls so that workers reconnect to the new owner.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        let mut handoffs = Vec::new();
        for (name, worker) in &mut state.workers {
            worker.waiter = None;
            handoffs.extend(worker.assignment.as_ref().map(|assignment| Handoff {
                job: assignment.job.id.clone(),
                worker: name.clone(),
                group: worker.group.clone(),
                connection: worker.connection,
                remaining_ms: millis(assignment.deadline - Instant::now()),
            }));
        }
        for handoff in handoffs {
            state.interrupt(&handoff.worker.clone(), Interruption::Moved(handoff));
        }
        self.closing.notify_waiters();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    pub(crate) async fn closed(&self) {
        let closing = self.closing.notified();
        if !self.is_closed() {
            closing.await;
        }
    }

    /// Waits for a job that a previous owner started. It counts against the concurrency limit meanwhile.
    pub(crate) async fn adopt(&self, handoff: Handoff) -> RunResult {
        let (now, (completion, outcome)) = (Instant::now(), oneshot::channel());
        let deadline = now + Duration::from_millis(handoff.remaining_ms);
        {
            let mut state = self.lock();
            let key = (handoff.worker.clone(), handoff.job.clone());
            if let Some((outcome, _)) = state.early_outcomes.outcomes.remove(&key) {
                state.count(outcome.is_error, now);
                return Ok(Some(outcome));
            }
            if state.is_closed {
                return Err(Interruption::Moved(handoff));
            }
            // If this pool knows the worker, it has polled for new work without reporting this job.
            if state.workers.contains_key(&handoff.worker) || state.workers.len() >= WORKERS_MAX {
                return Err(Interruption::Lost);
            }
            let job = Job {
                id: handoff.job.clone(),
                ..Job::default()
            };
            let assignment = Assignment {
                job,
                until: deadline,
                started: now,
                deadline,
                missed_heartbeats: 0,
                is_adopted: true,
                completion,
            };
            state.groups.join(&handoff.group);
            state.busy += 1;
            let worker = Worker {
                group: handoff.group,
                connection: handoff.connection,
                assignment: Some(assignment),
                ..Worker::default()
            };
            state.workers.insert(handoff.worker.clone(), worker);
        }
        self.wait_for_outcome(&handoff.worker, &handoff.job, deadline, outcome)
            .await
    }
}
