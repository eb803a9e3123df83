//! The consistent cuts that this node coordinates, or for which it retains partition states. A backup can open each
//! partition of a cut once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_replica::{CutPoint, WriteBarrier};
use levada_types::{NodeId, PartitionId};
use tokio::time::Instant;

use crate::backup::payloads::StoreOutage;
use crate::operations::OperationError;

/// Maximum number of consistent cuts (one per backup) on a node. The least recently used one is evicted, so that a
/// killed backup command cannot block the next backup.
const BACKUP_CUTS_MAX: usize = 4;
/// The coordinator releases a backup's cut after this time without a request. It is long to allow for slow uploads.
const CUT_IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// A node other than the coordinator releases a cut after this time without a renewal.
const CUT_RENEWAL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct CutRegistry {
    by_id: Mutex<BTreeMap<u64, BackupCut>>,
    barriers: Mutex<BTreeMap<u64, Vec<WriteBarrier>>>,
}

struct BackupCut {
    last_used: Instant,
    /// The partition states that this node retains until the backup opens them.
    points: BTreeMap<PartitionId, Arc<CutPoint>>,
    /// On the coordinator: the node that retains the state of each partition that the backup has not opened yet.
    holders: BTreeMap<PartitionId, NodeId>,
    outage: StoreOutage,
}

impl CutRegistry {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, BackupCut>> {
        let mut cuts = self.by_id.lock().unwrap_or_else(PoisonError::into_inner);
        cuts.retain(|_, cut| match cut.holders.is_empty() {
            true => !cut.points.is_empty() && cut.last_used.elapsed() < CUT_RENEWAL_TIMEOUT,
            false => cut.last_used.elapsed() < CUT_IDLE_TIMEOUT,
        });
        cuts
    }

    pub(super) fn barriers(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<WriteBarrier>>> {
        self.barriers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(in crate::backup) fn renew(&self, id: u64) {
        if let Some(cut) = self.lock().get_mut(&id) {
            cut.last_used = Instant::now();
        }
    }

    /// Removes a cut. Returns whether it still had partitions that the backup had not opened.
    pub(in crate::backup) fn release(&self, id: u64) -> bool {
        self.lock().remove(&id).is_some()
    }

    pub(in crate::backup) fn take_holder_node(
        &self,
        id: u64,
        partition: PartitionId,
    ) -> Result<NodeId, OperationError> {
        self.renew(id);
        self.lock()
            .get_mut(&id)
            .and_then(|cut| cut.holders.remove(&partition))
            .ok_or_else(session_expired_error)
    }

    pub(in crate::backup) fn take_cut_point(
        &self,
        id: u64,
        partition: PartitionId,
    ) -> Result<(Arc<CutPoint>, StoreOutage), OperationError> {
        self.lock()
            .get_mut(&id)
            .and_then(|cut| Some((cut.points.remove(&partition)?, cut.outage.clone())))
            .ok_or_else(session_expired_error)
    }

    /// Registers a backup's cut, replacing any with the same ID. Returns whether the ID is new.
    pub(super) fn insert(
        &self,
        id: u64,
        points: BTreeMap<PartitionId, Arc<CutPoint>>,
        holders: BTreeMap<PartitionId, NodeId>,
    ) -> bool {
        let mut cuts = self.lock();
        let cut = BackupCut {
            last_used: Instant::now(),
            points,
            holders,
            outage: StoreOutage::default(),
        };
        let is_new = cuts.insert(id, cut).is_none();
        if cuts.len() > BACKUP_CUTS_MAX
            && let Some((&oldest, _)) = cuts.iter().min_by_key(|(_, cut)| cut.last_used)
        {
            cuts.remove(&oldest);
        }
        is_new
    }

    pub(super) fn holders(&self, id: u64) -> Option<BTreeSet<NodeId>> {
        Some(self.lock().get(&id)?.holders.values().copied().collect())
    }
}

fn session_expired_error() -> OperationError {
    OperationError::Rejected(format!(
        "the backup session expired because it was idle, a node restarted, or more than {BACKUP_CUTS_MAX} backups were running; start the backup again"
    ))
}
