//! Backups. All JSON keys are required here: a default could yield an incomplete backup that looks complete.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// `backup/begin`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Begin {
    pub cluster: String,
    pub partitions: BTreeMap<u32, Transfers>,
    /// The ID to pass to `backup/open`. Absent unless `with_cut` was requested and all nodes support it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<DataKey>,
}

/// The key that encrypts a backup: in hex for the writer, and wrapped for a restore.
#[derive(Clone, Serialize, Deserialize)]
pub struct DataKey {
    pub key: String,
    pub wrapped: WrappedKey,
}

/// A key encrypted under the named master key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WrappedKey {
    pub master: String,
    pub key: String,
}

/// `backup/open`: a snapshot of one partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Session {
    #[serde(rename = "session")]
    pub id: u32,
    pub applied_index: u64,
    pub rows: usize,
    pub blocks: usize,
    #[serde(rename = "seen")]
    pub transfers: Transfers,
}

/// The high-water marks of a partition's message transfers, by peer partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transfers {
    pub acknowledged: BTreeMap<u32, u64>,
    pub applied: BTreeMap<u32, u64>,
}
