//! Captures the state of one partition for a backup.

use std::sync::Arc;

use bytes::Bytes;
use levada_engine::Partition;
use levada_replica::{CutPoint, FrozenState, Group};
use levada_router::{REQUEST_TIMEOUT, Router};

use super::TransferWatermarks;
use super::payloads::{Payloads, StoreOutage};
use crate::Cluster;
use crate::operations::OperationError;

/// A partition snapshot that was opened for a backup.
#[derive(Clone, Debug)]
pub struct Opened {
    /// The session ID for subsequent requests.
    pub session: u32,
    /// The index of the last log entry that the snapshot contains.
    pub applied_index: u64,
    /// The number of rows.
    pub rows: usize,
    /// The number of blocks.
    pub blocks: usize,
    /// How far the partition has sent and applied transfers (messages that move between partitions).
    pub watermarks: TransferWatermarks,
}

/// Rows followed by blocks, encoded as a `SnapshotChunk`.
#[derive(Clone, Debug)]
pub struct Chunk(pub Bytes);

/// The state of a local replica that a backup is about to read.
pub(super) struct Capture {
    group: Arc<Group>,
    point: Arc<CutPoint>,
    outage: StoreOutage,
    /// Empty if the capture belongs to a cut, which is consistent without them.
    pub(super) watermarks: TransferWatermarks,
}

impl Capture {
    /// Selects the partition's state in the consistent cut with the ID `cut`, or else its current state.
    pub(super) async fn select(
        cluster: &Cluster,
        group: Arc<Group>,
        cut: Option<u64>,
    ) -> Result<Self, OperationError> {
        if let Some(cut) = cut {
            let (point, outage) = cluster.state.cuts.take_point(cut, group.id())?;
            return Ok(Self {
                group,
                point,
                outage,
                watermarks: TransferWatermarks::default(),
            });
        }
        catch_up(&cluster.router, &group).await?;
        // `applied` is read before the state is selected and `acknowledged` after it, so a concurrent transfer can
        // cause an unnecessary recapture, but is never missed.
        let applied = group.read(read_watermarks).applied;
        let point = group.cut_point(0);
        let watermarks = TransferWatermarks {
            applied,
            ..group.read(read_watermarks)
        };
        Ok(Self {
            group,
            point,
            outage: StoreOutage::default(),
            watermarks,
        })
    }

    pub(super) fn index(&self) -> u64 {
        self.point.index
    }

    /// Serializes the selected state. With `allows_gaps`, an unreadable tiered object is recorded as a gap and does not
    /// fail the backup.
    pub(super) async fn freeze(
        &self,
        router: &Router,
        allows_gaps: bool,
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
        let payloads = Payloads::new(&frozen, allows_gaps.then(|| self.outage.clone()));
        Ok((frozen, payloads))
    }
}

/// Waits until this node's replica has everything that was acknowledged before the call.
pub(super) async fn catch_up(router: &Router, group: &Group) -> Result<(), OperationError> {
    router.catch_up(group).await.map_err(|e| {
        let partition = group.id();
        OperationError::Rejected(format!(
            "cannot verify that this node's replica of {partition} is up to date: {e}. \
             Run `levada doctor` to find the cause, then try again, \
             or use --endpoint to back up from another node"
        ))
    })
}

pub(super) fn read_watermarks(state: &Partition) -> TransferWatermarks {
    let [acknowledged, applied] = [state.outbox_acknowledged(), state.inbox_applied()]
        .map(|marks| marks.into_iter().map(|(id, mark)| (id.0, mark)).collect());
    TransferWatermarks {
        acknowledged,
        applied,
    }
}
