//! This node's own health: its readiness, stuck replicas, relayed connections, and quarantined data that the cluster
//! lacks.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_router::{Router, proto};
use levada_types::{NodeId, PartitionId};
use tokio::time::Instant;

/// A replica is stuck if it is behind another one and applies nothing for this long.
const REPLICA_STUCK_AFTER: Duration = Duration::from_secs(10);
/// A replica is far behind if it has not applied what another one had applied this long ago.
const REPLICA_LAG_MAX: Duration = Duration::from_secs(5);
/// A failing readiness check is reported to the other members after this time, which is longer than an election takes.
const REPORT_UNREADY_AFTER: Duration = Duration::from_secs(5);
/// A failing readiness check is logged after this time, and then at this interval.
const UNREADY_LOG_INTERVAL: Duration = Duration::from_secs(30);
/// A connection that is relayed through another member is reported after this time. Brief relaying is normal while a
/// peer reconnects.
const REPORT_RELAY_AFTER: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct LocalHealth {
    /// The replicas that lag behind a peer's, each with its applied index and the time at which that index last
    /// changed.
    lagging_replicas: BTreeMap<PartitionId, (u64, Instant)>,
    /// The replicas that lag behind a peer's, each with an index that it has yet to reach, and when the peer had it.
    targets: BTreeMap<PartitionId, (u64, Instant)>,
    /// Whether a replica was far behind at the last health probe.
    pub(crate) is_far_behind: bool,
    /// The applied index of each local replica at the last health probe, by partition.
    pub(crate) applied: BTreeMap<u32, u64>,
    unready: Option<ReadinessFailure>,
    pub(crate) diverged: Vec<proto::DivergedData>,
}

struct ReadinessFailure {
    reason: String,
    since: Instant,
    warnings: u32,
}

/// The applied index of each local replica, except those that are moving to or from this node and so may lag.
pub(crate) fn serving_applied_indexes(router: &Router) -> BTreeMap<PartitionId, u64> {
    let routes = router.routes();
    let groups = routes.iter().filter_map(|route| route.serving_group());
    groups
        .filter(|group| router.is_assigned(group.id()) != Some(false))
        .map(|group| (group.id(), group.status().applied_index))
        .collect()
}

impl LocalHealth {
    /// Compares this node's applied indexes with those of its peers.
    pub(crate) fn record_probes(
        &mut self,
        local_indexes: BTreeMap<PartitionId, u64>,
        responses: &BTreeMap<NodeId, proto::HealthGossip>,
    ) {
        self.applied = local_indexes
            .iter()
            .map(|(id, index)| (id.0, *index))
            .collect();
        let before = std::mem::take(&mut self.lagging_replicas);
        let targets = std::mem::take(&mut self.targets);
        for (partition, applied) in local_indexes {
            let newest = responses
                .values()
                .filter_map(|g| g.applied.get(&partition.0))
                .max();
            if let Some(newest) = newest.filter(|newest| **newest > applied) {
                let target = targets
                    .get(&partition)
                    .filter(|(index, _)| *index > applied);
                self.targets.insert(
                    partition,
                    target.copied().unwrap_or((*newest, Instant::now())),
                );
                let unchanged = before.get(&partition).filter(|(at, _)| *at == applied);
                let entry = unchanged.copied().unwrap_or((applied, Instant::now()));
                self.lagging_replicas.insert(partition, entry);
            }
        }
        self.is_far_behind = self
            .targets
            .values()
            .any(|(_, since)| since.elapsed() >= REPLICA_LAG_MAX);
    }

    pub(crate) fn stuck_replicas(&self) -> Vec<PartitionId> {
        let stuck = self.lagging_replicas.iter();
        let stuck = stuck.filter(|(_, (_, since))| since.elapsed() >= REPLICA_STUCK_AFTER);
        stuck.map(|(partition, _)| *partition).collect()
    }

    /// Records the result of a readiness check, and logs a lasting failure.
    pub(crate) fn record_readiness(&mut self, result: Result<(), String>) {
        let before = self.unready.take();
        let (since, mut warnings) = before.map_or((Instant::now(), 0), |u| (u.since, u.warnings));
        let Err(reason) = result else {
            if warnings > 0 {
                tracing::info!("this node is ready again");
            }
            return;
        };
        if since.elapsed() >= UNREADY_LOG_INTERVAL * (warnings + 1) {
            warnings += 1;
            let secs = since.elapsed().as_secs();
            tracing::warn!(secs, reason, "this node is not ready");
        }
        self.unready = Some(ReadinessFailure {
            reason,
            since,
            warnings,
        });
    }

    pub(crate) fn report(&self, router: &Router) -> proto::MemberHealth {
        let peers = router.members().peers();
        let relayed = peers
            .members()
            .into_iter()
            .filter(|(_, peer)| peer.relayed_duration() >= Some(REPORT_RELAY_AFTER));
        let unready = self.unready.as_ref();
        let unready = unready.filter(|unready| unready.since.elapsed() >= REPORT_UNREADY_AFTER);
        proto::MemberHealth {
            unready_reason: unready.map(|u| u.reason.clone()).unwrap_or_default(),
            stuck: self
                .stuck_replicas()
                .iter()
                .map(|partition| partition.0)
                .collect(),
            relayed: relayed.map(|(node, _)| node.0).collect(),
            reverted: peers
                .roster()
                .reverted_members()
                .iter()
                .map(|node| node.0)
                .collect(),
            diverged: self.diverged.clone(),
            capacity: Some(router.capacity_report()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn replica_is_stuck_only_while_it_lags_and_applies_nothing() {
        let peer = proto::HealthGossip {
            applied: (1..=3).map(|partition| (partition, 50)).collect(),
            ..proto::HealthGossip::default()
        };
        let responses = BTreeMap::from([(NodeId(2), peer)]);
        let local_indexes = |indexes: [u64; 3]| (1..).map(PartitionId).zip(indexes).collect();
        let mut health = LocalHealth::default();
        health.record_probes(local_indexes([50, 10, 10]), &responses);
        assert!(health.stuck_replicas().is_empty());
        tokio::time::advance(REPLICA_STUCK_AFTER).await;
        health.record_probes(local_indexes([50, 11, 10]), &responses);
        assert_eq!(health.stuck_replicas(), [PartitionId(3)]);
        health.record_probes(local_indexes([50, 11, 50]), &responses);
        assert!(health.stuck_replicas().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn replica_is_far_behind_while_it_lacks_what_a_peer_had_long_ago() {
        let mut health = LocalHealth::default();
        for (local, peer, expected) in [
            (10, 20, false),
            (20, 30, false),
            (25, 40, true),
            (30, 50, false),
        ] {
            let peer = proto::HealthGossip {
                applied: [(1, peer)].into(),
                ..proto::HealthGossip::default()
            };
            health.record_probes(
                [(PartitionId(1), local)].into(),
                &[(NodeId(2), peer)].into(),
            );
            assert_eq!(health.is_far_behind, expected, "at {local}");
            tokio::time::advance(REPLICA_LAG_MAX).await;
        }
    }
}
