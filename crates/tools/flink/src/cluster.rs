//! A client for a Flink cluster and its jobs.

use std::fmt;

use levada_types::boxed;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use thiserror::Error;

use crate::address::Address;
use crate::error::FlinkError;
use crate::http::{Body, Http};
use crate::limits::REQUEST_TIMEOUT;
use crate::problem::Problem;

/// A job ID: 32 hexadecimal digits. The submitter may choose it, which makes retried submissions idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct JobId(String);

/// The error for an invalid job ID.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("a Flink job ID must be 32 hexadecimal digits")]
pub struct InvalidJobId;

impl JobId {
    /// Generates a new ID.
    pub fn random() -> Self {
        Self(levada_types::hex(&rand::random::<[u8; 16]>()))
    }

    /// The ID as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for JobId {
    type Error = InvalidJobId;

    fn try_from(text: String) -> Result<Self, InvalidJobId> {
        let is_id = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
        is_id.then_some(Self(text)).ok_or(InvalidJobId)
    }
}

impl From<JobId> for String {
    fn from(id: JobId) -> Self {
        id.0
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum JobState {
    /// The job has just been submitted.
    Initializing,
    /// The job is waiting for task slots.
    Created,
    /// The job is running.
    Running,
    /// A task failed, and the job is about to fail or restart.
    Failing,
    /// The job has failed.
    Failed,
    /// The job is being cancelled.
    Cancelling,
    /// The job was cancelled.
    Canceled,
    /// The job completed, or was stopped with a savepoint.
    Finished,
    /// The job is restarting after a failure.
    Restarting,
    /// The job manager stopped, and another one may recover the job.
    Suspended,
    /// The job manager is recovering the job's state.
    Reconciling,
}

impl JobState {
    /// Whether the state is terminal.
    pub fn is_over(self) -> bool {
        matches!(self, Self::Failed | Self::Canceled | Self::Finished)
    }
}

/// A job.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Job {
    /// Its id.
    #[serde(rename = "jid")]
    pub id: JobId,
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: JobState,
    /// When it was started, in milliseconds since 1970.
    #[serde(rename = "start-time")]
    pub started_ms: i64,
    /// The vertices of its job graph.
    #[serde(default)]
    vertices: Vec<Vertex>,
}

impl Job {
    /// Whether the job and all of its tasks are running.
    pub fn is_fully_running(&self) -> bool {
        let is_running = |v: &Vertex| matches!(v.status.as_str(), "RUNNING" | "FINISHED");
        self.state == JobState::Running && self.vertices.iter().all(is_running)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Vertex {
    id: String,
    status: String,
}

/// A cluster's version and capacity.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Overview {
    /// The version of Flink, such as 1.20.3.
    pub flink_version: String,
    /// The number of task managers.
    pub taskmanagers: u32,
    /// The number of task slots.
    pub slots_total: u32,
    /// The number of free task slots.
    pub slots_available: u32,
}

/// A client of a Flink cluster's REST API.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) http: Http,
}

impl Cluster {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// The HTTP client cannot be created.
    pub fn new(address: Address) -> Result<Self, FlinkError> {
        let http = Http::new(address, "Flink cluster")?;
        Ok(Self { http })
    }

    /// The cluster's address.
    pub fn address(&self) -> &Address {
        &self.http.address
    }

    /// Fetches the cluster's version and capacity.
    ///
    /// # Errors
    /// The cluster is unreachable.
    #[boxed]
    pub async fn overview(&self) -> Result<Overview, FlinkError> {
        let overview = self.http.get(&["overview"]).await;
        overview.map_err(|error| self.http.foreign_if_unknown(error))
    }

    /// Fetches a job, if the cluster knows it. Flink evicts the oldest finished jobs.
    ///
    /// # Errors
    /// The cluster is unreachable.
    #[boxed]
    pub async fn job(&self, id: &JobId) -> Result<Option<Job>, FlinkError> {
        match self.http.get(&["jobs", id.as_str()]).await {
            Err(FlinkError::Unknown(_)) => Ok(None),
            response => response.map(Some),
        }
    }

    /// The cause of a job's failure or last restart.
    ///
    /// # Errors
    /// The cluster is unreachable, or does not know the job.
    #[boxed]
    pub async fn failure(&self, id: &JobId) -> Result<Option<Problem>, FlinkError> {
        let response: Value = self.http.get(&["jobs", id.as_str(), "exceptions"]).await?;
        let last = &response["exceptionHistory"]["entries"][0]["stacktrace"];
        let trace = last.as_str().or(response["root-exception"].as_str());
        Ok(trace.map(Problem::from_stack_trace))
    }

    /// The path from which a job can resume: its newest externalized checkpoint or savepoint, whichever is newer.
    ///
    /// # Errors
    /// The cluster is unreachable, or does not know the job.
    #[boxed]
    pub async fn resume_point(&self, id: &JobId) -> Result<Option<String>, FlinkError> {
        let path = ["jobs", id.as_str(), "checkpoints"];
        let response: Value = self.http.get(&path).await?;
        let points = ["completed", "savepoint"].map(|kind| &response["latest"][kind]);
        let written = |point: &&Value| {
            // Flink says `<checkpoint-not-externally-addressable>` of those in memory.
            let path = point["external_path"].as_str();
            path.is_some_and(|path| !path.is_empty() && !path.starts_with('<'))
                && point["discarded"] != true
        };
        let newest = points
            .into_iter()
            .filter(written)
            .max_by_key(|point| point["id"].as_i64());
        Ok(newest.and_then(|point| Some(point["external_path"].as_str()?.to_owned())))
    }

    /// Whether the cluster recovers jobs after its job manager fails. Otherwise they are lost.
    ///
    /// # Errors
    /// The cluster is unreachable.
    #[boxed]
    pub async fn recovers_jobs(&self) -> Result<bool, FlinkError> {
        #[derive(Deserialize)]
        struct Setting {
            key: String,
            value: String,
        }
        let settings: Vec<Setting> = self.http.get(&["jobmanager", "config"]).await?;
        Ok(settings.iter().any(|setting| {
            let is_it = matches!(
                setting.key.as_str(),
                "high-availability" | "high-availability.type"
            );
            is_it && !setting.value.eq_ignore_ascii_case("none")
        }))
    }

    /// Cancels a job without a savepoint. Does nothing if the job has ended.
    ///
    /// # Errors
    /// The cluster is unreachable, or does not know the job.
    #[boxed]
    pub async fn cancel(&self, id: &JobId) -> Result<(), FlinkError> {
        let url = self.http.address.join(&["jobs", id.as_str()], &[]);
        let cancelled = self
            .http
            .request(Method::PATCH, url, Body::Json(json!({})), REQUEST_TIMEOUT)
            .await;
        match cancelled {
            // The job has already ended.
            Err(FlinkError::Rejected(_))
                if self.job(id).await?.is_some_and(|j| j.state.is_over()) =>
            {
                Ok(())
            }
            cancelled => cancelled.map(drop),
        }
    }

    /// A job's lag in milliseconds: the maximum that any of its sources reports.
    ///
    /// # Errors
    /// The cluster is unreachable.
    #[boxed]
    pub async fn lag_ms(&self, job: &Job) -> Result<Option<u64>, FlinkError> {
        const LAG: &str = "millisBehindLatest";
        let mut most = None;
        for vertex in &job.vertices {
            let path = [
                "jobs",
                job.id.as_str(),
                "vertices",
                &vertex.id,
                "subtasks",
                "metrics",
            ];
            let known: Vec<Metric> = self.http.get(&path).await?;
            let names: Vec<String> = known.into_iter().map(|m| m.id).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            for some in names
                .iter()
                .filter(|n| n.ends_with(LAG))
                .collect::<Vec<_>>()
                .chunks(METRICS_PER_REQUEST)
            {
                let metric_names = some.iter().map(|n| **n).collect::<Vec<_>>().join(",");
                let url = self
                    .http
                    .address
                    .join(&path, &[("get", &metric_names), ("agg", "max")]);
                let found: Vec<Metric> = self
                    .http
                    .read(Method::GET, url, Body::None, REQUEST_TIMEOUT)
                    .await?;
                let worst = found
                    .iter()
                    .filter_map(|m| m.max)
                    .fold(None, |a: Option<f64>, b| Some(a.map_or(b, |a| a.max(b))));
                most = most.max(worst.map(|ms| ms.max(0.0) as u64));
            }
        }
        Ok(most)
    }
}

/// Maximum metric names in one request URL.
const METRICS_PER_REQUEST: usize = 32;

#[derive(Deserialize)]
struct Metric {
    id: String,
    max: Option<f64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_32_digits() {
        let id = JobId::random();
        assert_eq!(JobId::try_from(id.to_string()), Ok(id));
        for text in ["", "../overview", &"g".repeat(32)] {
            assert_eq!(JobId::try_from(text.to_owned()), Err(InvalidJobId));
        }
    }
}
