//! Pipes of EventBridge Pipes, and the API request by which the CLI and the console create one.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::common::{LastError, Origin};

/// `pipes/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PipeList {
    #[serde(flatten)]
    pub origin: Origin,
    pub pipes: Vec<Pipe>,
    pub after: Option<String>,
}

/// A pipe in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pipe {
    pub arn: String,
    pub name: String,
    pub state: State,
    pub source: String,
    pub target: String,
    /// The number of source records that the pipe has not finished processing. Unknown if the source is remote, missing
    /// or unavailable.
    pub backlog: Option<u64>,
    /// The most recent error, unless a delivery has succeeded since.
    pub last_error: Option<LastError>,
}

/// The state of a pipe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Stopped,
    /// Running, but its source or a destination fails.
    Failing,
    #[default]
    #[serde(other)]
    Running,
}

impl State {
    /// The state as it is displayed in lists.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Stopped => "stopped",
            Self::Failing => "failing",
        }
    }
}

/// `pipes/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PipeDetails {
    pub at_ms: u64,
    #[serde(flatten)]
    pub pipe: Pipe,
    /// The age of the oldest record in the backlog.
    pub oldest_age_ms: Option<u64>,
    pub description: Option<String>,
    /// Event patterns, of which a record must match one.
    pub filters: Vec<String>,
    pub enrichment: Option<String>,
    pub input_template: Option<String>,
    pub dead_letter_target: Option<String>,
    pub role: String,
    pub modified_ms: u64,
}

/// The settings that the CLI and the console offer for a new pipe.
#[derive(Clone, Debug, Default)]
pub struct NewPipe {
    pub source: String,
    pub target: String,
    pub role: String,
    pub filters: Vec<String>,
    pub enrichment: Option<String>,
    pub input_template: Option<String>,
    pub description: Option<String>,
    pub message_group_id: Option<String>,
    /// Whether a stream is read from its oldest record, instead of from its end.
    pub starts_at_oldest: bool,
}

impl NewPipe {
    /// The body of `CreatePipe`.
    pub fn request(self) -> Value {
        let position = if self.starts_at_oldest {
            "TRIM_HORIZON"
        } else {
            "LATEST"
        };
        let stream = |service| {
            (self.source.split(':').nth(2) == Some(service))
                .then(|| json!({ "StartingPosition": position }))
        };
        let filters = self.filters.iter().map(|text| json!({ "Pattern": text }));
        json!({
            "Source": self.source,
            "Target": self.target,
            "RoleArn": self.role,
            "Enrichment": self.enrichment,
            "Description": self.description,
            "SourceParameters": {
                "FilterCriteria": { "Filters": Vec::from_iter(filters) },
                "KinesisStreamParameters": stream("kinesis"),
                "DynamoDBStreamParameters": stream("dynamodb"),
            },
            "TargetParameters": {
                "InputTemplate": self.input_template,
                "SqsQueueParameters": self.message_group_id.map(|id| json!({ "MessageGroupId": id })),
            },
        })
    }
}
