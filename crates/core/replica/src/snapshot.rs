//! A partition's state as pages: captured from a replica for a peer or a backup, or received from a leader.

use std::io;
use std::sync::{Arc, OnceLock};

use levada_engine::Partition;
use levada_storage::blocks::{BlockId, PinGuard};
use levada_storage::checkpoint::{Checkpoint, Pages};
use levada_types::rows::Changes;

use crate::config::TypeConfig;

pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type RaftSnapshot =
    openraft::type_config::alias::SnapshotOf<TypeConfig, PartitionSnapshot>;

/// A partition's rows at one applied entry: a checkpoint, and the changes since.
pub(crate) struct CapturedRows {
    pub(crate) base: Arc<Checkpoint>,
    pub(crate) changes: Arc<Changes>,
}

/// The state of a partition at one applied entry. Its pages and blocks stay on the disk until this value is dropped.
pub struct CapturedState {
    /// The partition's data format.
    pub format: u32,
    /// The blocks that the pages refer to.
    pub blocks: Vec<BlockId>,
    pub(crate) rows: CapturedRows,
    pub(crate) pages: OnceLock<Pages>,
    pub(crate) _pin: PinGuard,
}

impl CapturedState {
    /// The state's pages. The first call builds those that differ from the checkpoint's, in memory. Blocks the thread.
    pub fn pages(&self) -> io::Result<&Pages> {
        if let Some(pages) = self.pages.get() {
            return Ok(pages);
        }
        let pages = self.rows.base.pages.apply(&self.rows.changes)?;
        Ok(self.pages.get_or_init(|| pages))
    }

    /// The rows in the form that version 0.4.0 reads. Blocks the thread.
    pub fn packed_rows(&self) -> io::Result<Vec<levada_types::rows::Row>> {
        Ok(self.pages()?.read_rows(levada_engine::to_packed_rows)?)
    }
}

/// The data of an openraft snapshot.
pub(crate) enum PartitionSnapshot {
    /// Only tells openraft how far the log may be purged.
    Empty,
    /// To be sent to a peer.
    Outgoing(Arc<CapturedState>),
    /// Received from the leader, and already saved as the checkpoint.
    Incoming(Box<Partition>),
}
