//! Who leads a partition, as far as this node knows: by its own copy if it has one, else by what the other members
//! report.

use std::sync::Arc;

use levada_replica::Group;
use levada_types::{NodeId, PartitionId};
use tokio::sync::watch;

/// One partition's leader and this node's copy of it; shared by everything that sends to the partition.
pub(crate) struct Location {
    partition: PartitionId,
    known: watch::Sender<Known>,
}

#[derive(Clone, Default)]
struct Known {
    group: Option<Arc<Group>>,
    /// The term and the node of the latest member that reported that it leads.
    reported: Option<(u64, NodeId)>,
}

impl Known {
    fn leader(&self) -> Option<NodeId> {
        let Some(group) = &self.group else {
            return self.reported.map(|(_, node)| node);
        };
        let own = group.lead();
        match self.reported {
            // This copy is behind: it was taken out of the group, or has just been added.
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

    /// This node's copy.
    pub(crate) fn group(&self) -> Option<Arc<Group>> {
        self.known.borrow().group.clone()
    }

    /// Sets this node's copy, or none if it was closed.
    pub(crate) fn set_group(&self, group: Option<Arc<Group>>) {
        self.known.send_modify(|known| known.group = group);
    }

    /// A member reports that it leads in `term`. The later term wins. Returns false if that changes nothing.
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

    /// A member reports that it does not lead. Returns false if it was not taken for the leader.
    pub(crate) fn clear_leader(&self, node: NodeId) -> bool {
        self.known.send_if_modified(|known| {
            let was = known.reported.is_some_and(|(_, by)| by == node);
            if was {
                known.reported = None;
            }
            was
        })
    }

    /// The leader, as far as is known.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.known.borrow().leader()
    }

    /// Resolves when the known leader is not `than`, and returns it.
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
                // The sender lives in `self`.
                _ = changes.changed() => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn of_two_that_say_they_lead_the_later_is_right() {
        let location = Location::new(PartitionId(1), None);
        let (one, two) = (NodeId(1), NodeId(2));
        assert_eq!(location.leader(), None);
        assert!(location.set_leader(one, 5) && !location.set_leader(one, 5));
        assert!(
            !location.set_leader(two, 4),
            "it was replaced and does not know it"
        );
        assert_eq!(location.leader(), Some(one));
        let changed = location.leader_changed(Some(one));
        assert!(location.set_leader(two, 6));
        assert_eq!(changed.await, Some(two));
        assert!(!location.clear_leader(one) && location.clear_leader(two));
        assert_eq!(location.leader_changed(Some(two)).await, None);
    }
}
