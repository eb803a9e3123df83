//! The requests of an incremental backup. A node forwards them unchanged to a node that has the partition.

use std::collections::BTreeMap;

use levada_storage::WrappedKey;
use serde::{Deserialize, Serialize};

use crate::backup::Seen;

/// The bytes of ranges in one request. A response with payloads ends once it exceeds this.
pub(super) const READ_BYTES_MAX: usize = 4 << 20;

/// The response to `backup/start`.
#[derive(Serialize, Deserialize)]
pub struct Started {
    pub(super) cluster: u64,
    /// A random ID that this node requires in each `backup/fetch`.
    pub(super) run: u64,
    pub(super) partitions: BTreeMap<u32, Seen>,
    /// The data key in hexadecimal, and wrapped by the master key.
    pub encryption: Option<(String, WrappedKey)>,
}

/// `backup/hold`: pauses or resumes the acknowledgement of transfers between partitions.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Hold {
    /// True starts or extends the hold, false ends it.
    pub hold: bool,
}

/// `backup/fetch`.
#[derive(Serialize, Deserialize)]
pub struct Fetch {
    pub(super) run: u64,
    pub(super) partition: u32,
    /// The node that holds the snapshot; absent when opening one.
    pub(super) node: Option<u64>,
    pub(super) step: Step,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    /// Takes a snapshot, unless the partition is still at this entry. Returns [`Opened`].
    Open { unless_index: Option<u64> },
    /// Returns ranges, given by offset and length, of the image followed by its chunk list.
    Ranges(Vec<(usize, usize)>),
    /// Returns a `SnapshotPart` with the first few of these payloads, given by their index in the image.
    Payloads(Vec<usize>),
    /// Releases the snapshot.
    Close,
}

/// A request between nodes.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum PeerRequest {
    Hold(Hold),
    Fetch(Fetch),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Opened {
    pub(super) node: u64,
    /// The snapshot contains at least the entries up to this one.
    pub(super) applied_index: u64,
    pub(super) partition_count: usize,
    pub(super) seen: Seen,
    /// Absent if the partition is unchanged.
    pub(super) image: Option<ImageInfo>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ImageInfo {
    pub(super) bytes: usize,
    pub(super) crc32c: u32,
    pub(super) chunk_list_bytes: usize,
}
