//! Schedules of EventBridge Scheduler, and the API requests by which the CLI and the console change them.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::common::Origin;

/// The group of a schedule that specifies none.
pub const DEFAULT_GROUP: &str = "default";

/// `schedules/list`, and `schedules/search`, which covers all regions.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ScheduleList {
    #[serde(flatten)]
    pub origin: Origin,
    /// In order of `GROUP/NAME`. A page of a filtered list can be short or empty although more pages follow.
    pub schedules: Vec<Schedule>,
    pub after: Option<String>,
}

/// A schedule in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Schedule {
    pub arn: String,
    pub region: String,
    pub group: String,
    pub name: String,
    pub state: State,
    pub target: String,
    /// The remaining fields are set only for a caller who may call `GetSchedule`.
    pub expression: Option<String>,
    pub timezone: Option<String>,
    /// The time of the next attempt, which can be a retry.
    pub next_at_ms: Option<u64>,
    pub last_attempt: Option<Attempt>,
}

/// The state of a schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Disabled,
    /// Enabled, and its last attempt failed.
    Failing,
    /// Enabled, but it has no further invocation.
    Completed,
    #[default]
    #[serde(other)]
    Enabled,
}

impl State {
    /// The state as it is displayed in lists.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Disabled => "disabled",
            Self::Failing => "failing",
            Self::Completed => "completed",
        }
    }
}

/// An attempt to invoke a schedule's target.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Attempt {
    pub at_ms: u64,
    pub outcome: Outcome,
    pub error: Option<String>,
}

/// The result of an [`Attempt`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Delivered,
    DeadLettered,
    Dropped,
    /// The invocation is still pending.
    #[default]
    #[serde(other)]
    Failed,
}

impl Outcome {
    /// The outcome as it is displayed in lists.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::DeadLettered => "dead-lettered",
            Self::Dropped => "dropped",
            Self::Failed => "failed",
        }
    }
}

/// `schedules/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ScheduleDetails {
    pub at_ms: u64,
    #[serde(flatten)]
    pub schedule: Schedule,
    /// The next invocations, with the delay of a flexible window. Retries are not included.
    pub next_times_ms: Vec<u64>,
    /// The failed attempts of the pending invocation.
    pub failed_attempts: u32,
    pub description: Option<String>,
    pub start_ms: Option<u64>,
    pub end_ms: Option<u64>,
    pub window_minutes: Option<u32>,
    pub role: String,
    pub input: Option<String>,
    pub dead_letter_queue: Option<String>,
    pub retries_max: u32,
    pub event_age_secs_max: u32,
    pub is_deleted_after_completion: bool,
    pub modified_ms: u64,
}

/// Splits an ARN, `GROUP/NAME` or a plain name into the group, if there is one, and the name.
pub fn split_name(text: &str) -> (Option<&str>, &str) {
    let path = text.split_once(":schedule/").map_or(text, |(_, path)| path);
    path.split_once('/')
        .map_or((None, path), |(group, name)| (Some(group), name))
}

/// Shortens `GROUP/NAME` to the name if the group is the default one.
pub fn display_name(path: &str) -> &str {
    match split_name(path) {
        (Some(DEFAULT_GROUP), name) => name,
        _ => path,
    }
}

/// Converts a `GetSchedule` response to the `UpdateSchedule` request that changes only the state.
///
/// `UpdateSchedule` resets every member that it does not receive, so unknown members are passed on too.
pub fn update_state_request(mut schedule: Value, is_enabled: bool) -> Value {
    if let Value::Object(members) = &mut schedule {
        for output_only in ["Arn", "Name", "CreationDate", "LastModificationDate"] {
            members.remove(output_only);
        }
        let state = if is_enabled { "ENABLED" } else { "DISABLED" };
        members.insert("State".to_owned(), state.into());
    }
    schedule
}

/// The settings that the CLI and the console offer for a new schedule.
#[derive(Clone, Debug, Default)]
pub struct NewSchedule {
    pub group: Option<String>,
    pub expression: String,
    pub timezone: Option<String>,
    pub target: String,
    pub role: String,
    pub input: Option<String>,
    pub description: Option<String>,
    pub dead_letter_queue: Option<String>,
    pub message_group_id: Option<String>,
    pub partition_key: Option<String>,
    pub event_source: Option<String>,
    pub detail_type: Option<String>,
    pub is_deleted_after_completion: bool,
}

impl NewSchedule {
    /// The body of `CreateSchedule`.
    pub fn request(self) -> Value {
        let is_event = self.event_source.is_some() || self.detail_type.is_some();
        json!({
            "GroupName": self.group,
            "ScheduleExpression": self.expression,
            "ScheduleExpressionTimezone": self.timezone,
            "Description": self.description,
            "FlexibleTimeWindow": { "Mode": "OFF" },
            "ActionAfterCompletion": self.is_deleted_after_completion.then_some("DELETE"),
            "Target": {
                "Arn": self.target,
                "RoleArn": self.role,
                "Input": self.input,
                "DeadLetterConfig": self.dead_letter_queue.map(|arn| json!({ "Arn": arn })),
                "SqsParameters": self.message_group_id.map(|id| json!({ "MessageGroupId": id })),
                "KinesisParameters": self.partition_key.map(|key| json!({ "PartitionKey": key })),
                "EventBridgeParameters": is_event.then(|| json!({ "Source": self.event_source, "DetailType": self.detail_type })),
            },
        })
    }
}
