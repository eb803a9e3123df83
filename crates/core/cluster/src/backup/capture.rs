//! Captures the state of one partition for a backup.

use std::sync::Arc;

use bytes::Bytes;
use levada_replica::{CutPoint, FrozenState, Group};
use levada_router::{REQUEST_TIMEOUT, Router};

use super::payloads::{Payloads, StoreOutage};
use crate::Cluster;
use crate::operations::OperationError;

/// A partition snapshot that was opened for a backup.
#[derive(Clone, Debug)]
pub struct OpenedSnapshot {
    /// The session ID for subsequent requests.
    pub session: u32,
    /// The index of the last log entry that the snapshot contains.
    pub applied_index: u64,
    /// The number of rows in the snapshot.
    pub rows: usize,
    /// The number of payload blocks in the snapshot.
    pub blocks: usize,
}

/// One chunk of a partition snapshot: rows followed by blocks, encoded as a `SnapshotChunk`.
#[derive(Clone, Debug)]
pub struct Chunk(pub Bytes);

/// The state of a local replica that a backup is about to read.
pub(super) struct Capture {
    group: Arc<Group>,
    point: Arc<CutPoint>,
    outage: StoreOutage,
}

impl Capture {
    /// Selects the partition's state in the consistent cut with the ID `cut`.
    pub(super) fn select(
        cluster: &Cluster,
        group: Arc<Group>,
        cut: u64,
    ) -> Result<Self, OperationError> {
        let (point, outage) = cluster.state.cuts.take_cut_point(cut, group.id())?;
        Ok(Self {
            group,
            point,
            outage,
        })
    }

    pub(super) fn index(&self) -> u64 {
        self.point.index
    }

    /// Serializes the selected partition state. An unreadable object in tiered storage is recorded as
    /// missing (a gap) and does not fail the backup.
    pub(super) async fn freeze(
        &self,
        router: &Router,
    ) -> Result<(Arc<FrozenState>, Payloads), OperationError> {
        let (group, point) = (self.group.clone(), self.point.clone());
        group.wait_applied(point.index, REQUEST_TIMEOUT).await;
        let frozen = router
            .records()
            .blocking
            .run(move || group.freeze(&point))
            .await;
        let frozen = frozen.ok().flatten().ok_or_else(|| OperationError::Rejected(format!(
"the replica of {} on {} has fallen behind; try again, or use --endpoint to back up from another node", self.group.id(), router.node())))?;
        let payloads = Payloads::new(&frozen, self.outage.clone());
        Ok((frozen, payloads))
    }
}
