//! Captures the state of one partition for a backup.

use std::sync::Arc;

use levada_replica::{CutPoint, FrozenState, Group};
use levada_router::{REQUEST_TIMEOUT, Router};

use super::payloads::{Payloads, StoreOutage};
use crate::Cluster;
use crate::operations::OperationError;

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

    /// Captures the selected partition state. An unreadable object in tiered storage is recorded as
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
