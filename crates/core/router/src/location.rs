//! Tracks a partition's leader, using the local replica if there is one, and otherwise the reports of other members.

use std::sync::Arc;

use levada_replica::Group;
use levada_types::{NodeId, PartitionId};
use tokio::sync::watch;

/// One partition's leader and local replica; shared by everything that sends to the partition.
pub(crate) struct Location {
    partition: PartitionId,
    known: watch::Sender<Known>,
}

#[derive(Clone, Default)]
struct Known {
    group: Option<Arc<Group>>,
    /// The term and ID of the latest member that reported itself as the leader.
    reported: Option<(u64, NodeId)>,
}

impl Known {
    fn leader(&self) -> Option<NodeId> {
        let Some(group) = &self.group else {
            return self.reported.map(|(_, node)| node);
        };
        let own = group.lead();
        match self.reported {
            // The local replica is behind: it was removed from the group, or has just been added.
            Some((term, node)) if own.leader.is_none() || term > own.term => Some(node),
            _ => own.leader,
        }
    }
}

impl Location {
    pub(crate) fn new(partition: PartitionId, group: Option<Arc<Group>>) -> Self {
        let known = watch::Sender::new(Known {
            group,
            reported: None,
        });
        Self { partition, known }
    }

    pub(crate) fn partition(&self) -> PartitionId {
        self.partition
    }

    /// The local replica, if there is one.
    pub(crate) fn group(&self) -> Option<Arc<Group>> {
        self.known.borrow().group.clone()
    }

    /// Sets the local replica, or `None` if it was closed.
    pub(crate) fn set_group(&self, group: Option<Arc<Group>>) {
        self.known.send_modify(|known| known.group = group);
    }

    /// Records that `node` reports itself as the leader in `term`. The highest term wins. Returns whether anything
    /// changed.
    pub(crate) fn set_leader(&self, node: NodeId, term: u64) -> bool {
        self.known.send_if_modified(|known| {
            let is_news = known
                .reported
                .is_none_or(|(known, by)| term > known || (term == known && by != node));
            if is_news {
                known.reported = Some((term, node));
            }
            is_news
        })
    }

    /// Records that `node` reports that it is not the leader. Returns whether it was the last reported leader.
    pub(crate) fn clear_leader(&self, node: NodeId) -> bool {
        self.known.send_if_modified(|known| {
            let was = known.reported.is_some_and(|(_, by)| by == node);
            if was {
                known.reported = None;
            }
            was
        })
    }

    /// The current leader, if known.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.known.borrow().leader()
    }

    /// Waits until the known leader differs from `previous`, and returns it.
    pub(crate) async fn leader_changed(&self, than: Option<NodeId>) -> Option<NodeId> {
        let mut changes = self.known.subscribe();
        loop {
            let known = changes.borrow_and_update().clone();
            // Read before the leader, so that a change in between is not missed.
            let own = known.group.as_ref().map(|group| (group, group.lead()));
            let now = known.leader();
            if now != than {
                return now;
            }
            let own_changed = async {
                match own {
                    Some((group, lead)) => {
                        group.lead_changed(lead).await;
                    }
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = own_changed => {}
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
        let location = Location::new(PartitionId(1), None);
        let (one, two) = (NodeId(1), NodeId(2));
        assert_eq!(location.leader(), None);
        assert!(location.set_leader(one, 5) && !location.set_leader(one, 5));
        assert!(
            !location.set_leader(two, 4),
            "a report from an older term is ignored"
        );
        assert_eq!(location.leader(), Some(one));
        let changed = location.leader_changed(Some(one));
        assert!(location.set_leader(two, 6));
        assert_eq!(changed.await, Some(two));
        assert!(!location.clear_leader(one) && location.clear_leader(two));
        assert_eq!(location.leader_changed(Some(two)).await, None);
    }
}
