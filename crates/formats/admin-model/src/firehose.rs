//! Delivery streams.

use serde::{Deserialize, Serialize};

use crate::common::{LastError, Origin};

/// `firehose/list`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryStreamList {
    #[serde(flatten)]
    pub origin: Origin,
    pub streams: Vec<DeliveryStream>,
    pub after: Option<String>,
}

/// A delivery stream in a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryStream {
    pub name: String,
    pub source: Option<String>,
    pub destination: String,
    pub waiting: Option<u64>,
    pub oldest_age_ms: Option<u64>,
    #[serde(rename = "refusal")]
    pub last_error: Option<LastError>,
    #[serde(rename = "leaving")]
    pub upload: Option<Upload>,
    #[serde(rename = "leaves_at_bytes")]
    pub buffer_bytes: u64,
    #[serde(rename = "leaves_after_ms")]
    pub buffer_interval_ms: u64,
}

/// An object in flight.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Upload {
    pub object: String,
    pub bytes: u64,
    pub age_ms: u64,
}

/// `firehose/show` and `firehose/flush`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryStreamDetails {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub stream: DeliveryStream,
    #[serde(rename = "failed")]
    pub error_output: Location,
}

/// A prefix in a bucket.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Location {
    pub bucket: String,
    pub prefix: String,
    /// Whether the node itself serves the bucket.
    #[serde(rename = "built_in")]
    pub is_built_in: bool,
}

/// `firehose/preview`: where a record would be delivered.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Preview {
    pub objects: Vec<PreviewObject>,
    pub receiver: Option<String>,
    pub function: Option<String>,
    pub failures: Vec<PreviewFailure>,
}

/// An object and its records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PreviewObject {
    pub object: String,
    pub records: Vec<String>,
}

/// Why a record would fail.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PreviewFailure {
    pub kind: String,
    #[serde(rename = "why")]
    pub message: String,
}
