//! The catalog row of an application. It is stored as JSON, and new fields need a default.

use std::collections::BTreeMap;

use levada_broker::{Broker, Document, DocumentError, RouteError};
use levada_flink::{JobId, Trigger};
use levada_types::{AccountId, Region};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::code::{Code, CodeKind};
use crate::limits::{CHECKPOINTS_SKIPPED_MAX, OPERATIONS_MAX, REASON_CHARS_MAX};
use crate::script;
use crate::shapes::{
    ApplicationEncryptionConfigurationDescription, ApplicationStatus,
    FlinkApplicationConfigurationDescription, RuntimeEnvironment, SnapshotMode, SnapshotStatus,
};

levada_types::scoped_name!(
    /// The catalog key of an application.
    ApplicationKey
);

impl ApplicationKey {
    pub(crate) fn arn(&self) -> String {
        let (account, region, name) = (self.account, &self.region, &self.name);
        let partition = region.partition();
        format!("arn:{partition}:kinesisanalytics:{region}:{account}:application/{name}")
    }

    pub(crate) fn from_arn(arn: &str) -> Option<Self> {
        let parts: Vec<&str> = arn.splitn(6, ':').collect();
        let ["arn", _, "kinesisanalytics", region, account, name] = parts[..] else {
            return None;
        };
        Some(Self {
            account: account.parse().ok()?,
            region: region.parse().ok()?,
            name: name.strip_prefix("application/")?.to_owned(),
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Status {
    #[default]
    Ready,
    Starting,
    Running,
    Stopping,
    ForceStopping,
    Updating,
    Deleting,
}

impl From<Status> for ApplicationStatus {
    fn from(status: Status) -> Self {
        match status {
            Status::Ready => Self::Ready,
            Status::Starting => Self::Starting,
            Status::Running => Self::Running,
            Status::Stopping => Self::Stopping,
            Status::ForceStopping => Self::ForceStopping,
            Status::Updating => Self::Updating,
            Status::Deleting => Self::Deleting,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Application {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
    /// Starts at 1, and increases with each configuration change.
    pub(crate) version: u64,
    pub(crate) description: Option<String>,
    pub(crate) runtime: RuntimeEnvironment,
    pub(crate) role_arn: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) code: Option<Code>,
    #[serde(deserialize_with = "deserialize_flink")]
    pub(crate) flink: FlinkApplicationConfigurationDescription,
    pub(crate) encryption: Option<ApplicationEncryptionConfigurationDescription>,
    pub(crate) rollback_enabled: Option<bool>,
    pub(crate) snapshot_mode: Option<SnapshotMode>,
    /// Property groups by id.
    pub(crate) properties: BTreeMap<String, BTreeMap<String, String>>,
    #[serde(rename = "is_without_snapshots")]
    pub(crate) snapshots_disabled: bool,
    pub(crate) logging: Vec<LoggingOption>,
    pub(crate) restore: Restore,
    pub(crate) status: Status,
    pub(crate) run: Option<Run>,
    pub(crate) stop: Option<Stop>,
    /// The last checkpoint of a job that failed. It is newer than every snapshot, so the next start resumes from it.
    pub(crate) retained_checkpoint: Option<String>,
    /// The application's snapshots, oldest first.
    pub(crate) snapshots: Vec<Snapshot>,
    /// The operation history, oldest first.
    pub(crate) operations: Vec<Operation>,
    /// The error that prevents the application from making progress, or that ended its job.
    #[serde(rename = "trouble")]
    pub(crate) last_error: Option<LastError>,
}

/// A stored `CheckpointingEnabled` may have any JSON type. Only the boolean `false` disables checkpoints.
fn deserialize_flink<'de, D: serde::Deserializer<'de>>(
    parser: D,
) -> Result<FlinkApplicationConfigurationDescription, D::Error> {
    let mut stored = Value::deserialize(parser)?;
    if let Some(flag) =
        stored.pointer_mut("/CheckpointConfigurationDescription/CheckpointingEnabled")
    {
        *flag = Value::Bool(*flag != false);
    }
    serde_json::from_value(stored).map_err(serde::de::Error::custom)
}

/// One Flink job of an application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// The job's id. It is chosen before submission, so that submitting is idempotent.
    pub(crate) job: JobId,
    /// When the job was requested.
    pub(crate) since_ms: u64,
    /// The savepoint or checkpoint to restore.
    pub(crate) from: Option<String>,
    #[serde(default, rename = "drops_state")]
    pub(crate) allows_non_restored_state: bool,
    /// When a node last started to submit the job.
    #[serde(default, rename = "given_ms")]
    pub(crate) submitted_ms: Option<u64>,
    /// Whether all tasks have been seen running.
    #[serde(default)]
    pub(crate) has_run: bool,
    /// How many earlier checkpoints were tried and found missing.
    #[serde(default)]
    pub(crate) skipped: u32,
    /// The latest checkpoint, from which a new job resumes if Flink loses this one.
    #[serde(default)]
    pub(crate) checkpoint: Option<String>,
}

impl Run {
    pub(crate) fn new(from: Option<String>, allows_non_restored_state: bool, now_ms: u64) -> Self {
        Self {
            job: JobId::random(),
            since_ms: now_ms,
            from,
            allows_non_restored_state,
            submitted_ms: None,
            has_run: false,
            skipped: 0,
            checkpoint: None,
        }
    }

    /// The newest state from which another job can continue this one.
    pub(crate) fn resume_point(&self) -> Option<String> {
        self.checkpoint.clone().or_else(|| self.from.clone())
    }

    /// If `reason` reports a missing checkpoint, returns a job that restores the next one. Flink retains only its latest
    /// checkpoint, which may be newer than the recorded one.
    pub(crate) fn retry_with_next_checkpoint(&self, reason: &str, now_ms: u64) -> Option<Self> {
        let is_lost = reason.contains("Cannot find checkpoint")
            || reason.contains("Cannot find meta data file");
        let (path, number) = self.from.as_deref()?.rsplit_once("/chk-")?;
        let number: u64 = number.parse().ok()?;
        (is_lost && self.skipped < CHECKPOINTS_SKIPPED_MAX).then(|| Self {
            skipped: self.skipped + 1,
            ..Self::new(
                Some(format!("{path}/chk-{}", number + 1)),
                self.allows_non_restored_state,
                now_ms,
            )
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Restore {
    pub(crate) from: RestoreSource,
    #[serde(rename = "drops_state")]
    pub(crate) allows_non_restored_state: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RestoreSource {
    Nothing,
    #[default]
    Latest,
    Snapshot(String),
}

/// A pending stop with a savepoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) trigger: Trigger,
    /// The name of the resulting snapshot.
    pub(crate) snapshot: String,
    /// Whether an update resumes from this snapshot, regardless of the application's restore configuration.
    #[serde(default)]
    pub(crate) resumes: bool,
}

/// A named Flink savepoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) name: String,
    pub(crate) created_ms: u64,
    /// The application's version.
    pub(crate) version: u64,
    pub(crate) runtime: RuntimeEnvironment,
    pub(crate) status: SnapshotStatus,
    pub(crate) trigger: Trigger,
    /// The savepoint's path, once it is written.
    pub(crate) location: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LoggingOption {
    pub(crate) id: String,
    pub(crate) log_stream_arn: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Outcome {
    Successful,
    /// Superseded by a later operation.
    Cancelled,
    Failed(String),
}

/// An asynchronous start, stop or update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Operation {
    pub(crate) id: String,
    /// The action, such as `StartApplication`.
    pub(crate) name: String,
    pub(crate) started_ms: u64,
    pub(crate) ended_ms: Option<u64>,
    pub(crate) outcome: Option<Outcome>,
    /// The versions before and after an update.
    pub(crate) versions: Option<(u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastError {
    /// When the error first occurred.
    pub(crate) at_ms: u64,
    #[serde(rename = "why")]
    pub(crate) reason: String,
}

impl Document for Application {
    const KIND: &'static str = "analytics";
}

impl Application {
    /// Reads the local catalog, which may lag.
    pub(crate) fn find(broker: &Broker, key: &ApplicationKey) -> Option<Self> {
        broker.catalog().document(&key.to_string())
    }

    /// An account's applications in a region, ordered by name.
    pub(crate) fn list(broker: &Broker, account: AccountId, region: &Region) -> Vec<Self> {
        let all = broker
            .catalog()
            .documents::<Self>(&format!("{account}/{region}/"));
        all.into_iter().map(|(_, row)| row).collect()
    }

    /// Updates a row atomically. `edit` runs again after a conflict.
    pub(crate) async fn update_row<A, E>(
        broker: &Broker,
        key: &ApplicationKey,
        edit: impl Fn(Option<Self>) -> Result<(Option<Self>, A), E>,
    ) -> Result<A, DocumentError<E>> {
        broker
            .catalog()
            .change_document(key.to_string(), edit)
            .await
    }

    /// The application's SQL, if it was sent inline.
    pub(crate) async fn inline_sql(
        &self,
        broker: &Broker,
        key: &ApplicationKey,
    ) -> Result<Option<String>, RouteError> {
        match &self.code {
            Some(code) if code.kind == CodeKind::Sql && code.location.is_none() => {
                Ok(String::from_utf8(code.read(broker, key).await?.into()).ok())
            }
            _ => Ok(None),
        }
    }

    /// The streams that the application's SQL writes to.
    pub(crate) fn outputs(&self, sql: &str) -> Vec<String> {
        script::substitute_properties(sql, &self.properties)
            .map_or_else(|_| Vec::new(), |sql| script::outputs(&sql))
    }

    /// Records a new operation, and cancels the one in progress. Returns its id.
    pub(crate) fn start_operation(&mut self, name: &str, at_ms: u64) -> String {
        self.end_operation(at_ms, Outcome::Cancelled);
        let id = levada_types::hex(&rand::random::<[u8; 10]>());
        self.operations.push(Operation {
            id: id.clone(),
            name: name.to_owned(),
            started_ms: at_ms,
            ended_ms: None,
            outcome: None,
            versions: None,
        });
        let surplus = self.operations.len().saturating_sub(OPERATIONS_MAX);
        self.operations.drain(..surplus);
        id
    }

    pub(crate) fn end_operation(&mut self, at_ms: u64, outcome: Outcome) {
        let open = self.operations.last_mut().filter(|o| o.outcome.is_none());
        if let Some(operation) = open {
            operation.ended_ms = Some(at_ms);
            operation.outcome = Some(outcome);
        }
    }

    /// Sets the application's last error. A repeated error keeps its first timestamp.
    pub(crate) fn record_error(&mut self, at_ms: u64, reason: &str) {
        let reason: String = reason.chars().take(REASON_CHARS_MAX).collect();
        if self
            .last_error
            .as_ref()
            .is_none_or(|known| known.reason != reason)
        {
            self.last_error = Some(LastError { at_ms, reason });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_arns_round_trip() {
        let key = ApplicationKey {
            account: AccountId::DEFAULT,
            region: Region::us_east_1(),
            name: "Clicks.v2".to_owned(),
        };
        assert_eq!(ApplicationKey::read(&key.to_string()), Some(key.clone()));
        assert_eq!(ApplicationKey::from_arn(&key.arn()), Some(key));
        assert_eq!(
            ApplicationKey::from_arn("arn:aws:kinesis:us-east-1:1:stream/a"),
            None
        );
    }

    #[test]
    fn missing_checkpoint_retries_with_the_next_checkpoint() {
        let reason = "Cannot find checkpoint or savepoint file/directory 'file:/a/chk-6' on file system 'file'.";
        let run = Run::new(Some("file:/a/chk-6".to_owned()), false, 1);
        let next = run.retry_with_next_checkpoint(reason, 2).unwrap();
        assert_eq!(
            (next.from.as_deref(), next.skipped),
            (Some("file:/a/chk-7"), 1)
        );
        assert_ne!(next.job, run.job);
        assert_eq!(run.retry_with_next_checkpoint("no slots", 2), None);
        let savepoint = Run::new(Some("file:/a/savepoint-1".to_owned()), false, 1);
        assert_eq!(savepoint.retry_with_next_checkpoint(reason, 2), None);
        let last = Run {
            skipped: CHECKPOINTS_SKIPPED_MAX,
            ..run
        };
        assert_eq!(last.retry_with_next_checkpoint(reason, 2), None);
    }

    #[test]
    fn operation_history_is_bounded() {
        let mut row = Application::default();
        for number in 0..OPERATIONS_MAX as u64 + 5 {
            row.start_operation("StartApplication", number);
        }
        assert_eq!(row.operations.len(), OPERATIONS_MAX);
        assert_eq!(row.operations[0].outcome, Some(Outcome::Cancelled));
        row.end_operation(99, Outcome::Successful);
        row.end_operation(100, Outcome::Cancelled);
        let last = row.operations.last().unwrap();
        assert_eq!(
            (last.ended_ms, &last.outcome),
            (Some(99), &Some(Outcome::Successful))
        );
    }
}
