//! The requests of a backup. A node forwards them unchanged to a node that has the partition.

use std::collections::BTreeMap;

use levada_storage::WrappedKey;
use levada_types::PartitionId;
use serde::{Deserialize, Serialize};

/// Maximum total bytes of the ranges in one request. A response with payloads ends once it reaches this size.
pub(super) const FETCH_BYTES_MAX: usize = 4 << 20;

/// The response to `backup/start`.
#[derive(Serialize, Deserialize)]
pub struct StartResponse {
    pub(super) cluster: u64,
    /// The random ID of this backup run, which each `backup/fetch` must include.
    pub(super) run: u64,
    pub(super) partitions: BTreeMap<u32, Watermarks>,
    /// The backup's data key, both in plaintext (hexadecimal) and wrapped by the master key.
    pub encryption: Option<(String, WrappedKey)>,
    /// Whether the node rejects a backup that would contain secrets in plaintext. Releases up to 0.4.0 do not.
    #[serde(default)]
    pub(super) checks_secrets: bool,
}

/// Always empty. A backup command of version 0.4.0 requires these keys.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Watermarks {
    acknowledged: BTreeMap<u32, u64>,
    applied: BTreeMap<u32, u64>,
}

/// The body of a `backup/fetch` request.
#[derive(Serialize, Deserialize)]
pub struct Fetch {
    pub(super) run: u64,
    pub(super) partition: u32,
    /// The node that holds the snapshot; absent when opening one.
    pub(super) node: Option<u64>,
    pub(super) step: FetchAction,
    /// Always true. A node of version 0.4.0 then reports an unreadable tiered object, instead of failing the backup.
    pub(super) allows_gaps: bool,
    /// Set by the coordinator. A node of version 0.4.0 then reads from the consistent cut, whose ID is `run`.
    pub(super) has_cut: bool,
    /// Whether the command encrypts the backup, or the operator has allowed secrets in plaintext.
    #[serde(default)]
    pub(super) allows_secrets: bool,
    /// Whether the command fetches pages. One of version 0.4.0 would silently omit them.
    #[serde(default)]
    pub(super) has_pages: bool,
}

impl Fetch {
    /// Whether this request opens the catalog for a backup that must not contain secrets.
    pub fn opens_catalog_in_plaintext(&self) -> bool {
        !self.allows_secrets
            && self.partition == PartitionId::CATALOG.0
            && matches!(self.step, FetchAction::Open { .. })
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FetchAction {
    /// Takes a snapshot, unless the partition's applied index is still `unless_index`. Returns [`OpenResponse`].
    Open { unless_index: Option<u64> },
    /// Reads byte ranges, as (offset, length), from the snapshot: the encoded image followed by its chunk IDs.
    Ranges(Vec<(usize, usize)>),
    /// Reads pages by their index in the image. Returns a `SnapshotChunk` with as many as fit in one response.
    Pages(Vec<usize>),
    /// Reads payloads by their index in the image. Returns a `SnapshotChunk` with as many as fit in one response.
    Payloads(Vec<usize>),
    /// Releases the snapshot.
    Close,
    /// Aborts an unfinished backup, and releases the partition states that were retained for it.
    Abort,
}

/// A request between nodes.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ForwardedRequest {
    Fetch(Fetch),
}

#[derive(Serialize, Deserialize)]
pub(super) struct OpenResponse {
    pub(super) node: u64,
    /// The snapshot contains at least the Raft log entries up to this index.
    pub(super) applied_index: u64,
    pub(super) partition_count: usize,
    pub(super) seen: Watermarks,
    /// Always true. Version 0.4.0 records it in the manifest.
    pub(super) has_cut: bool,
    /// The size and checksum of the snapshot's image; absent if the partition is unchanged.
    pub(super) image: Option<ImageInfo>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ImageInfo {
    pub(super) bytes: usize,
    pub(super) crc32c: u32,
    pub(super) chunk_list_bytes: usize,
}
