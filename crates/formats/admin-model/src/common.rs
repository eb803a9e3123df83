//! Types that several documents share.

use serde::{Deserialize, Serialize};

/// The account and region that a document describes, and when it was created.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    pub account: String,
    pub region: String,
    pub at_ms: u64,
}

/// The most recent failure of a worker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LastError {
    pub at_ms: u64,
    #[serde(rename = "why")]
    pub message: String,
}
