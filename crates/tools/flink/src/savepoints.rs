//! Savepoints: what a job knows at one moment, from which another one goes on.

use levada_types::boxed;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::cluster::{Cluster, JobId};
use crate::error::FlinkError;
use crate::limits::POLL_BACKOFF;
use crate::problem::Problem;

/// A savepoint that was asked for. Who asks may choose the id ([`Trigger::random`]): asked again with the same one, Flink makes no second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Trigger(String);

impl Trigger {
    /// One that nobody has used yet.
    pub fn random() -> Self {
        Self(levada_types::hex(&rand::random::<[u8; 16]>()))
    }
}

/// What has become of a savepoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Savepoint {
    /// It is being written.
    InProgress,
    /// It is there: the path that a job starts from.
    Written(String),
    /// There is none.
    Failed(Problem),
}

#[derive(Deserialize)]
struct Asked {
    #[serde(rename = "request-id")]
    request_id: Trigger,
}

impl Cluster {
    /// Stops a job with a savepoint. `directory` is one that all of Flink's machines can write, or None for the one that Flink has as a
    /// setting.
    ///
    /// # Errors
    /// The cluster does not answer, does not know the job, or has no directory.
    #[boxed]
    pub async fn stop(
        &self,
        id: &JobId,
        directory: Option<&str>,
        trigger: &Trigger,
    ) -> Result<Trigger, FlinkError> {
        let body = json!({"drain": false, "targetDirectory": directory, "triggerId": trigger});
        let asked: Asked = self.http.post(&["jobs", id.as_str(), "stop"], body).await?;
        Ok(asked.request_id)
    }

    /// Has a savepoint written while the job goes on.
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
        let asked: Asked = self.http.post(&path, body).await?;
        Ok(asked.request_id)
    }

    /// What has become of a savepoint. Flink remembers it for five minutes, and not beyond the death of its job manager: it is then
    /// [`FlinkError::Unknown`].
    ///
    /// # Errors
    /// The cluster does not answer, or does not know it.
    #[boxed]
    pub async fn savepoint(&self, id: &JobId, trigger: &Trigger) -> Result<Savepoint, FlinkError> {
        let path = ["jobs", id.as_str(), "savepoints", &trigger.0];
        let answer: Value = self.http.get(&path).await?;
        if answer["status"]["id"] != "COMPLETED" {
            return Ok(Savepoint::InProgress);
        }
        let operation = &answer["operation"];
        Ok(match operation["location"].as_str() {
            Some(location) => Savepoint::Written(location.to_owned()),
            None => {
                let cause = operation["failure-cause"]["stack-trace"].as_str();
                Savepoint::Failed(Problem::of_trace(
                    cause.unwrap_or("Flink did not report why the savepoint failed"),
                ))
            }
        })
    }

    /// Stops a job with a savepoint, and answers where it is. Who must not wait without end puts a time on it.
    ///
    /// # Errors
    /// As [`Cluster::stop`], or the savepoint could not be written: the job then goes on.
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
                Savepoint::Failed(problem) => return Err(FlinkError::Refused(problem)),
                Savepoint::InProgress => sleep(backoff.next_delay()).await,
            }
        }
    }

    /// Has the files of a savepoint deleted. One that is gone already is no error.
    ///
    /// # Errors
    /// The cluster does not answer.
    #[boxed]
    pub async fn dispose(&self, location: &str) -> Result<(), FlinkError> {
        let body = json!({"savepoint-path": location});
        let _: Asked = self.http.post(&["savepoint-disposal"], body).await?;
        Ok(())
    }
}
