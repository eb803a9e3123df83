//! Tracks a partition's leader, using the local replica if there is one, and otherwise the reports of other members.

use std::sync::Arc;

use levada_replica::Group;
use levada_types::{NodeId, PartitionId};
use tokio::sync::watch;

/// One partition's leader and local replica; shared by everything that sends to the partition.
pub(crate) struct LeaderTracker {
    partition: PartitionId,
    state: watch::Sender<LeaderState>,
}

#[derive(Clone, Default)]
struct LeaderState {
    group: Option<Arc<Group>>,
    /// The term and ID of the latest member that reported itself as the leader.
    reported: Option<(u64, NodeId)>,
}

impl LeaderState {
    fn leader(&self) -> Option<NodeId> {
        let Some(group) = &self.group else {
            return self.reported.map(|(_, node)| node);
        };
        let local = group.leadership();
        match self.reported {
            // The local replica is behind: it was removed from the group, or has just been added.
            Some((term, node)) if local.leader.is_none() || term > local.term => Some(node),
            _ => local.leader,
        }
    }
}

impl LeaderTracker {
    pub(crate) fn new(partition: PartitionId, group: Option<Arc<Group>>) -> Self {
        let state = watch::Sender::new(LeaderState {
            group,
            reported: None,
        });
        Self { partition, state }
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.partition
    }

    /// The local replica, if there is one.
    pub(crate) fn group(&self) -> Option<Arc<Group>> {
        self.state.borrow().group.clone()
    }

    /// Sets the local replica, or `None` if it was closed.
    pub(crate) fn set_group(&self, group: Option<Arc<Group>>) {
        self.state.send_modify(|state| state.group = group);
    }

    /// Records that `node` reports itself as the leader in `term`. The highest term wins. Returns whether anything
    /// changed.
    pub(crate) fn set_leader(&self, node: NodeId, term: u64) -> bool {
        self.state.send_if_modified(|state| {
            let is_new = state.reported.is_none_or(|(known_term, reporter)| {
                term > known_term || (term == known_term && reporter != node)
            });
            if is_new {
                state.reported = Some((term, node));
            }
            is_new
        })
    }

    /// Records that `node` reports that it is not the leader. Returns whether it was the last reported leader.
    pub(crate) fn clear_leader(&self, node: NodeId) -> bool {
        self.state.send_if_modified(|state| {
            let was_leader = state.reported.is_some_and(|(_, reporter)| reporter == node);
            if was_leader {
                state.reported = None;
            }
            was_leader
        })
    }

    /// The current leader, if known.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.state.borrow().leader()
    }

    /// Waits until the known leader differs from `previous`, and returns it.
    pub(crate) async fn leader_changed(&self, previous: Option<NodeId>) -> Option<NodeId> {
        let mut changes = self.state.subscribe();
        loop {
            let state = changes.borrow_and_update().clone();
            // Read the replica's leadership before `state.leader()`, so that a change between the reads is not missed.
            let local = state
                .group
                .as_ref()
                .map(|group| (group, group.leadership()));
            let now = state.leader();
            if now != previous {
                return now;
            }
            let local_changed = async {
                match local {
                    Some((group, leadership)) => {
                        group.leadership_changed(leadership).await;
                    }
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = local_changed => {}
                // Cannot fail: `self` owns the sender.
                _ = changes.changed() => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn leader_report_with_highest_term_wins() {
        let tracker = LeaderTracker::new(PartitionId(1), None);
        let (one, two) = (NodeId(1), NodeId(2));
        assert_eq!(tracker.leader(), None);
        assert!(tracker.set_leader(one, 5) && !tracker.set_leader(one, 5));
        assert!(
            !tracker.set_leader(two, 4),
            "a report from an older term is ignored"
        );
        assert_eq!(tracker.leader(), Some(one));
        let changed = tracker.leader_changed(Some(one));
        assert!(tracker.set_leader(two, 6));
        assert_eq!(changed.await, Some(two));
        assert!(!tracker.clear_leader(one) && tracker.clear_leader(two));
        assert_eq!(tracker.leader_changed(Some(two)).await, None);
    }
}
