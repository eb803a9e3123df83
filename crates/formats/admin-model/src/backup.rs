//! Backups. All JSON keys are required here: a default could yield an incomplete backup that looks complete.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// `backup/begin`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Begin {
    pub cluster: String,
    pub partitions: BTreeMap<u32, Transfers>,
    /// The ID to pass to `backup/open`.
    pub cut: u64,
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

/// Always empty. A backup command of version 0.4.0 requires these keys.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Transfers {
    acknowledged: BTreeMap<u32, u64>,
    applied: BTreeMap<u32, u64>,
}
