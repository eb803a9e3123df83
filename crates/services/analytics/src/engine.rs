//! Submits applications to Flink as jobs.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use levada_flink::{Cluster, FlinkError, Run as JarRun, SqlGateway};
use levada_host::buckets::{BucketActor, ObjectLocation};
use levada_host::{Failure, Host, random};
use tokio::sync::Semaphore;

use crate::code::{Code, CodeKind, Location};
use crate::limits::{CODE_BYTES_MAX, DOWNLOADS_MAX, SQL_BYTES_MAX};
use crate::model::{Application, ApplicationKey, Run};
use crate::script;

pub(crate) const NO_CLUSTER: &str = "no Flink cluster is configured: set flink.rest or LEVADA_FLINK_REST to the URL of its REST API";
pub(crate) const NO_GATEWAY: &str = "no Flink SQL gateway is configured: set flink.sql_gateway or LEVADA_FLINK_SQL_GATEWAY to its URL";

/// The property group that is passed to Flink as configuration.
const SETTINGS_GROUP: &str = "flink";

/// Limits concurrent code downloads, and thus the memory of applications that start at the same time.
static DOWNLOADS: Semaphore = Semaphore::const_new(DOWNLOADS_MAX);

/// Downloads an object of at most the given size. An error has a message, and whether it is retryable.
pub type FetchCode = dyn Fn(Location, usize) -> Pin<Box<dyn Future<Output = Result<Bytes, (String, bool)>> + Send>>
    + Send
    + Sync;

/// The clients that run applications.
#[derive(Clone)]
pub struct Engine {
    /// Flink's REST API, if configured.
    pub cluster: Option<Cluster>,
    /// Flink's SQL gateway, if configured.
    pub gateway: Option<SqlGateway>,
    /// Downloads code from the external object store.
    pub fetch: Arc<FetchCode>,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine")
            .field("cluster", &self.cluster)
            .field("gateway", &self.gateway)
            .finish_non_exhaustive()
    }
}

pub(crate) enum SubmitError {
    Retryable(String),
    Permanent(String),
}

impl From<FlinkError> for SubmitError {
    fn from(error: FlinkError) -> Self {
        match error {
            FlinkError::Unreachable { .. } => Self::Retryable(error.to_string()),
            error => Self::Permanent(error.to_string()),
        }
    }
}

impl Engine {
    /// Names the setting that this node lacks to run `code`.
    pub(crate) fn missing_setting(&self, code: Option<&Code>) -> Option<&'static str> {
        if self.cluster.is_none() {
            return Some(NO_CLUSTER);
        }
        let is_sql = code.is_some_and(|code| code.kind == CodeKind::Sql);
        (is_sql && self.gateway.is_none()).then_some(NO_GATEWAY)
    }

    /// Submits the job. This is idempotent, because the job id comes from the row.
    pub(crate) async fn start(
        &self,
        host: &Host,
        key: &ApplicationKey,
        row: &Application,
        run: &Run,
    ) -> Result<(), SubmitError> {
        let Some(code) = &row.code else {
            return Err(SubmitError::Permanent(
                "the application has no code".to_owned(),
            ));
        };
        if let Some(reason) = self.missing_setting(Some(code)) {
            return Err(SubmitError::Retryable(reason.to_owned()));
        }
        let _download;
        let text = match &code.location {
            Some(location) => {
                _download = DOWNLOADS.acquire().await;
                let bytes_max = match code.kind {
                    CodeKind::Sql => SQL_BYTES_MAX,
                    CodeKind::Jar => CODE_BYTES_MAX,
                };
                let actor = BucketActor::Worker {
                    account: key.account,
                    role: Some(&row.role_arn),
                };
                let fetched = self.download(host, actor, location, bytes_max).await;
                fetched.map_err(|(reason, is_retryable)| match is_retryable {
                    true => SubmitError::Retryable(reason),
                    false => SubmitError::Permanent(reason),
                })?
            }
            None => {
                let read = code.read(host.broker(), key).await;
                read.map_err(|error| SubmitError::Retryable(error.to_string()))?
            }
        };
        let settings = settings(row, run);
        match code.kind {
            CodeKind::Sql => self.start_sql(&text, row, settings).await,
            CodeKind::Jar => self.start_jar(&text, row, run, settings).await,
        }
    }

    /// Reads code from a bucket. An error has a message, and whether it is retryable.
    async fn download(
        &self,
        host: &Host,
        actor: BucketActor<'_>,
        location: &Location,
        bytes_max: usize,
    ) -> Result<Bytes, (String, bool)> {
        let Some(buckets) = host.built_in_buckets() else {
            return (self.fetch)(location.clone(), bytes_max).await;
        };
        let (bucket, key) = (location.bucket(), location.key.as_str());
        let object = ObjectLocation {
            bucket,
            key,
            version: location.version.as_deref(),
        };
        buckets
            .get(host, actor, object, bytes_max)
            .await
            .map_err(|failure| {
                let is_retryable = !matches!(&failure, Failure::Aws(error) if error.status < 500);
                let error = failure.into_aws("GetObject", &random::uuid().text());
                (
                    format!(
                        "failed to read s3://{bucket}/{key}: {}: {}",
                        error.query_code, error.message
                    ),
                    is_retryable,
                )
            })
    }

    async fn start_jar(
        &self,
        jar: &Bytes,
        row: &Application,
        run: &Run,
        settings: BTreeMap<String, String>,
    ) -> Result<(), SubmitError> {
        let Some(cluster) = &self.cluster else {
            return Err(SubmitError::Retryable(NO_CLUSTER.to_owned()));
        };
        let properties = row.properties.iter();
        let properties = properties.filter(|(group, _)| *group != SETTINGS_GROUP);
        let arguments = properties.flat_map(|(group, map)| {
            map.iter()
                .flat_map(move |(key, value)| [format!("--{group}.{key}"), value.clone()])
        });
        let request = JarRun {
            job: Some(run.job.clone()),
            arguments: arguments.collect(),
            savepoint: run.from.clone(),
            drops_state: run.allows_non_restored_state,
            settings,
            ..JarRun::default()
        };
        let jar = cluster.upload(jar).await?;
        let started = cluster.run(&jar, &request).await;
        // Delete the uploaded JAR, because the job has its own copy. A failed deletion is harmless.
        if let Err(error) = cluster.delete_jar(&jar).await {
            tracing::debug!(%error, "failed to delete an uploaded JAR");
        }
        started.map(drop).map_err(|error| match error {
            // A job manager that took over after the upload does not have the file.
            FlinkError::Unknown(problem) => SubmitError::Retryable(problem.message),
            FlinkError::Rejected(problem)
                if problem.message.contains("application.jar does not exist") =>
            {
                SubmitError::Retryable(problem.message)
            }
            error => error.into(),
        })
    }

    async fn start_sql(
        &self,
        text: &Bytes,
        row: &Application,
        settings: BTreeMap<String, String>,
    ) -> Result<(), SubmitError> {
        let Some(gateway) = &self.gateway else {
            return Err(SubmitError::Retryable(NO_GATEWAY.to_owned()));
        };
        let permanent = SubmitError::Permanent;
        let text = std::str::from_utf8(text)
            .map_err(|_| permanent("the SQL is not valid UTF-8".to_owned()))?;
        let text = script::substitute_properties(text, &row.properties).map_err(permanent)?;
        let job = script::job(&text).map_err(permanent)?;
        let session = gateway.open(&settings).await?;
        let run = async {
            for statement in &job.setup {
                let result = session.run(statement.text).await;
                result.map_err(|error| {
                    located_submit_error(error, row, |problem| statement.locate(problem))
                })?;
            }
            let result = session.run(&job.text).await;
            result
                .map_err(|error| located_submit_error(error, row, |problem| job.locate(problem)))?;
            Ok(())
        };
        let result = run.await;
        // The gateway expires idle sessions anyway.
        if let Err(error) = session.close().await {
            tracing::debug!(%error, "failed to close an SQL gateway session");
        }
        result
    }
}

fn located_submit_error(
    error: FlinkError,
    row: &Application,
    locate: impl Fn(levada_flink::Problem) -> levada_flink::Problem,
) -> SubmitError {
    match error {
        FlinkError::Rejected(mut problem) => {
            // Hide parse errors of a script in a bucket: they quote it to callers who may not be allowed to read that
            // bucket.
            let is_in_bucket = row
                .code
                .as_ref()
                .is_some_and(|code| code.location.is_some());
            if is_in_bucket && problem.position.is_some() {
                problem.message =
                    "Flink rejected the SQL; its SQL gateway's log has the reason".to_owned();
            }
            FlinkError::Rejected(locate(problem)).into()
        }
        error => error.into(),
    }
}

/// The job's Flink configuration. User properties override everything but the job's identity and restore point.
fn settings(row: &Application, run: &Run) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    let mut set = |name: &str, value: String| settings.insert(name.to_owned(), value);
    if let Some(checkpoints) = &row.flink.checkpoint_configuration_description
        && checkpoints.checkpointing_enabled != Some(false)
    {
        if let Some(ms) = checkpoints.checkpoint_interval {
            set("execution.checkpointing.interval", format!("{ms} ms"));
        }
        if let Some(ms) = checkpoints.min_pause_between_checkpoints {
            set("execution.checkpointing.min-pause", format!("{ms} ms"));
        }
    }
    let group = row.flink.parallelism_configuration_description.as_ref();
    let parallelism = group.and_then(|group| group.parallelism).unwrap_or(1);
    set("parallelism.default", parallelism.to_string());
    // Retained checkpoints let a job resume after Flink has lost it.
    set(
        "execution.checkpointing.externalized-checkpoint-retention",
        "RETAIN_ON_CANCELLATION".to_owned(),
    );
    for (name, value) in row.properties.get(SETTINGS_GROUP).into_iter().flatten() {
        set(name, value.clone());
    }
    set("pipeline.name", row.name.clone());
    set("$internal.pipeline.job-id", run.job.to_string());
    if let Some(from) = &run.from {
        // Flink 1.20 renamed these settings.
        for name in ["execution.savepoint.path", "execution.state-recovery.path"] {
            set(name, from.clone());
        }
        for name in [
            "execution.savepoint.ignore-unclaimed-state",
            "execution.state-recovery.ignore-unclaimed-state",
        ] {
            set(name, run.allows_non_restored_state.to_string());
        }
    }
    settings
}
