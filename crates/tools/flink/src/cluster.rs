//! A cluster of Flink, and its jobs.

use std::fmt;

use levada_types::boxed;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use thiserror::Error;

use crate::address::Address;
use crate::error::FlinkError;
use crate::http::{Body, Http};
use crate::limits::CALL_MAX;
use crate::problem::Problem;

/// The id of a job: 32 hexadecimal digits. Who starts a job may choose it, and so start it once however often that is tried.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct JobId(String);

/// A text is not the id of a job.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("a Flink job ID must be 32 hexadecimal digits")]
pub struct NoJobId;

impl JobId {
    /// One that nobody has used yet.
    pub fn random() -> Self {
        Self(levada_types::hex(&rand::random::<[u8; 16]>()))
    }

    /// The id as it is written.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for JobId {
    type Error = NoJobId;

    fn try_from(text: String) -> Result<Self, NoJobId> {
        let is_id = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
        is_id.then_some(Self(text)).ok_or(NoJobId)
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

/// What a job is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum JobState {
    /// It has just been given to the cluster.
    Initializing,
    /// It waits for places to run at.
    Created,
    /// It runs.
    Running,
    /// Something broke, and it is about to end or to start again.
    Failing,
    /// It has ended by a failure.
    Failed,
    /// It is being cancelled.
    Cancelling,
    /// It was cancelled.
    Canceled,
    /// It has come to its end, or was stopped with a savepoint.
    Finished,
    /// It starts again after a failure.
    Restarting,
    /// Its job manager has gone, and another one may take it up.
    Suspended,
    /// Its job manager looks for what it had been doing.
    Reconciling,
}

impl JobState {
    /// Whether nothing more will come of it.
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
    /// What it is doing.
    pub state: JobState,
    /// When it was started, in milliseconds since 1970.
    #[serde(rename = "start-time")]
    pub started_ms: i64,
    /// Its steps, by id.
    #[serde(default)]
    vertices: Vec<Vertex>,
}

impl Job {
    /// Whether it runs with each of its tasks.
    pub fn runs_whole(&self) -> bool {
        let is_running = |v: &Vertex| matches!(v.status.as_str(), "RUNNING" | "FINISHED");
        self.state == JobState::Running && self.vertices.iter().all(is_running)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Vertex {
    id: String,
    status: String,
}

/// What a cluster is.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Overview {
    /// The version of Flink, such as 1.20.3.
    pub flink_version: String,
    /// Its task managers.
    pub taskmanagers: u32,
    /// Places for tasks.
    pub slots_total: u32,
    /// Those that are free.
    pub slots_available: u32,
}

/// A cluster of Flink, by its REST API.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) http: Http,
}

impl Cluster {
    /// The one at an address. Nothing is asked yet.
    ///
    /// # Errors
    /// This process can speak to nobody.
    pub fn new(address: Address) -> Result<Self, FlinkError> {
        let http = Http::new(address, "Flink cluster")?;
        Ok(Self { http })
    }

    /// Where it is.
    pub fn address(&self) -> &Address {
        &self.http.address
    }

    /// What the cluster is.
    ///
    /// # Errors
    /// It does not answer.
    #[boxed]
    pub async fn overview(&self) -> Result<Overview, FlinkError> {
        let overview = self.http.get(&["overview"]).await;
        overview.map_err(|error| self.http.foreign_if_unknown(error))
    }

    /// A job, if the cluster knows it. Of what has ended it forgets the oldest.
    ///
    /// # Errors
    /// It does not answer.
    #[boxed]
    pub async fn job(&self, id: &JobId) -> Result<Option<Job>, FlinkError> {
        match self.http.get(&["jobs", id.as_str()]).await {
            Err(FlinkError::Unknown(_)) => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Why a job failed, or what made it start again the last time.
    ///
    /// # Errors
    /// The cluster does not answer, or does not know the job.
    #[boxed]
    pub async fn failure(&self, id: &JobId) -> Result<Option<Problem>, FlinkError> {
        let answer: Value = self.http.get(&["jobs", id.as_str(), "exceptions"]).await?;
        let last = &answer["exceptionHistory"]["entries"][0]["stacktrace"];
        let trace = last.as_str().or(answer["root-exception"].as_str());
        Ok(trace.map(Problem::of_trace))
    }

    /// From where a job could go on: its newest checkpoint, if the cluster writes them where others can read them, or its newest savepoint
    /// if that is newer. A job that was stopped with a savepoint has that one.
    ///
    /// # Errors
    /// The cluster does not answer, or does not know the job.
    #[boxed]
    pub async fn resume_point(&self, id: &JobId) -> Result<Option<String>, FlinkError> {
        let path = ["jobs", id.as_str(), "checkpoints"];
        let answer: Value = self.http.get(&path).await?;
        let points = ["completed", "savepoint"].map(|kind| &answer["latest"][kind]);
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

    /// Whether the cluster itself takes jobs up again after the death of its job manager. One that does not forgets them.
    ///
    /// # Errors
    /// The cluster does not answer.
    #[boxed]
    pub async fn remembers_jobs(&self) -> Result<bool, FlinkError> {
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

    /// Ends a job without a savepoint. One that has ended stays as it is.
    ///
    /// # Errors
    /// The cluster does not answer, or does not know the job.
    #[boxed]
    pub async fn cancel(&self, id: &JobId) -> Result<(), FlinkError> {
        let url = self.http.address.join(&["jobs", id.as_str()], &[]);
        let cancelled = self
            .http
            .ask(Method::PATCH, url, Body::Json(json!({})), CALL_MAX)
            .await;
        match cancelled {
            // It is over already.
            Err(FlinkError::Refused(_))
                if self.job(id).await?.is_some_and(|j| j.state.is_over()) =>
            {
                Ok(())
            }
            cancelled => cancelled.map(drop),
        }
    }

    /// How far a job is behind its streams, in milliseconds: the most that any source says, if one says it.
    ///
    /// # Errors
    /// The cluster does not answer.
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
                .chunks(METRICS_AT_ONCE)
            {
                let asked = some.iter().map(|n| **n).collect::<Vec<_>>().join(",");
                let url = self
                    .http
                    .address
                    .join(&path, &[("get", &asked), ("agg", "max")]);
                let found: Vec<Metric> = self
                    .http
                    .read(Method::GET, url, Body::None, CALL_MAX)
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

/// Figures that are asked for by one URL.
const METRICS_AT_ONCE: usize = 32;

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
            assert_eq!(JobId::try_from(text.to_owned()), Err(NoJobId));
        }
    }
}
