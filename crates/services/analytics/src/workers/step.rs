//! One reconciliation step: compares an application's row with its Flink job, and acts on the difference.
//!
//! A step has no state besides the row, so another node can take over at any time. Job and savepoint ids come from the row,
//! which makes requests to Flink idempotent.

use std::time::Duration;

use levada_broker::{Broker, DocumentError};
use levada_flink::limits::RUN_MAX;
use levada_flink::{Cluster, FlinkError, Job, JobState, Savepoint};
use levada_host::Host;
use tracing::{info, warn};

use crate::engine::{Engine, NO_CLUSTER, SubmitError};
use crate::limits::{FAST_POLL_INTERVAL, JOB_RECOVERY_TIMEOUT, SLOW_POLL_INTERVAL, START_TIMEOUT};
use crate::model::{Application, ApplicationKey, Outcome, Run, Snapshot, Status, Stop};
use crate::shapes::SnapshotStatus;

const JOB_LOST: &str = "Flink lost the job; restarting it from its last checkpoint";

/// Shown while a highly available Flink may still recover a job.
const RECOVERY_MESSAGE: &str = "waiting for Flink to recover the job";

pub(crate) struct Step<'a> {
    pub(crate) host: &'a Host,
    pub(crate) broker: &'a Broker,
    pub(crate) engine: &'a Engine,
    pub(crate) key: &'a ApplicationKey,
    pub(crate) row: &'a Application,
}

impl Step<'_> {
    fn now_ms(&self) -> u64 {
        self.broker.now_ms()
    }

    fn has_elapsed(&self, since_ms: u64, duration: Duration) -> bool {
        Duration::from_millis(self.now_ms().saturating_sub(since_ms)) > duration
    }

    /// Reconciles the application once, and returns the delay before the next reconciliation.
    pub(crate) async fn execute(&self) -> Duration {
        let Some(cluster) = &self.engine.cluster else {
            return self.reconcile_without_flink().await;
        };
        self.reconcile_snapshots(cluster).await;
        let (run, stop) = (self.row.run.as_ref(), self.row.stop.as_ref());
        match (self.row.status, run, stop) {
            (Status::Ready, ..) => FAST_POLL_INTERVAL,
            (Status::Stopping | Status::Updating, Some(run), Some(stop)) => {
                self.stop_with_savepoint(cluster, run, stop).await
            }
            (Status::Starting | Status::Running, Some(run), _) => {
                self.ensure_running(cluster, run).await
            }
            // The previous job has stopped, so start the updated one.
            (Status::Updating, Some(run), None) if !run.has_run => {
                self.ensure_running(cluster, run).await
            }
            (_, run, _) => self.cancel(cluster, run).await,
        }
    }

    /// Updates the row, unless its status or job has changed since this step started.
    async fn edit(&self, edit: impl Fn(&mut Application) + Sync) {
        let seen = self.row;
        let job = |row: &Application| row.run.as_ref().map(|run| run.job.clone());
        let changed = Application::update_row(self.broker, self.key, |found| {
            let same = found.filter(|row| {
                row.created_ms == seen.created_ms
                    && row.status == seen.status
                    && job(row) == job(seen)
            });
            let Some(mut row) = same else {
                return Err(());
            };
            edit(&mut row);
            Ok((Some(row), ()))
        });
        if let Err(DocumentError::Route(error)) = changed.await {
            // The next reconciliation retries the update.
            warn!(application = %self.key, %error, "failed to update the application state");
        }
    }

    async fn record_error(&self, reason: &str) -> Duration {
        self.edit(|row| row.record_error(self.now_ms(), reason))
            .await;
        SLOW_POLL_INTERVAL
    }

    /// Without a configured cluster there is no job to cancel, so deletions and forced stops complete immediately.
    async fn reconcile_without_flink(&self) -> Duration {
        match self.row.status {
            Status::Deleting => self.remove().await,
            Status::ForceStopping | Status::Ready => {
                self.edit(|row| {
                    row.snapshots
                        .retain(|s| s.status != SnapshotStatus::Deleting);
                    if row.status == Status::ForceStopping {
                        row.become_ready(self.now_ms(), Outcome::Successful);
                    }
                })
                .await;
                FAST_POLL_INTERVAL
            }
            _ => self.record_error(NO_CLUSTER).await,
        }
    }

    async fn ensure_running(&self, cluster: &Cluster, run: &Run) -> Duration {
        match cluster.job(&run.job).await {
            Err(error) => self.retry_later(run, &error.to_string()).await,
            Ok(None) if run.has_run => self.restart(cluster, run).await,
            Ok(None) => self.submit(cluster, run).await,
            Ok(Some(job)) if job.state.is_over() => self.on_job_ended(cluster, &job).await,
            Ok(Some(job)) if job.is_fully_running() => {
                self.on_job_running(cluster, run, &job).await
            }
            Ok(Some(job)) => {
                let is_failing = matches!(job.state, JobState::Restarting | JobState::Failing);
                let failure = match is_failing {
                    true => cluster.failure(&run.job).await.ok().flatten(),
                    false => None,
                };
                let reason = failure.map(|problem| problem.to_string());
                if !run.has_run && self.has_elapsed(run.since_ms, START_TIMEOUT) {
                    let reason = reason
                        .unwrap_or_else(|| "timed out waiting for free task slots".to_owned());
                    return self.cancel_and_fail(cluster, run, &reason).await;
                }
                if let Some(reason) = reason {
                    self.record_error(&reason).await;
                }
                FAST_POLL_INTERVAL
            }
        }
    }

    /// Handles a retryable error. A start or update fails once it has timed out.
    async fn retry_later(&self, run: &Run, reason: &str) -> Duration {
        if matches!(self.row.status, Status::Starting | Status::Updating)
            && self.has_elapsed(run.since_ms, START_TIMEOUT)
        {
            self.fail(reason).await;
            return FAST_POLL_INTERVAL;
        }
        self.record_error(reason).await
    }

    async fn fail(&self, reason: &str) {
        let next = self.row.run.as_ref();
        if let Some(next) =
            next.and_then(|run| run.retry_with_next_checkpoint(reason, self.now_ms()))
        {
            self.edit(|row| row.run = Some(next.clone())).await;
            return;
        }
        warn!(application = %self.key, reason, "application failed");
        self.edit(|row| row.become_ready(self.now_ms(), Outcome::Failed(reason.to_owned())))
            .await;
    }

    async fn cancel_and_fail(&self, cluster: &Cluster, run: &Run, reason: &str) -> Duration {
        if let Err(error) = cluster.cancel(&run.job).await {
            return self.record_error(&error.to_string()).await;
        }
        self.fail(reason).await;
        FAST_POLL_INTERVAL
    }

    async fn submit(&self, cluster: &Cluster, run: &Run) -> Duration {
        // Record the submission time first, so that a concurrent stop waits for the submission's outcome.
        self.edit(|row| {
            // Do not update the time on every attempt, because each row change triggers another reconciliation.
            if let Some(run) = &mut row.run
                && run
                    .submitted_ms
                    .is_none_or(|submitted_ms| self.has_elapsed(submitted_ms, RUN_MAX / 2))
            {
                run.submitted_ms = Some(self.now_ms());
            }
        })
        .await;
        let started = self.engine.start(self.host, self.key, self.row, run).await;
        let reason = match started {
            Ok(()) => {
                info!(application = %self.key, job = %run.job, from = run.from, "job submitted");
                return FAST_POLL_INTERVAL;
            }
            Err(SubmitError::Retryable(reason)) => return self.retry_later(run, &reason).await,
            Err(SubmitError::Permanent(reason)) => reason,
        };
        // Another node may have submitted the job first.
        if let Ok(Some(_)) = cluster.job(&run.job).await {
            return FAST_POLL_INTERVAL;
        }
        let is_lost = run
            .retry_with_next_checkpoint(&reason, self.now_ms())
            .is_some();
        if self.row.status == Status::Running && !is_lost {
            return self.record_error(&reason).await;
        }
        self.fail(&reason).await;
        FAST_POLL_INTERVAL
    }

    async fn on_job_running(&self, cluster: &Cluster, run: &Run, job: &Job) -> Duration {
        let point = cluster.resume_point(&job.id).await.ok().flatten();
        let is_newly_healthy =
            self.row.status != Status::Running || !run.has_run || self.row.last_error.is_some();
        if is_newly_healthy || (point.is_some() && point != run.checkpoint) {
            self.edit(|row| {
                if is_newly_healthy {
                    row.on_running(self.now_ms());
                }
                if let (Some(run), Some(point)) = (&mut row.run, &point) {
                    run.checkpoint = Some(point.clone());
                }
            })
            .await;
        }
        SLOW_POLL_INTERVAL
    }

    async fn on_job_ended(&self, cluster: &Cluster, job: &Job) -> Duration {
        let reason = match job.state {
            JobState::Finished => {
                info!(application = %self.key, "job finished");
                self.edit(|row| row.become_ready(self.now_ms(), Outcome::Successful))
                    .await;
                return FAST_POLL_INTERVAL;
            }
            JobState::Canceled => "the job was cancelled in Flink".to_owned(),
            _ => match cluster.failure(&job.id).await {
                Ok(Some(problem)) => problem.to_string(),
                _ => "the job failed, and Flink reported no reason".to_owned(),
            },
        };
        // The job may have completed a checkpoint since the last poll.
        if let Ok(Some(point)) = cluster.resume_point(&job.id).await {
            self.edit(|row| {
                if let Some(run) = &mut row.run {
                    run.checkpoint = Some(point.clone());
                }
            })
            .await;
        }
        self.fail(&reason).await;
        FAST_POLL_INTERVAL
    }

    /// Returns the delay before the next poll, or `None` once Flink can no longer recover a job that it reports as
    /// unknown.
    async fn wait_for_recovery(&self, cluster: &Cluster) -> Option<Duration> {
        let last_error = self.row.last_error.as_ref();
        let is_overdue = last_error.is_some_and(|last_error| {
            last_error.reason == RECOVERY_MESSAGE
                && self.has_elapsed(last_error.at_ms, JOB_RECOVERY_TIMEOUT)
        });
        match cluster.recovers_jobs().await {
            Err(error) => Some(self.record_error(&error.to_string()).await),
            Ok(true) if !is_overdue => Some(self.record_error(RECOVERY_MESSAGE).await),
            Ok(_) => None,
        }
    }

    /// Restarts a job that Flink has lost and will not recover.
    async fn restart(&self, cluster: &Cluster, run: &Run) -> Duration {
        if let Some(pause) = self.wait_for_recovery(cluster).await {
            return pause;
        }
        warn!(application = %self.key, job = %run.job, from = run.checkpoint, "{JOB_LOST}");
        let next = Run::new(
            run.resume_point(),
            run.allows_non_restored_state,
            self.now_ms(),
        );
        self.edit(|row| {
            row.run = Some(next.clone());
            row.record_error(self.now_ms(), JOB_LOST);
        })
        .await;
        FAST_POLL_INTERVAL
    }

    async fn stop_with_savepoint(&self, cluster: &Cluster, run: &Run, stop: &Stop) -> Duration {
        let problem = match cluster.savepoint(&run.job, &stop.trigger).await {
            Ok(Savepoint::InProgress) => return FAST_POLL_INTERVAL,
            Ok(Savepoint::Written(location)) => {
                return self.on_savepoint_written(Some(location)).await;
            }
            Ok(Savepoint::Failed(problem)) => problem,
            // The savepoint was never triggered, or Flink has expired its result.
            Err(FlinkError::Unknown(_)) => match cluster.job(&run.job).await {
                Ok(Some(job)) if job.state == JobState::Finished => {
                    return match cluster.resume_point(&run.job).await {
                        Ok(point) => self.on_savepoint_written(point).await,
                        Err(error) => self.record_error(&error.to_string()).await,
                    };
                }
                Ok(Some(job)) if job.state.is_over() => {
                    return self.on_job_ended(cluster, &job).await;
                }
                Ok(Some(_)) => match cluster.stop(&run.job, None, &stop.trigger).await {
                    Ok(_) => return FAST_POLL_INTERVAL,
                    Err(FlinkError::Rejected(problem)) => problem,
                    Err(error) => return self.record_error(&error.to_string()).await,
                },
                Ok(None) => {
                    if let Some(pause) = self.wait_for_recovery(cluster).await {
                        return pause;
                    }
                    self.edit(|row| row.on_lost_while_stopping(self.now_ms()))
                        .await;
                    return FAST_POLL_INTERVAL;
                }
                Err(error) => return self.record_error(&error.to_string()).await,
            },
            Err(error) => return self.record_error(&error.to_string()).await,
        };
        let reason =
            format!("failed to write a savepoint, so the application keeps running: {problem}");
        warn!(application = %self.key, reason);
        self.edit(|row| row.on_stop_failed(&reason, self.now_ms()))
            .await;
        FAST_POLL_INTERVAL
    }

    async fn on_savepoint_written(&self, location: Option<String>) -> Duration {
        info!(application = %self.key, savepoint = location, "job stopped");
        self.edit(|row| row.on_stopped(location.clone(), self.now_ms()))
            .await;
        FAST_POLL_INTERVAL
    }

    /// Cancels the job, and then completes the stop, update or deletion.
    async fn cancel(&self, cluster: &Cluster, run: Option<&Run>) -> Duration {
        if let Some(run) = run {
            match cluster.job(&run.job).await {
                Err(error) => return self.record_error(&error.to_string()).await,
                Ok(Some(job)) if !job.state.is_over() => {
                    return match cluster.cancel(&run.job).await {
                        Ok(()) => FAST_POLL_INTERVAL,
                        Err(error) => self.record_error(&error.to_string()).await,
                    };
                }
                // A submission may still be in flight.
                Ok(None)
                    if !run.has_run
                        && run.submitted_ms.is_some_and(|submitted_ms| {
                            !self.has_elapsed(submitted_ms, RUN_MAX)
                        }) =>
                {
                    return SLOW_POLL_INTERVAL;
                }
                Ok(_) => {}
            }
        }
        if self.row.status == Status::Deleting {
            for snapshot in &self.row.snapshots {
                self.dispose(cluster, snapshot.location.as_deref()).await;
            }
            return self.remove().await;
        }
        info!(application = %self.key, "job cancelled");
        self.edit(|row| row.on_stopped(None, self.now_ms())).await;
        FAST_POLL_INTERVAL
    }

    /// Deletes a savepoint's files. A failure does not block the deletion of its snapshot.
    async fn dispose(&self, cluster: &Cluster, location: Option<&str>) {
        if let Some(location) = location
            && let Err(error) = cluster.dispose(location).await
        {
            warn!(application = %self.key, location, %error, "failed to delete the files of a snapshot");
        }
    }

    async fn remove(&self) -> Duration {
        if let Some(code) = &self.row.code
            && let Err(error) = code.delete(self.broker, self.key).await
        {
            return self.record_error(&error.to_string()).await;
        }
        let removed = Application::update_row(self.broker, self.key, |found| {
            let remaining = found.filter(|row| row.status != Status::Deleting);
            Ok::<_, ()>((remaining, ()))
        });
        if removed.await.is_ok() {
            info!(application = %self.key, "application deleted");
        }
        FAST_POLL_INTERVAL
    }

    /// Creates and deletes snapshots, except the one that belongs to a pending stop.
    async fn reconcile_snapshots(&self, cluster: &Cluster) {
        let stop_snapshot = self.row.stop.as_ref().map(|stop| &stop.snapshot);
        for snapshot in &self.row.snapshots {
            match (snapshot.status, &self.row.run) {
                (SnapshotStatus::Deleting, _) => {
                    self.dispose(cluster, snapshot.location.as_deref()).await;
                    self.edit(|row| row.snapshots.retain(|s| s.name != snapshot.name))
                        .await;
                }
                (SnapshotStatus::Creating, Some(run)) if stop_snapshot != Some(&snapshot.name) => {
                    self.write_snapshot(cluster, run, snapshot).await
                }
                _ => {}
            }
        }
    }

    /// Triggers a snapshot's savepoint, or records its result.
    async fn write_snapshot(&self, cluster: &Cluster, run: &Run, snapshot: &Snapshot) {
        let result = match cluster.savepoint(&run.job, &snapshot.trigger).await {
            Ok(Savepoint::Written(location)) => Ok(location),
            Ok(Savepoint::Failed(problem)) => Err(problem),
            Err(FlinkError::Unknown(_)) => {
                match cluster.save(&run.job, None, &snapshot.trigger).await {
                    Err(FlinkError::Rejected(problem)) => Err(problem),
                    _ => return,
                }
            }
            Ok(Savepoint::InProgress) | Err(_) => return,
        };
        let (status, location) = match result {
            Ok(location) => (SnapshotStatus::Ready, Some(location)),
            Err(error) => {
                warn!(application = %self.key, snapshot = snapshot.name, %error, "failed to create a snapshot");
                (SnapshotStatus::Failed, None)
            }
        };
        self.edit(|row| {
            if let Some(stored) = row.snapshots.iter_mut().find(|s| s.name == snapshot.name) {
                stored.status = status;
                stored.location.clone_from(&location);
            }
        })
        .await;
    }
}
