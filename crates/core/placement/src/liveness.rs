//! Failure detection for automatic repair (ADR 62).
//!
//! Every node probes every member and shares its observations. A member's state is the one that a majority of all
//! members observes, so one broken link moves no data, and a new catalog leader does not restart the repair delay.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use levada_types::NodeId;

/// A member is [`Liveness::Down`] once it has been unreachable for this long, which exceeds an ordinary restart.
const DOWN_AFTER: Duration = Duration::from_secs(10);
/// How long a member that was dead must respond before it receives replicas again (its probation). The repair delay
/// applies instead if it is shorter.
const PROBATION_MAX: Duration = Duration::from_secs(30);
/// The maximum time that one probe cycle adds to a member's downtime. A longer cycle means that this node itself was
/// suspended.
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(4);

/// The state of a member that is not healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// Unreachable for less than the repair delay. Replica moves to this member are cancelled.
    Down,
    /// Unreachable for the repair delay. Its replicas are replaced.
    Dead,
    /// The member was dead and responds again, but not yet for long enough to receive replicas.
    Returning,
}

/// One node's observation of a member that is not healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observation {
    /// The member has not responded for this long.
    Unreachable(Duration),
    /// The member was dead, and has been responding again for this long.
    Returning(Duration),
}

/// One node's observations. Healthy members are omitted.
pub type Observations = BTreeMap<NodeId, Observation>;

/// One node's failure detector.
#[derive(Debug)]
pub struct FailureDetector {
    repair_after: Option<Duration>,
    member_count: usize,
    local: Observations,
    /// The latest observations of the other members.
    peer_observations: BTreeMap<NodeId, Observations>,
    /// Members that have responded since this node started.
    responded_since_start: BTreeSet<NodeId>,
}

impl FailureDetector {
    /// Creates a detector. `repair_after` is the downtime after which a member is dead; with `None`, no member ever is.
    pub fn new(repair_after: Option<Duration>) -> Self {
        Self {
            repair_after,
            member_count: 1,
            local: Observations::new(),
            peer_observations: BTreeMap::new(),
            responded_since_start: BTreeSet::new(),
        }
    }

    /// This node's observations, which it sends to the other members.
    pub fn observations(&self) -> &Observations {
        &self.local
    }

    /// Records one cycle of probes to `peers` (all other members), which finished `elapsed` after the previous cycle.
    pub fn record_probes(
        &mut self,
        peers: &BTreeSet<NodeId>,
        mut responses: BTreeMap<NodeId, Observations>,
        elapsed: Duration,
    ) {
        responses.retain(|node, _| peers.contains(node));
        self.member_count = peers.len() + 1;
        self.responded_since_start
            .retain(|node| peers.contains(node));
        self.responded_since_start.extend(responses.keys());
        // A node that cannot reach a majority may itself be the isolated one, so it adds no downtime to its peers.
        let elapsed = if self.is_majority(responses.len() + 1) {
            elapsed.min(PROBE_INTERVAL_MAX)
        } else {
            Duration::ZERO
        };
        let observe = |node: &NodeId| Some((*node, self.observe(*node, &responses, elapsed)?));
        self.local = peers.iter().filter_map(observe).collect();
        self.peer_observations.extend(responses);
        self.peer_observations.retain(|node, _| {
            peers.contains(node) && downtime(&self.local, *node) < Some(DOWN_AFTER)
        });
    }

    fn observe(
        &self,
        node: NodeId,
        responses: &BTreeMap<NodeId, Observations>,
        elapsed: Duration,
    ) -> Option<Observation> {
        let delay = self.repair_after.unwrap_or(Duration::MAX);
        let previous = self.local.get(&node).copied();
        if responses.contains_key(&node) {
            let uptime = match previous? {
                Observation::Unreachable(time) => (time >= delay).then_some(Duration::ZERO)?,
                Observation::Returning(time) => time + elapsed,
            };
            return (uptime < delay.min(PROBATION_MAX)).then_some(Observation::Returning(uptime));
        }
        let mut time = match previous {
            None => Duration::ZERO,
            Some(Observation::Unreachable(time)) => time.saturating_add(elapsed),
            // A member that fails again during its probation is dead immediately, without a second repair delay.
            Some(Observation::Returning(_)) => delay,
        };
        // A restart resets this node's record of how long `node` has been down, so resume from the lowest
        // downtime that the peers report for `node`.
        if !self.responded_since_start.contains(&node) {
            let confirmed = responses.values().map(|peer| downtime(peer, node)).min();
            time = time.max(confirmed.flatten().unwrap_or_default());
        }
        Some(Observation::Unreachable(time))
    }

    /// The members that a majority does not consider healthy.
    pub fn unhealthy(&self) -> BTreeMap<NodeId, Liveness> {
        let suspects: BTreeSet<&NodeId> = self.observers().flat_map(BTreeMap::keys).collect();
        let state = |node: &NodeId| Some((*node, self.liveness(*node)?));
        suspects.into_iter().filter_map(state).collect()
    }

    /// Whether a majority failed to reach the member in their latest probes.
    pub fn is_unreachable(&self, node: NodeId) -> bool {
        self.majority_observes(|observer| downtime(observer, node).is_some())
    }

    fn liveness(&self, node: NodeId) -> Option<Liveness> {
        let delay = self.repair_after.unwrap_or(Duration::MAX);
        let is_dead = |observer: &Observations| downtime(observer, node) >= Some(delay);
        let was_dead = |observer: &Observations| {
            is_dead(observer) || matches!(observer.get(&node), Some(Observation::Returning(_)))
        };
        if self.majority_observes(is_dead) {
            Some(Liveness::Dead)
        } else if self.majority_observes(was_dead) {
            Some(Liveness::Returning)
        } else {
            self.majority_observes(|observer| downtime(observer, node) >= Some(DOWN_AFTER))
                .then_some(Liveness::Down)
        }
    }

    fn observers(&self) -> impl Iterator<Item = &Observations> {
        self.peer_observations.values().chain([&self.local])
    }

    fn majority_observes(&self, condition: impl Fn(&Observations) -> bool) -> bool {
        self.is_majority(self.observers().filter(|o| condition(o)).count())
    }

    fn is_majority(&self, count: usize) -> bool {
        2 * count > self.member_count
    }
}

fn downtime(observer: &Observations, node: NodeId) -> Option<Duration> {
    match observer.get(&node)? {
        Observation::Unreachable(time) => Some(*time),
        Observation::Returning(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPAIR_DELAY: Option<Duration> = Some(Duration::from_secs(60));

    struct Cluster([FailureDetector; 5]);

    impl Cluster {
        fn new(delay: Option<Duration>) -> Self {
            let mut cluster = Self(std::array::from_fn(|_| FailureDetector::new(delay)));
            cluster.run_with_nodes_down(1, &[]);
            cluster
        }

        fn probe_all(&mut self, secs: u64, connected: &dyn Fn(u64, u64) -> bool) {
            for node in 0..5 {
                let peers: BTreeSet<NodeId> = (0..5).filter(|n| *n != node).map(NodeId).collect();
                let reached = peers.iter().filter(|peer| connected(node, peer.0));
                let responses = reached
                    .map(|peer| (*peer, self.0[peer.0 as usize].local.clone()))
                    .collect();
                self.0[node as usize].record_probes(&peers, responses, Duration::from_secs(secs));
            }
        }

        fn run_with_nodes_down(&mut self, secs: u64, down: &[u64]) {
            for _ in 0..secs {
                self.probe_all(1, &|a, b| !down.contains(&a) && !down.contains(&b));
            }
        }

        fn last_member_liveness(&self) -> Option<Liveness> {
            self.0[0].unhealthy().get(&NodeId(4)).copied()
        }
    }

    #[test]
    fn unreachable_member_goes_through_down_dead_and_returning_states() {
        let mut cluster = Cluster::new(REPAIR_DELAY);
        let steps: [(u64, &[u64], _); 7] = [
            (5, &[4], None),
            (55, &[4], Some(Liveness::Down)),
            (3, &[4], Some(Liveness::Dead)),
            (20, &[], Some(Liveness::Returning)),
            (2, &[4], Some(Liveness::Dead)),
            (20, &[], Some(Liveness::Returning)),
            (15, &[], None),
        ];
        for (secs, down, expected) in steps {
            cluster.run_with_nodes_down(secs, down);
            assert_eq!(
                cluster.last_member_liveness(),
                expected,
                "{secs} s, {down:?}"
            );
        }
    }

    #[test]
    fn repeated_short_outages_do_not_make_a_member_dead() {
        let mut cluster = Cluster::new(REPAIR_DELAY);
        for _ in 0..5 {
            cluster.run_with_nodes_down(50, &[4]);
            assert_eq!(cluster.last_member_liveness(), Some(Liveness::Down));
            cluster.run_with_nodes_down(1, &[]);
        }
    }

    #[test]
    fn minority_cannot_declare_a_member_dead() {
        let mut cluster = Cluster::new(REPAIR_DELAY);
        for _ in 0..200 {
            cluster.probe_all(1, &|a, b| a.max(b) != 4 || a.min(b) > 1);
        }
        assert!(cluster.0.iter().all(|node| node.unhealthy().is_empty()));
    }

    #[test]
    fn time_while_observer_is_isolated_or_suspended_is_not_counted_as_downtime() {
        let mut cluster = Cluster::new(REPAIR_DELAY);
        cluster.run_with_nodes_down(200, &[0, 1, 2, 3, 4]);
        cluster.probe_all(3_600, &|a, b| a.max(b) != 4);
        cluster.run_with_nodes_down(2, &[4]);
        assert_eq!(cluster.last_member_liveness(), None);
    }

    #[test]
    fn rolling_restart_of_observers_does_not_reset_the_repair_delay() {
        let mut cluster = Cluster::new(REPAIR_DELAY);
        for node in 0..4 {
            cluster.run_with_nodes_down(15, &[4]);
            cluster.0[node] = FailureDetector::new(REPAIR_DELAY);
        }
        cluster.run_with_nodes_down(6, &[4]);
        assert_eq!(cluster.last_member_liveness(), Some(Liveness::Dead));
    }

    #[test]
    fn no_member_is_dead_while_repair_is_disabled() {
        let mut cluster = Cluster::new(None);
        cluster.run_with_nodes_down(1_000, &[4]);
        assert_eq!(cluster.last_member_liveness(), Some(Liveness::Down));
    }
}
