//! Jobs that are programs: JARs.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_types::boxed;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::{Cluster, JobId};
use crate::error::FlinkError;
use crate::http::Body;
use crate::limits::{CALL_MAX, JAR_BYTES_MAX, RUN_MAX, UPLOAD_MAX};

/// A JAR that a cluster has. It is gone with the cluster's job manager.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Jar(String);

/// How a JAR is run.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The id that the job gets: a JAR that starts several jobs fails with one.
    pub job: Option<JobId>,
    /// The class whose `main` runs, if the JAR's manifest does not name it.
    pub entry_class: Option<String>,
    /// What `main` is given.
    pub arguments: Vec<String>,
    /// Tasks of each step, if not as many as the cluster has as a setting.
    pub parallelism: Option<u32>,
    /// The savepoint that it starts from.
    pub savepoint: Option<String>,
    /// Whether it starts though the savepoint has state that the program no longer knows.
    pub drops_state: bool,
    /// Flink's settings for this job.
    pub settings: BTreeMap<String, String>,
}

impl Cluster {
    /// Uploads a JAR.
    ///
    /// # Errors
    /// It is too long, or the cluster takes none (`web.submit.enable`).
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
        let answer: Value = self.http.read(Method::POST, url, body, UPLOAD_MAX).await?;
        // A path on Flink's disk, whose last part is the id.
        let name = answer["filename"].as_str().unwrap_or_default();
        match name.rsplit(['/', '\\']).next() {
            Some(id) if !id.is_empty() => Ok(Jar(id.to_owned())),
            _ => Err(self
                .http
                .foreign("the response to the JAR upload contains no file name".to_owned())),
        }
    }

    /// Runs a JAR, and answers when its `main` has given the job to the cluster.
    ///
    /// # Errors
    /// The cluster does not have the JAR any more ([`FlinkError::Unknown`] or a refusal), or `main` failed.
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

    /// Deletes a JAR there. Jobs that came from it go on.
    ///
    /// # Errors
    /// The cluster does not answer, or has it no more.
    #[boxed]
    pub async fn delete_jar(&self, jar: &Jar) -> Result<(), FlinkError> {
        let url = self.http.address.join(&["jars", &jar.0], &[]);
        let deleted = self
            .http
            .ask(Method::DELETE, url, Body::None, CALL_MAX)
            .await;
        deleted.map(drop)
    }
}
