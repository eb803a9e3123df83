//! Finds isolated members, which must not lead: their connections work in only one direction, and no other member can
//! relay their traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use levada_router::proto::HealthGossip;
use levada_types::NodeId;
use tokio::time::Instant;

/// A member counts as isolated if two probe cycles this far apart both suspect it. The delay leaves time to set up a
/// relay through another member.
pub(crate) const ISOLATION_CONFIRMATION_DELAY: Duration = Duration::from_millis(300);

/// The members suspected of being isolated, each with the time at which it was first suspected.
#[derive(Default)]
pub(crate) struct IsolationDetector(BTreeMap<NodeId, Instant>);

impl IsolationDetector {
    /// Records the responses of one probe cycle, and returns the isolated members.
    pub(crate) fn record_probes(
        &mut self,
        me: NodeId,
        members: usize,
        responses: &BTreeMap<NodeId, HealthGossip>,
    ) -> BTreeSet<NodeId> {
        let has_majority = |gossip: &HealthGossip| 2 * gossip.unreachable.len() < members;
        let mut suspects: BTreeSet<NodeId> = (responses.iter())
            .filter(|(_, gossip)| !has_majority(gossip))
            .map(|(node, _)| *node)
            .collect();
        // This node suspects itself if no peer can reach it, but only if some peer has a majority and could take over
        // leadership.
        if responses.values().any(has_majority)
            && responses.values().all(|g| g.unreachable.contains(&me.0))
        {
            suspects.insert(me);
        }
        self.0.retain(|node, _| suspects.contains(node));
        suspects.retain(|node| {
            let since = self.0.entry(*node).or_insert_with(Instant::now);
            since.elapsed() >= ISOLATION_CONFIRMATION_DELAY
        });
        suspects
    }

    /// Whether a suspect still needs confirmation by a later probe.
    pub(crate) fn has_unconfirmed_suspect(&self) -> bool {
        self.0
            .values()
            .any(|at| at.elapsed() < ISOLATION_CONFIRMATION_DELAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The isolated members in the view of node 1. Each response lists the members that its sender cannot reach.
    async fn isolated(responses: &[(u64, &[u64])]) -> Vec<u64> {
        let gossip = |unreachable: &[u64]| HealthGossip {
            unreachable: unreachable.to_vec(),
            ..HealthGossip::default()
        };
        let responses = responses.iter().map(|(n, u)| (NodeId(*n), gossip(u)));
        let (mut isolation, responses) = (IsolationDetector::default(), responses.collect());
        assert!(isolation.record_probes(NodeId(1), 3, &responses).is_empty());
        tokio::time::advance(ISOLATION_CONFIRMATION_DELAY).await;
        let found = isolation.record_probes(NodeId(1), 3, &responses);
        found.into_iter().map(|node| node.0).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn member_is_isolated_if_unreachable_by_all_or_unable_to_reach_a_majority() {
        assert_eq!(isolated(&[(2, &[1]), (3, &[1])]).await, [1]);
        assert_eq!(isolated(&[(2, &[1, 3]), (3, &[])]).await, [2]);
        assert!(isolated(&[(2, &[1]), (3, &[])]).await.is_empty());
        assert!(isolated(&[]).await.is_empty());
        // Node 3 is down, and only node 1 can lead.
        assert_eq!(isolated(&[(2, &[1, 3])]).await, [2]);
    }
}
