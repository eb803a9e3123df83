//! Flink applications.

use serde::{Deserialize, Serialize};

use crate::common::{LastError, Origin};

/// `applications/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ApplicationList {
    #[serde(flatten)]
    pub origin: Origin,
    pub has_flink: bool,
    pub applications: Vec<Application>,
    pub after: Option<String>,
}

/// An application in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Application {
    pub name: String,
    pub status: String,
    pub runtime: String,
    pub code: Option<String>,
    pub version: u64,
    pub since_ms: Option<u64>,
    pub job: Option<String>,
    pub lag_ms: Option<u64>,
    #[serde(rename = "trouble")]
    pub last_error: Option<LastError>,
}

/// `applications/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ApplicationDetails {
    #[serde(flatten)]
    pub application: Application,
    pub outputs: Vec<String>,
    pub snapshots: Vec<Snapshot>,
    pub operations: Vec<Operation>,
}

/// A savepoint.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Snapshot {
    pub name: String,
    pub status: String,
    pub at_ms: u64,
}

/// A start, stop or update.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Operation {
    pub name: String,
    pub at_ms: u64,
    #[serde(rename = "is_over")]
    pub is_finished: bool,
    #[serde(rename = "why")]
    pub error: Option<String>,
}
