//! The sets of queue partitions that have messages to push, or that this node polls on another node.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use levada_types::{PartitionId, ResourceId};
use tokio::sync::Notify;

/// The partitions of delivery queues that this node leads and in which messages have become claimable.
#[derive(Default)]
pub(crate) struct ReadyPartitions {
    partitions: Mutex<BTreeSet<(ResourceId, PartitionId)>>,
    pub(crate) notify: Notify,
}

impl ReadyPartitions {
    pub(crate) fn insert(&self, queue: ResourceId, partition: PartitionId) {
        self.lock().insert((queue, partition));
        self.notify.notify_one();
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeSet<(ResourceId, PartitionId)>> {
        self.partitions.lock().unwrap_or_else(|e| e.into_inner())
    }
}

/// The queue partitions without a local replica for which this node has a request waiting at the leader.
#[derive(Default)]
pub(crate) struct RemotePolls(Mutex<BTreeSet<(ResourceId, PartitionId)>>);

impl RemotePolls {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeSet<(ResourceId, PartitionId)>> {
        self.0.lock().unwrap_or_else(|e| e.into_inner())
    }
}
