//! Savepoints: snapshots of a job's state, from which another job can resume.

use levada_types::boxed;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::cluster::{Cluster, JobId};
use crate::error::FlinkError;
use crate::limits::POLL_BACKOFF;
use crate::problem::Problem;

/// The ID of a savepoint request. The caller chooses it ([`Trigger::random`]), so a retry creates no second savepoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Trigger(String);

impl Trigger {
    /// Generates a new ID.
    pub fn random() -> Self {
        Self(levada_types::hex(&rand::random::<[u8; 16]>()))
    }
}

/// The status of a savepoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Savepoint {
    /// It is being written.
    InProgress,
    /// The savepoint is complete, at this path.
    Written(String),
    /// The savepoint failed.
    Failed(Problem),
}

#[derive(Deserialize)]
struct TriggerResponse {
    #[serde(rename = "request-id")]
    request_id: Trigger,
}

impl Cluster {
    /// Stops a job with a savepoint. All Flink nodes must be able to write to `directory`; `None` selects Flink's
    /// default.
    ///
    /// # Errors
    /// The cluster is unreachable, does not know the job, or has no directory.
    #[boxed]
    pub async fn stop(
        &self,
        id: &JobId,
        directory: Option<&str>,
        trigger: &Trigger,
    ) -> Result<Trigger, FlinkError> {
        let body = json!({"drain": false, "targetDirectory": directory, "triggerId": trigger});
        let triggered: TriggerResponse =
            self.http.post(&["jobs", id.as_str(), "stop"], body).await?;
        Ok(triggered.request_id)
    }

    /// Triggers a savepoint without stopping the job.
    ///
    /// # Errors
    /// As [`Cluster::stop`].
    #[boxed]
    pub async fn save(
        &self,
        id: &JobId,
        directory: Option<&str>,
        trigger: &Trigger,
    ) -> Result<Trigger, FlinkError> {
        let body =
            json!({"cancel-job": false, "target-directory": directory, "triggerId": trigger});
        let path = ["jobs", id.as_str(), "savepoints"];
        let triggered: TriggerResponse = self.http.post(&path, body).await?;
        Ok(triggered.request_id)
    }

    /// Fetches the status of a savepoint. After five minutes or a job manager restart, the result is
    /// [`FlinkError::Unknown`].
    ///
    /// # Errors
    /// The cluster is unreachable, or does not know it.
    #[boxed]
    pub async fn savepoint(&self, id: &JobId, trigger: &Trigger) -> Result<Savepoint, FlinkError> {
        let path = ["jobs", id.as_str(), "savepoints", &trigger.0];
        let response: Value = self.http.get(&path).await?;
        if response["status"]["id"] != "COMPLETED" {
            return Ok(Savepoint::InProgress);
        }
        let operation = &response["operation"];
        Ok(match operation["location"].as_str() {
            Some(location) => Savepoint::Written(location.to_owned()),
            None => {
                let cause = operation["failure-cause"]["stack-trace"].as_str();
                Savepoint::Failed(Problem::from_stack_trace(
                    cause.unwrap_or("Flink did not report why the savepoint failed"),
                ))
            }
        })
    }

    /// Stops a job with a savepoint and returns the savepoint's path. The caller must apply its own timeout.
    ///
    /// # Errors
    /// As [`Cluster::stop`], or the savepoint could not be written, in which case the job continues.
    #[boxed]
    pub async fn stop_and_save(
        &self,
        id: &JobId,
        directory: Option<&str>,
    ) -> Result<String, FlinkError> {
        let trigger = self.stop(id, directory, &Trigger::random()).await?;
        let mut backoff = POLL_BACKOFF;
        loop {
            match self.savepoint(id, &trigger).await? {
                Savepoint::Written(location) => return Ok(location),
                Savepoint::Failed(problem) => return Err(FlinkError::Rejected(problem)),
                Savepoint::InProgress => sleep(backoff.next_delay()).await,
            }
        }
    }

    /// Deletes a savepoint's files. Succeeds if they are already deleted.
    ///
    /// # Errors
    /// The cluster is unreachable.
    #[boxed]
    pub async fn dispose(&self, location: &str) -> Result<(), FlinkError> {
        let body = json!({"savepoint-path": location});
        let _: TriggerResponse = self.http.post(&["savepoint-disposal"], body).await?;
        Ok(())
    }
}
