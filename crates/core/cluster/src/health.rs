//! This node's view of the members' health: unreachable members, full disks and under-replicated partitions.
//!
//! The probes of [`crate::compare_clocks`] gossip this view between the nodes. Automatic repair is planned from it (ADR
//! 62).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_placement::{FailureDetector, Liveness, Observation, Observations, REPLICATION_FACTOR};
use levada_router::{Router, proto};
use levada_types::{NodeId, PartitionId};
use tokio::time::Instant;

use crate::isolation::IsolationDetector;
use crate::local_health::{LocalHealth, serving_applied_indexes};

/// The state of automatic repair, as one node sees it.
#[derive(Clone, Debug, Default)]
pub struct RepairStatus {
    /// The repair delay; `None` if repair is disabled.
    pub after: Option<Duration>,
    /// Members that a majority has not reached for the repair delay.
    pub dead: BTreeSet<NodeId>,
    /// Reachable members whose disks are full, which means that free space is below the reserved minimum.
    pub disk_full: BTreeSet<NodeId>,
    /// Partitions that have fewer live voters than the replication factor.
    pub under_replicated: BTreeSet<PartitionId>,
    /// What each reachable member reports about itself.
    pub members: BTreeMap<NodeId, proto::MemberHealth>,
}

/// The members' health, as learned from the periodic clock probes.
pub(crate) struct Health {
    repair_after: Option<Duration>,
    probes: Mutex<ProbeState>,
    local_health: Mutex<LocalHealth>,
}

struct ProbeState {
    detector: FailureDetector,
    last_probe_at: Instant,
    /// Under-replicated partitions, according to this node's replicas.
    local_under_replicated: Vec<u32>,
    /// Under-replicated partitions, according to the peers. The catalog cannot show this, because it lists a replica
    /// before the replica is complete.
    remote_under_replicated: BTreeSet<u32>,
    /// What the peers reported about themselves.
    peers: BTreeMap<NodeId, proto::MemberHealth>,
    isolation: IsolationDetector,
}

impl Health {
    pub(crate) fn new(repair_after: Option<Duration>) -> Self {
        let probes = Mutex::new(ProbeState {
            detector: FailureDetector::new(repair_after),
            last_probe_at: Instant::now(),
            local_under_replicated: Vec::new(),
            remote_under_replicated: BTreeSet::new(),
            peers: BTreeMap::new(),
            isolation: IsolationDetector::default(),
        });
        Self {
            repair_after,
            probes,
            local_health: Mutex::default(),
        }
    }

    pub(crate) fn local_health(&self) -> MutexGuard<'_, LocalHealth> {
        self.local_health
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the next probes should follow soon, to confirm that a member is isolated.
    pub(crate) fn has_unconfirmed_suspect(&self) -> bool {
        self.lock().isolation.has_unconfirmed_suspect()
    }

    fn lock(&self) -> MutexGuard<'_, ProbeState> {
        self.probes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn unhealthy(&self) -> BTreeMap<NodeId, Liveness> {
        self.lock().detector.unhealthy()
    }

    pub(crate) fn dead(&self) -> BTreeSet<NodeId> {
        let mut unhealthy = self.unhealthy();
        unhealthy.retain(|_, state| *state == Liveness::Dead);
        unhealthy.into_keys().collect()
    }

    /// The health information that this node returns in response to a peer's probe.
    pub(crate) fn gossip(&self, router: &Router) -> proto::HealthGossip {
        let members = router.members().all().into_keys();
        let unreachable = members.filter(|node| !router.is_healthy(Some(*node)));
        let unreachable = unreachable.map(|node| node.0).collect();
        let applied = self.local_health().applied.clone();
        let local_health = self.local_health().report(router);
        let probes = self.lock();
        proto::HealthGossip {
            unreachable,
            applied,
            local_health: Some(local_health),
            suspects: probes
                .detector
                .observations()
                .iter()
                .map(encode_suspect)
                .collect(),
            under_replicated: probes.local_under_replicated.clone(),
            disk_full: router.is_disk_full(),
            is_stopping: router.members().stopping().contains(&router.node()),
        }
    }

    /// Records the responses to one cycle of probes.
    pub(crate) fn record_probes(
        &self,
        router: &Router,
        responses: &BTreeMap<NodeId, proto::HealthGossip>,
    ) {
        for (node, gossip) in responses {
            router.members().set_stopping(*node, gossip.is_stopping);
        }
        self.record_isolation(router, responses);
        let indexes = serving_applied_indexes(router);
        self.local_health().record_probes(indexes, responses);
        let full = responses.iter().filter(|(_, gossip)| gossip.disk_full);
        router
            .members()
            .set_full_peers(full.map(|(node, _)| *node).collect());
        let capacities = responses.iter().filter_map(|(node, gossip)| {
            Some((*node, gossip.local_health.as_ref()?.capacity.clone()?))
        });
        router.set_peer_capacities(capacities.collect());
        let mut live: BTreeSet<NodeId> = router.members().all().into_keys().collect();
        let peers = &live - &BTreeSet::from([router.node()]);
        let dead_before = self.dead();
        {
            let mut probes = self.lock();
            let elapsed = std::mem::replace(&mut probes.last_probe_at, Instant::now()).elapsed();
            let observations = responses
                .iter()
                .map(|(node, g)| (*node, decode_suspects(g)));
            probes
                .detector
                .record_probes(&peers, observations.collect(), elapsed);
            let remote = responses.values().flat_map(|g| &g.under_replicated);
            probes.remote_under_replicated = remote.copied().collect();
            let peer_health = responses
                .iter()
                .map(|(n, g)| Some((*n, g.local_health.clone()?)));
            probes.peers = peer_health.flatten().collect();
            live.retain(|node| !probes.detector.is_unreachable(*node));
        }
        let local = under_replicated(router, &live);
        self.lock().local_under_replicated = local;
        for node in self.dead().difference(&dead_before) {
            if *node == router.node() {
                tracing::info!(
                    "this node was unavailable for peers.repair_after_secs, so its replicas may have been rebuilt on other nodes"
                );
            } else {
                let address = router.members().address(*node);
                tracing::warn!(%node, address, "a member has been unreachable for peers.repair_after_secs and is considered dead");
            }
        }
    }

    fn record_isolation(&self, router: &Router, responses: &BTreeMap<NodeId, proto::HealthGossip>) {
        let (me, members) = (router.node(), router.members());
        let count = members.count();
        let isolated = self.lock().isolation.record_probes(me, count, responses);
        match (members.isolated().contains(&me), isolated.contains(&me)) {
            (false, true) => tracing::error!(
                "no member can connect to this node's peer port; transferring leadership. Check firewalls and DNS"
            ),
            (true, false) => tracing::info!("the members can connect to this node again"),
            _ => {}
        }
        members.set_isolated(isolated);
    }

    pub(crate) fn repair_status(&self, router: &Router) -> RepairStatus {
        let mut members = self.lock().peers.clone();
        members.insert(router.node(), self.local_health().report(router));
        let is_stuck = |node: &NodeId, partition: PartitionId| {
            let health = members.get(node);
            health.is_some_and(|health| health.stuck.contains(&partition.0))
        };
        let mut under_replicated: BTreeSet<PartitionId> = {
            let probes = self.lock();
            let reported = probes
                .remote_under_replicated
                .iter()
                .chain(&probes.local_under_replicated);
            reported.copied().map(PartitionId).collect()
        };
        let full = router.full_members();
        for route in router.routes() {
            let mut live = router.replica_set(route.partition());
            live.retain(|node| {
                router.is_healthy(Some(*node)) && !is_stuck(node, route.partition())
            });
            // Exclude nodes with a full disk only if the other replicas form a majority, because only then do such
            // nodes stop replicating.
            let paused = live.iter().filter(|node| full.contains(node)).count();
            if 2 * paused < live.len() {
                live.retain(|node| !full.contains(node));
            }
            if live.len() < replication_factor(router) {
                under_replicated.insert(route.partition());
            }
        }
        RepairStatus {
            after: self.repair_after,
            dead: self.dead(),
            disk_full: full,
            under_replicated,
            members,
        }
    }
}

fn replication_factor(router: &Router) -> usize {
    REPLICATION_FACTOR.min(router.members().count())
}

/// The partitions with too few live voters, among those of which this node has a current replica.
fn under_replicated(router: &Router, live: &BTreeSet<NodeId>) -> Vec<u32> {
    let routes = router.routes();
    let groups = routes.iter().filter_map(|route| route.serving_group());
    groups
        .filter(|group| router.is_assigned(group.id()) != Some(false))
        .filter(|group| {
            let (purged, status) = (group.purged_index(), group.status());
            let voters = status.voters.intersection(live);
            let current =
                voters.filter(|node| !needs_snapshot(status.matched.get(*node).copied(), purged));
            current.count() < replication_factor(router)
        })
        .map(|group| group.id().0)
        .collect()
}

/// Whether the leader has already purged log entries that a voter needs, as can happen after a long snapshot transfer.
/// Such a voter cannot acknowledge writes. `matched` is the voter's match index: `None` if this node is a follower, and
/// 0 until the voter has responded to a new leader.
fn needs_snapshot(matched: Option<u64>, purged: u64) -> bool {
    matched.is_some_and(|index| (1..purged).contains(&index))
}

fn encode_suspect((node, observation): (&NodeId, &Observation)) -> proto::Suspect {
    let (Observation::Unreachable(time) | Observation::Returning(time)) = observation;
    proto::Suspect {
        node: node.0,
        duration_ms: u64::try_from(time.as_millis()).unwrap_or(u64::MAX),
        returning: matches!(observation, Observation::Returning(_)),
    }
}

fn decode_suspects(gossip: &proto::HealthGossip) -> Observations {
    let observations = gossip.suspects.iter().map(|suspect| {
        let time = Duration::from_millis(suspect.duration_ms);
        let observation = if suspect.returning {
            Observation::Returning(time)
        } else {
            Observation::Unreachable(time)
        };
        (NodeId(suspect.node), observation)
    });
    observations.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_needs_a_snapshot_only_if_its_next_entry_was_purged() {
        assert!(needs_snapshot(Some(99), 100));
        for matched in [None, Some(0), Some(100), Some(101)] {
            assert!(!needs_snapshot(matched, 100), "{matched:?}");
        }
    }
}
