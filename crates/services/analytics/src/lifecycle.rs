//! The state machine of an application. Transitions change only the row; the workers then apply them to Flink.

use levada_flink::Trigger;
use thiserror::Error;

use crate::limits::SNAPSHOTS_MAX;
use crate::model::{Application, Outcome, Restore, RestoreSource, Run, Snapshot, Status, Stop};
use crate::shapes::{ApplicationStatus, SnapshotStatus};

#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub(crate) enum TransitionError {
    #[error("the application is {}", ApplicationStatus::from(*.0))]
    Status(Status),
    #[error("the application has no snapshot {0} that is ready")]
    NoSnapshot(String),
    #[error("the snapshot {0} already exists for this application")]
    SnapshotExists(String),
    #[error("an application can have at most {SNAPSHOTS_MAX} snapshots: delete some")]
    TooManySnapshots,
}

type Transition<T> = Result<T, TransitionError>;

impl Application {
    /// Starts the application from the state that `restore` selects. Returns the operation's id.
    pub(crate) fn start(&mut self, restore: Restore, now_ms: u64) -> Transition<String> {
        self.require_status(&[Status::Ready])?;
        let from = self.restore_point(&restore)?;
        self.run = Some(Run::new(from, restore.allows_non_restored_state, now_ms));
        self.restore = restore;
        self.status = Status::Starting;
        self.last_error = None;
        Ok(self.start_operation("StartApplication", now_ms))
    }

    /// The path of the savepoint or checkpoint that `restore` selects.
    fn restore_point(&self, restore: &Restore) -> Transition<Option<String>> {
        let mut ready = self
            .snapshots
            .iter()
            .filter(|snapshot| snapshot.status == SnapshotStatus::Ready);
        Ok(match &restore.from {
            RestoreSource::Nothing => None,
            RestoreSource::Latest if self.retained_checkpoint.is_some() => {
                self.retained_checkpoint.clone()
            }
            RestoreSource::Latest => ready.next_back().and_then(|s| s.location.clone()),
            RestoreSource::Snapshot(name) => match ready.find(|s| s.name == *name) {
                Some(snapshot) => snapshot.location.clone(),
                None => return Err(TransitionError::NoSnapshot(name.clone())),
            },
        })
    }

    /// Stops with a snapshot, unless the stop is forced or snapshots are disabled. Returns the operation's id.
    pub(crate) fn stop(&mut self, is_forced: bool, now_ms: u64) -> Transition<String> {
        if is_forced {
            self.require_status(&[
                Status::Starting,
                Status::Running,
                Status::Stopping,
                Status::Updating,
            ])?;
            self.cancel_stop();
            self.status = Status::ForceStopping;
        } else {
            self.require_status(&[Status::Running])?;
            self.stop_with_savepoint(now_ms)?;
            self.status = Status::Stopping;
        }
        Ok(self.start_operation("StopApplication", now_ms))
    }

    /// Abandons the pending stop and its snapshot.
    pub(crate) fn cancel_stop(&mut self) {
        if let Some(stop) = self.stop.take() {
            self.snapshots.retain(|s| s.name != stop.snapshot);
        }
    }

    fn stop_with_savepoint(&mut self, now_ms: u64) -> Transition<()> {
        if self.snapshots_disabled {
            return Ok(());
        }
        let trigger = Trigger::random();
        let name = format!("stop-{now_ms}");
        self.add_snapshot(name.clone(), trigger.clone(), now_ms)?;
        self.stop = Some(Stop {
            trigger,
            snapshot: name,
            resumes: false,
        });
        Ok(())
    }

    fn add_snapshot(&mut self, name: String, trigger: Trigger, now_ms: u64) -> Transition<()> {
        if self.snapshots.iter().any(|s| s.name == name) {
            return Err(TransitionError::SnapshotExists(name));
        }
        if self.snapshots.len() >= SNAPSHOTS_MAX {
            return Err(TransitionError::TooManySnapshots);
        }
        self.snapshots.push(Snapshot {
            name,
            created_ms: now_ms,
            version: self.version,
            runtime: self.runtime,
            status: SnapshotStatus::Creating,
            trigger,
            location: None,
        });
        Ok(())
    }

    /// Requests a snapshot of the running job.
    pub(crate) fn create_snapshot(&mut self, name: &str, now_ms: u64) -> Transition<()> {
        self.require_status(&[Status::Running])?;
        self.add_snapshot(name.to_owned(), Trigger::random(), now_ms)
    }

    /// Marks a snapshot for deletion, unless it is still being written.
    pub(crate) fn delete_snapshot(&mut self, name: &str) -> Transition<()> {
        let found = self.snapshots.iter_mut().find(|s| s.name == name);
        match found {
            Some(snapshot) if snapshot.status != SnapshotStatus::Creating => {
                snapshot.status = SnapshotStatus::Deleting;
                Ok(())
            }
            _ => Err(TransitionError::NoSnapshot(name.to_owned())),
        }
    }

    /// Records a configuration change, and restarts a running application. Returns the operation's id.
    pub(crate) fn update(&mut self, now_ms: u64) -> Transition<String> {
        self.require_status(&[Status::Ready, Status::Running])?;
        if self.status == Status::Running {
            // Stop before incrementing the version, because the snapshot belongs to the running version.
            self.stop_with_savepoint(now_ms)?;
        }
        let before = self.version;
        self.version += 1;
        self.updated_ms = now_ms;
        let id = self.start_operation("UpdateApplication", now_ms);
        if let Some(operation) = self.operations.last_mut() {
            operation.versions = Some((before, self.version));
        }
        if self.status == Status::Running {
            self.status = Status::Updating;
        } else {
            self.end_operation(now_ms, Outcome::Successful);
        }
        Ok(id)
    }

    pub(crate) fn delete(&mut self) -> Transition<()> {
        if self.status == Status::Deleting {
            return Err(TransitionError::Status(self.status));
        }
        self.cancel_stop();
        self.status = Status::Deleting;
        Ok(())
    }

    /// Handles a job that stopped as requested. During an update, this schedules the next job.
    pub(crate) fn on_stopped(&mut self, savepoint: Option<String>, now_ms: u64) {
        let resumes = self.stop.as_ref().is_some_and(|stop| stop.resumes);
        let resumed = savepoint.clone().filter(|_| resumes);
        if let Some(stop) = self.stop.take() {
            let snapshot = self.snapshots.iter_mut().find(|s| s.name == stop.snapshot);
            if let Some(snapshot) = snapshot {
                snapshot.status = SnapshotStatus::Ready;
                snapshot.location = savepoint;
            }
        }
        if self.status != Status::Updating {
            self.become_ready(now_ms, Outcome::Successful);
            return;
        }
        // Fall back to the latest snapshot if the selected one was deleted.
        let from = self.restore_point(&self.restore).or_else(|_| {
            self.restore_point(&Restore {
                from: RestoreSource::Latest,
                ..self.restore.clone()
            })
        });
        let allows_non_restored_state = self.restore.allows_non_restored_state;
        let from = resumed.or(from.unwrap_or_default());
        self.run = Some(Run::new(from, allows_non_restored_state, now_ms));
    }

    /// Handles a job that Flink lost while it was stopping. Its last checkpoint is used instead of the savepoint.
    pub(crate) fn on_lost_while_stopping(&mut self, now_ms: u64) {
        if self.status != Status::Updating {
            let reason = "Flink lost the job before a snapshot was written; the next start resumes from its last checkpoint";
            self.become_ready(now_ms, Outcome::Failed(reason.to_owned()));
            return;
        }
        let resumes = self.stop.as_ref().is_some_and(|stop| stop.resumes);
        self.cancel_stop();
        if resumes || self.restore.from == RestoreSource::Latest {
            let from = self.run.as_ref().and_then(Run::resume_point);
            self.run = Some(Run::new(
                from,
                self.restore.allows_non_restored_state,
                now_ms,
            ));
        } else {
            self.on_stopped(None, now_ms);
        }
    }

    /// Handles a stop whose savepoint failed. The job keeps running.
    pub(crate) fn on_stop_failed(&mut self, reason: &str, now_ms: u64) {
        self.cancel_stop();
        self.status = Status::Running;
        self.record_error(now_ms, reason);
        self.end_operation(now_ms, Outcome::Failed(reason.to_owned()));
    }

    pub(crate) fn on_running(&mut self, now_ms: u64) {
        if let Some(run) = &mut self.run {
            run.has_run = true;
        }
        self.retained_checkpoint = None;
        self.status = Status::Running;
        self.last_error = None;
        self.end_operation(now_ms, Outcome::Successful);
    }

    pub(crate) fn become_ready(&mut self, now_ms: u64, outcome: Outcome) {
        self.cancel_stop();
        for snapshot in &mut self.snapshots {
            if snapshot.status == SnapshotStatus::Creating {
                snapshot.status = SnapshotStatus::Failed;
            }
        }
        // If the job skipped missing checkpoints and never started, its restore path is a guess, so do not retain it.
        let run = self
            .run
            .take()
            .filter(|run| run.has_run || run.skipped == 0);
        if let (Outcome::Failed(_), Some(restore_point)) =
            (&outcome, run.and_then(|run| run.resume_point()))
            && restore_point.contains("/chk-")
        {
            self.retained_checkpoint = Some(restore_point);
        }
        self.status = Status::Ready;
        match &outcome {
            Outcome::Failed(reason) => self.record_error(now_ms, &reason.clone()),
            _ => self.last_error = None,
        }
        self.end_operation(now_ms, outcome);
    }

    /// Whether the application needs a reconciliation task.
    pub(crate) fn is_active(&self) -> bool {
        let is_busy = |snapshot: &Snapshot| snapshot.status == SnapshotStatus::Deleting;
        self.status != Status::Ready || self.snapshots.iter().any(is_busy)
    }

    fn require_status(&self, expected: &[Status]) -> Transition<()> {
        if expected.contains(&self.status) {
            return Ok(());
        }
        Err(TransitionError::Status(self.status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running() -> Application {
        let mut row = Application {
            version: 1,
            ..Application::default()
        };
        row.start(Restore::default(), 1).unwrap();
        row.on_running(2);
        row
    }

    #[test]
    fn start_restores_the_snapshot_of_the_last_stop() {
        let mut row = running();
        assert_eq!(
            row.start(Restore::default(), 3),
            Err(TransitionError::Status(Status::Running))
        );
        row.stop(false, 4).unwrap();
        assert_eq!(row.status, Status::Stopping);
        row.on_stopped(Some("file:/a".to_owned()), 5);
        assert_eq!((row.status, &row.run), (Status::Ready, &None));
        row.start(Restore::default(), 6).unwrap();
        let from = |row: &Application| row.run.as_ref().unwrap().from.clone();
        assert_eq!(from(&row).as_deref(), Some("file:/a"));
        row.stop(true, 7).unwrap();
        row.become_ready(8, Outcome::Successful);
        let nothing = Restore {
            from: RestoreSource::Nothing,
            ..Restore::default()
        };
        row.start(nothing, 9).unwrap();
        assert_eq!(from(&row), None);
    }

    #[test]
    fn update_restarts_a_running_application() {
        let mut row = running();
        let job = row.run.clone().unwrap().job;
        row.update(3).unwrap();
        assert_eq!((row.status, row.version), (Status::Updating, 2));
        row.on_stopped(Some("file:/b".to_owned()), 4);
        let run = row.run.clone().unwrap();
        assert_eq!(
            (row.status, run.from.as_deref()),
            (Status::Updating, Some("file:/b"))
        );
        assert_ne!(run.job, job);
        row.on_running(5);
        let last = row.operations.last().unwrap();
        assert_eq!(
            (row.status, &last.outcome),
            (Status::Running, &Some(Outcome::Successful))
        );
        assert_eq!(last.versions, Some((1, 2)));
        assert_eq!(row.snapshots[0].version, 1);
    }

    #[test]
    fn failed_savepoint_leaves_the_job_running() {
        let mut row = running();
        row.stop(false, 3).unwrap();
        row.on_stop_failed("no room", 4);
        assert_eq!((row.status, row.snapshots.len()), (Status::Running, 0));
        assert_eq!(row.last_error.unwrap().reason, "no room");
    }

    #[test]
    fn snapshot_with_duplicate_name_or_over_the_limit_is_rejected() {
        let mut row = running();
        row.create_snapshot("a", 3).unwrap();
        assert_eq!(
            row.create_snapshot("a", 3),
            Err(TransitionError::SnapshotExists("a".to_owned()))
        );
        assert_eq!(
            row.delete_snapshot("a"),
            Err(TransitionError::NoSnapshot("a".to_owned()))
        );
        for number in 1..SNAPSHOTS_MAX {
            row.create_snapshot(&number.to_string(), 3).unwrap();
        }
        assert_eq!(row.stop(false, 4), Err(TransitionError::TooManySnapshots));
        assert_eq!(row.status, Status::Running);
        row.stop(true, 5).unwrap();
    }
}
