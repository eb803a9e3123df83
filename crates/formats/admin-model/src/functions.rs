//! Lambda functions.

use serde::{Deserialize, Serialize};

use crate::common::Origin;

/// `functions/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FunctionList {
    #[serde(flatten)]
    pub origin: Origin,
    pub functions: Vec<Function>,
    pub after: Option<String>,
}

/// A function. Its counts are None if its owner node did not respond.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Function {
    pub name: String,
    pub timeout_secs: u64,
    pub memory_mb: u64,
    pub idle: Option<u64>,
    pub busy: Option<u64>,
    /// Running processes. A host has fewer than `idle` and `busy` workers, because it starts them on demand.
    #[serde(rename = "processes")]
    pub process_count: Option<u64>,
    pub invocations: Option<u64>,
    pub errors: Option<u64>,
    pub average_ms: Option<u64>,
    /// Asynchronous events that have not been processed yet.
    pub pending_events: Option<u64>,
    pub undelivered_events: Option<u64>,
    pub destination_error: Option<String>,
    /// Why the last asynchronous invocation failed.
    pub last_error: Option<String>,
    pub sources: Vec<EventSource>,
}

impl Function {
    /// The number of running processes.
    pub fn processes(&self) -> Option<u64> {
        self.process_count.or(self.workers())
    }

    /// The number of invocations that can run concurrently.
    pub fn workers(&self) -> Option<u64> {
        Some(self.idle? + self.busy?)
    }

    /// The backlog of all sources and of asynchronous invocations.
    pub fn waiting(&self) -> Option<u64> {
        let sources: Option<u64> = self.sources.iter().map(|source| source.waiting).sum();
        Some(sources? + self.pending_events.unwrap_or(0))
    }
}

/// An event source mapping.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EventSource {
    pub uuid: String,
    pub arn: String,
    pub qualifier: Option<String>,
    pub is_enabled: bool,
    pub waiting: Option<u64>,
    #[serde(rename = "behind_ms")]
    pub lag_ms: Option<u64>,
    pub result: Option<String>,
    /// The patterns of its `FilterCriteria`.
    pub filters: Vec<String>,
}

impl EventSource {
    /// The last processing result, if it is an error.
    pub fn error(&self) -> Option<&str> {
        self.result
            .as_deref()
            .filter(|result| !matches!(*result, "" | "OK"))
    }
}

/// `functions/show`, `pause`, `resume` and `rewind`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FunctionDetails {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub function: Function,
}

/// `functions/logs`: the log tails of recent invocations, in base64.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Logs {
    pub logs: Vec<String>,
}
