//! Pauses the replicas of a node with a full disk, so that the other nodes can continue to accept sends.

use std::sync::atomic::Ordering;

use levada_replica::SpaceLimit;

use crate::Router;

impl Router {
    /// Pauses the replicas that their partitions do not need for a majority, or resumes them.
    pub(super) fn limit_replication(&self, is_exhausted: bool) {
        let mut limit = SpaceLimit {
            is_exhausted,
            ..SpaceLimit::default()
        };
        let mut has_changed = false;
        for route in self
            .routes()
            .iter()
            .filter(|route| self.is_disk_full() && route.group().is_some())
        {
            let partition = route.partition();
            limit
                .paused
                .extend(self.has_majority_with_space(partition).then_some(partition));
            has_changed |=
                limit.rejects(partition, true) && !route.paused.swap(true, Ordering::AcqRel);
        }
        self.replicas().receive_limit.set_space_limit(limit);
        if has_changed {
            // A paused replica wakes no long polls, so make them start waiting at the leader.
            self.waiters().wake_all();
        }
    }

    /// Whether replication to this node is paused because its disk is full, or the node is still catching up after such
    /// a pause.
    pub fn is_replication_paused(&self) -> bool {
        if self.is_disk_full() {
            return !self
                .replicas()
                .receive_limit
                .space_limit()
                .paused
                .is_empty();
        }
        self.routes()
            .iter()
            .any(|route| route.group().is_some() && route.is_paused())
    }
}
