//! CloudWatch alarms.

use serde::{Deserialize, Serialize};

use crate::common::Origin;

/// `alarms/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AlarmList {
    #[serde(flatten)]
    pub origin: Origin,
    pub alarms: Vec<Alarm>,
    pub after: Option<String>,
}

/// An alarm in a list. A composite alarm has its rule in `metric`, and no threshold.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Alarm {
    pub name: String,
    pub state: String,
    pub since_ms: u64,
    pub reason: String,
    #[serde(rename = "watches")]
    pub metric: String,
    pub comparison: Option<String>,
    pub threshold: Option<f64>,
    #[serde(rename = "tells")]
    pub actions: Vec<String>,
    pub actions_enabled: bool,
}

impl Alarm {
    /// The comparison and the threshold, as text.
    pub fn condition(&self) -> Option<String> {
        Some(format!(
            "{} {:?}",
            self.comparison.as_ref()?,
            self.threshold?
        ))
    }
}

/// `alarms/show`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AlarmDetails {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub alarm: Alarm,
    pub history: Vec<HistoryItem>,
}

/// An event in the history of an alarm.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HistoryItem {
    pub at_ms: u64,
    pub kind: String,
    pub summary: String,
}

/// `alarms/ready`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CreatedAlarms {
    #[serde(rename = "made")]
    pub names: Vec<String>,
}
