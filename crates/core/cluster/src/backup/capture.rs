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
pub struct OpenedSnapshot {
    /// The session ID for subsequent requests.
    pub session: u32,
    /// The index of the last log entry that the snapshot contains.
    pub applied_index: u64,
    /// The number of rows in the snapshot.
    pub rows: usize,
    /// The number of payload blocks in the snapshot.
    pub blocks: usize,
    /// How far the partition has sent and applied transfers (messages that move between partitions).
    pub watermarks: TransferWatermarks,
}

/// One chunk of a partition snapshot: rows followed by blocks, encoded as a `SnapshotChunk`.
#[derive(Clone, Debug)]
pub struct Chunk(pub Bytes);

/// The state of a local replica that a backup is about to read.
pub(super) struct Capture {
    group: Arc<Group>,
    point: Arc<CutPoint>,
    outage: StoreOutage,
    /// The partition's transfer watermarks. Empty if the capture is from a consistent cut, which does not need them.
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
            let (point, outage) = cluster.state.cuts.take_cut_point(cut, group.id())?;
            return Ok(Self {
                group,
                point,
                outage,
                watermarks: TransferWatermarks::default(),
            });
        }
        catch_up(&cluster.router, &group).await?;
        // Read the `applied` watermarks before selecting the state, and the `acknowledged` ones after. A message that
        // moves between partitions meanwhile may then cause an unnecessary recapture, but is never missed.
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

    /// Serializes the selected partition state. With `allows_gaps`, an unreadable object in tiered storage is recorded
    /// as missing (a gap) and does not fail the backup.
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
    let [acknowledged, applied] = [state.outbox_acknowledged(), state.inbox_high_water_marks()]
        .map(|marks| marks.into_iter().map(|(id, mark)| (id.0, mark)).collect());
    TransferWatermarks {
        acknowledged,
        applied,
    }
}
