//! Uploads, runs and deletes JARs.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_types::boxed;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::{Cluster, JobId};
use crate::error::FlinkError;
use crate::http::Body;
use crate::limits::{JAR_BYTES_MAX, REQUEST_TIMEOUT, RUN_MAX, UPLOAD_MAX};

/// An uploaded JAR. It is lost when the job manager restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Jar(String);

/// How a JAR is run.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The job's ID. If it is set, a JAR that starts several jobs fails.
    pub job: Option<JobId>,
    /// The class whose `main` runs, if the JAR's manifest does not name it.
    pub entry_class: Option<String>,
    /// The arguments of `main`.
    pub arguments: Vec<String>,
    /// Overrides the cluster's default parallelism.
    pub parallelism: Option<u32>,
    /// The savepoint that it starts from.
    pub savepoint: Option<String>,
    /// Whether to start even if the savepoint has state that the program no longer uses.
    pub drops_state: bool,
    /// Flink's settings for this job.
    pub settings: BTreeMap<String, String>,
}

impl Cluster {
    /// Uploads a JAR.
    ///
    /// # Errors
    /// The JAR is too large, or the cluster disables uploads (`web.submit.enable`).
    #[boxed]
    pub async fn upload(&self, jar: &Bytes) -> Result<Jar, FlinkError> {
        if jar.len() > JAR_BYTES_MAX {
            return Err(FlinkError::TooLong {
                what: "the JAR",
                limit: JAR_BYTES_MAX,
            });
        }
        let boundary = levada_types::hex(&rand::random::<[u8; 16]>());
        let head = format!(
            "--{boundary}\r\nContent-Disposition: form-data; name=\"jarfile\"; filename=\"application.jar\"\r\n\
             Content-Type: application/java-archive\r\n\r\n"
        );
        let tail = format!("\r\n--{boundary}--\r\n");
        let url = self.http.address.join(&["jars", "upload"], &[]);
        let kind = format!("multipart/form-data; boundary={boundary}");
        let body = Body::Bytes(kind, vec![head.into(), jar.clone(), tail.into()]);
        let response: Value = self.http.read(Method::POST, url, body, UPLOAD_MAX).await?;
        // A path on Flink's disk, whose last component is the ID.
        let name = response["filename"].as_str().unwrap_or_default();
        match name.rsplit(['/', '\\']).next() {
            Some(id) if !id.is_empty() => Ok(Jar(id.to_owned())),
            _ => Err(self
                .http
                .foreign("the response to the JAR upload contains no file name".to_owned())),
        }
    }

    /// Runs a JAR, and returns when its `main` has submitted the job.
    ///
    /// # Errors
    /// The cluster no longer has the JAR ([`FlinkError::Unknown`] or a rejection), or `main` failed.
    #[boxed]
    pub async fn run(&self, jar: &Jar, run: &Run) -> Result<JobId, FlinkError> {
        #[derive(Deserialize)]
        struct Started {
            jobid: JobId,
        }
        let body = json!({
            "entryClass": run.entry_class,
            "programArgsList": run.arguments,
            "parallelism": run.parallelism,
            "jobId": run.job,
            "savepointPath": run.savepoint,
            "allowNonRestoredState": run.drops_state,
            "flinkConfiguration": run.settings,
        });
        let url = self.http.address.join(&["jars", &jar.0, "run"], &[]);
        let started: Started = self
            .http
            .read(Method::POST, url, Body::Json(body), RUN_MAX)
            .await?;
        Ok(started.jobid)
    }

    /// Deletes an uploaded JAR. Its jobs continue to run.
    ///
    /// # Errors
    /// The cluster is unreachable, or no longer has the JAR.
    #[boxed]
    pub async fn delete_jar(&self, jar: &Jar) -> Result<(), FlinkError> {
        let url = self.http.address.join(&["jars", &jar.0], &[]);
        let deleted = self
            .http
            .request(Method::DELETE, url, Body::None, REQUEST_TIMEOUT)
            .await;
        deleted.map(drop)
    }
}
