//! The snapshot that a lagging replica receives: the rows of a partition's state and the IDs of its blocks.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use levada_storage::blocks::{BlockId, PinGuard};

use crate::codec::{LogId, RaftMembership};

/// The state of a partition at one applied entry.
#[derive(Clone)]
pub(crate) struct PartitionSnapshot {
    pub(crate) rows: Vec<(Bytes, Bytes)>,
    pub(crate) blocks: Vec<BlockId>,
    /// Pins the blocks until the snapshot is dropped. `None` on the receiving side.
    pub(crate) _pin: Option<Arc<PinGuard>>,
}

impl fmt::Debug for PartitionSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "PartitionSnapshot({} rows, {} blocks)",
            self.rows.len(),
            self.blocks.len()
        )
    }
}

/// A snapshot of a partition's state, with its last applied entry and Raft membership.
pub(crate) struct CapturedState {
    pub(crate) last: Option<LogId>,
    pub(crate) membership: RaftMembership,
    pub(crate) snapshot: PartitionSnapshot,
}
