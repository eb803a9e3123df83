//! The cluster report: one member collects every member's report about itself and the partitions that it leads.
//! Operations check it before they change anything, and `levada doctor` displays it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::PartitionRow;
use levada_placement::{ObservedState, RepairError, VoterStatus};
use levada_router::{DiskHealth, FREE_SPACE_RESERVE_BYTES, Router, method, proto};
use levada_rpc::{Class, RemoteError};
use levada_types::{NodeId, PartitionId};
use prost::Message as _;
use tokio::time::Instant;

use crate::Cluster;
use crate::replica_placement::placement_plan;

/// Timeout of the request for one member's report.
const RPC_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of dropped-record counters in one member's report. `/metrics` has all of them.
const DROPPED_COUNTERS_MAX: usize = 50;

/// The cluster, as its members report it.
#[derive(Clone, Debug, Default)]
pub struct ClusterReport {
    /// For each member, its report or the reason why it did not respond.
    pub members: BTreeMap<NodeId, Result<NodeReport, String>>,
    /// The partitions whose leader responded.
    pub partitions: BTreeMap<PartitionId, PartitionReport>,
    /// The number of partitions.
    pub partition_count: usize,
    /// The desired voters of the partitions that have a placement row. In other partitions, every member should vote.
    pub sets: BTreeMap<PartitionId, BTreeSet<NodeId>>,
    /// A description of the replica moves that remain, if any.
    pub pending_placement: Option<String>,
    /// The partitions whose replica set includes a dead member, and whether it can be replaced.
    pub repairs: BTreeMap<PartitionId, Result<(), RepairError>>,
}

/// One member's report.
#[derive(Clone, Debug, Default)]
pub struct NodeReport {
    /// The program's version.
    pub version: String,
    /// The newest partition format that the node supports.
    pub format: u32,
    /// How far the node's clock is ahead of cluster time, in milliseconds.
    pub clock_ahead_ms: i64,
    /// The uncertainty of `clock_ahead_ms`: half the request's round-trip time, in milliseconds.
    pub clock_error_ms: u64,
    /// Whether the node's clock disagrees with the majority.
    pub clock_skewed: bool,
    /// Whether the disk has stopped completing syncs.
    pub disk_stalled: bool,
    /// Counters of the records that the node dropped. The most recent counter of each account comes first.
    pub dropped: Vec<proto::DroppedRecords>,
    /// Whether the node's service workers are paused.
    pub workers_paused: bool,
    /// The recent utilization of the node's SNS signing threads.
    pub signing_percent: u32,
    /// How long each account's oldest message delivery has waited for memory, in milliseconds.
    pub memory_wait_ms: BTreeMap<u64, u64>,
    /// The node's time zone database.
    pub time_zones: Option<proto::TimeZoneDatabase>,
    /// The node's settings for finalizing upgrades.
    pub upgrade: proto::UpgradeReport,
    /// The conditions of its process that need an operator.
    pub notices: Vec<proto::Notice>,
    /// How the node is deployed, in JSON. Versions up to 0.4.0 report nothing.
    pub deployment: Bytes,
    /// The background tasks that panicked recently.
    pub failed_tasks: Vec<String>,
    /// Free space on the data directory's file system, in bytes.
    pub disk_free_bytes: u64,
    /// The size of the data directory's file system, in bytes.
    pub disk_total_bytes: u64,
    /// The node's readiness, stuck replicas, relayed connections, and quarantined data that the cluster lacks.
    pub health: proto::MemberHealth,
}

/// One partition, as its leader knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionReport {
    /// The leader.
    pub leader: NodeId,
    /// The leader's Raft term.
    pub term: u64,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// Learners: members that get all entries but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// Whether no membership change is in progress.
    pub settled: bool,
    /// By how many entries each member lags.
    pub lag: BTreeMap<NodeId, u64>,
    /// Proposal bytes per second, as a moving average.
    pub bytes_per_s: u64,
    /// The approximate size of the partition's payload blocks on the leader.
    pub stored_bytes: u64,
}

impl ClusterReport {
    /// Describes the remaining work; `None` if every partition has a leader, exactly the desired voters, and no
    /// membership change in progress.
    pub fn pending_work(&self) -> Option<String> {
        // Count only the repairs that can proceed. Otherwise a repair that needs another node would prevent adding one.
        let repairs = self.repairs.values().filter(|r| r.is_ok()).count();
        if repairs > 0 {
            return Some(format!("{repairs} partitions are waiting for repair"));
        }
        let members: BTreeSet<NodeId> = self.members.keys().copied().collect();
        for number in 0..self.partition_count {
            let partition = PartitionId(u32::try_from(number).unwrap_or(u32::MAX));
            let Some(report) = self.partitions.get(&partition) else {
                return Some(format!("{partition} has no reachable leader"));
            };
            let set = self.sets.get(&partition).unwrap_or(&members);
            // In the catalog's Raft group, every member that is not a voter must be a learner.
            let expected_learners: BTreeSet<NodeId> = if partition == PartitionId::CATALOG {
                members.difference(set).copied().collect()
            } else {
                BTreeSet::new()
            };
            let missing = set.difference(&report.voters).next();
            if let Some(missing) = missing.or(expected_learners.difference(&report.learners).next())
            {
                return Some(format!(
                    "{missing} has not yet received its replica of {partition}"
                ));
            }
            if let Some(removed) = report.voters.difference(set).next() {
                return Some(format!("{removed} is still a voting member of {partition}"));
            }
            if !report.settled || report.learners != expected_learners {
                return Some(format!("the membership of {partition} is changing"));
            }
        }
        self.pending_placement.clone()
    }

    /// The voters, reachable members and free space, from which replica placement is planned.
    pub(crate) fn observed_state(&self) -> ObservedState {
        let votes = self.partitions.iter().map(|(partition, report)| {
            let votes = VoterStatus {
                voters: report.voters.clone(),
                settled: report.settled,
            };
            (*partition, votes)
        });
        let usable = self.members.iter().filter_map(|(node, report)| {
            let report = report.as_ref().ok().filter(|r| r.disk_total_bytes > 0)?;
            Some((
                *node,
                report
                    .disk_free_bytes
                    .saturating_sub(FREE_SPACE_RESERVE_BYTES),
            ))
        });
        let stored = self.partitions.iter().map(|(id, p)| (*id, p.stored_bytes));
        ObservedState {
            usable_bytes: usable.collect(),
            stored_bytes: stored.collect(),
            votes: votes.collect(),
            up: self.up(),
        }
    }

    /// Members that responded and whose disks have not stalled.
    pub fn up(&self) -> BTreeSet<NodeId> {
        self.members
            .iter()
            .filter(|(_, report)| report.as_ref().is_ok_and(|r| !r.disk_stalled))
            .map(|(node, _)| *node)
            .collect()
    }
}

/// This node's version. It is embedded as text, so that a test can patch a copy of the binary to report an older
/// version.
pub(crate) fn node_version() -> &'static str {
    std::hint::black_box(env!("CARGO_PKG_VERSION"))
}

/// This node's own report.
fn local_report(cluster: &Cluster) -> proto::ReportReply {
    let (router, state) = (&cluster.router, &cluster.state);
    let space = (state.space)(&state.data_dir).ok();
    let local_groups = router.local_groups();
    let leader_groups = local_groups.iter().filter(|group| group.is_leader());
    let leader_groups = leader_groups.map(|group| {
        let status = group.status();
        proto::LeaderReport {
            partition: status.partition.0,
            term: status.term,
            voters: status.voters.iter().map(|n| n.0).collect(),
            learners: status.learners.iter().map(|n| n.0).collect(),
            settled: status.settled,
            last_log_index: status.last_log_index,
            bytes_per_s: router.loads().bytes_per_s(status.partition),
            stored_bytes: router
                .records()
                .blocks
                .log_bytes(status.partition, 0..=u64::MAX),
            matched: status.matched.iter().map(|(n, m)| (n.0, *m)).collect(),
        }
    });
    proto::ReportReply {
        version: node_version().to_owned(),
        disk_free_bytes: space.map_or(0, |s| s.free_bytes),
        disk_total_bytes: space.map_or(0, |s| s.total_bytes),
        leader_partitions: leader_groups.collect(),
        format: levada_engine::FORMAT,
        dropped: recent_drop_counters(router),
        failed_tasks: router
            .supervisor()
            .failures()
            .into_iter()
            .filter(|(_, failures)| failures.is_recent())
            .map(|(name, _)| name.to_owned())
            .collect(),
        workers_paused: state.workers_paused.load(Ordering::Relaxed),
        signing_percent: state.signing_percent.get().map_or(0, |read| read()),
        memory_wait_ms: state
            .memory_waits
            .get()
            .map_or_else(BTreeMap::new, |read| read()),
        time_zones: state.time_zones.get().map(|read| read()),
        notices: local_notices(cluster),
        deployment: state
            .deployment
            .get()
            .map_or_else(Vec::new, |read| read())
            .into(),
        upgrade: Some(local_upgrade_report(cluster)),
        health: Some(state.health.gossip(router)),
        ..local_clock_report(router)
    }
}

fn local_notices(cluster: &Cluster) -> Vec<proto::Notice> {
    let mut notices = cluster
        .state
        .notices
        .get()
        .map_or_else(Vec::new, |read| read());
    let groups = cluster.router.local_groups();
    let failures = Vec::from_iter(
        groups
            .iter()
            .filter_map(|group| Some((group.id(), group.checkpoint_failure()?))),
    );
    notices.extend(failures.first().map(|(partition, error)| proto::Notice {
        is_problem: true,
        text: format!(
            "the checkpoints of {} partitions are failing, so the Raft log keeps growing ({partition}: {error}). The node retries; check the disk and its free space",
            failures.len()
        ),
    }));
    notices
}

fn local_upgrade_report(cluster: &Cluster) -> proto::UpgradeReport {
    let since = *cluster.state.format_supported_since.borrow();
    proto::UpgradeReport {
        hold: cluster.state.upgrade.hold,
        rollback_window_secs: cluster.state.upgrade.rollback_window_secs,
        supported_for_secs: since.map_or(0, |since| since.elapsed().as_secs()),
    }
}

fn recent_drop_counters(router: &Router) -> Vec<proto::DroppedRecords> {
    let now_ms = router.replicas().clock().now_or_wall().as_millis();
    let mut all = router.dropped().all();
    all.sort_by_key(|dropped| std::cmp::Reverse(dropped.last_at_ms));
    // Select round-robin across accounts, so that one account cannot displace the others.
    let (mut counts, mut ranked) = (BTreeMap::<String, usize>::new(), Vec::new());
    for dropped in all {
        let rank = counts.entry(dropped.account().to_owned()).or_default();
        *rank += 1;
        ranked.push((*rank, dropped));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let recent = ranked.into_iter().take(DROPPED_COUNTERS_MAX);
    let recent = recent.map(|(_, dropped)| proto::DroppedRecords {
        resource: dropped.resource,
        reason: dropped.reason.as_str().to_owned(),
        count: dropped.count,
        last_age_ms: now_ms.saturating_sub(dropped.last_at_ms),
    });
    recent.collect()
}

/// The subset of the report that [`crate::compare_clocks`] requests.
fn local_clock_report(router: &Router) -> proto::ReportReply {
    let clock = router.replicas().clock();
    proto::ReportReply {
        node: router.node().0,
        now_ms: clock.wall().as_millis(),
        cluster_time_ms: clock.verified_now().map(|now| now.as_millis()),
        clock_skewed: clock.is_skewed(),
        disk_slow: router.members().disk(router.node()) == DiskHealth::Slow,
        disk_stalled: router.is_disk_stalled(),
        ..proto::ReportReply::default()
    }
}

/// Handles another member's request for this node's report.
pub(crate) fn handle_request(cluster: &Cluster, body: Bytes) -> Result<Bytes, RemoteError> {
    let request = proto::ReportRequest::decode(body).map_err(method::malformed)?;
    let reply = if request.clock_only {
        proto::ReportReply {
            health: Some(cluster.state.health.gossip(&cluster.router)),
            ..local_clock_report(&cluster.router)
        }
    } else {
        local_report(cluster)
    };
    Ok(reply.encode_to_vec().into())
}

/// Requests a report from every member.
pub(crate) async fn collect_reports(cluster: &Cluster) -> ClusterReport {
    let router = &cluster.router;
    let dead = &cluster.state.health.dead();
    let requests = router.members().all().into_keys().map(|node| async move {
        let reply = if node == router.node() {
            Ok((
                local_report(cluster),
                router.replicas().clock().offset_ms(),
                0,
            ))
        } else if dead.contains(&node) && !router.is_healthy(Some(node)) {
            // Waiting for the timeout would delay every step of a repair.
            Err("unreachable for longer than peers.repair_after_secs".to_owned())
        } else {
            request_report(router, node).await
        };
        (node, reply)
    });
    let mut report = ClusterReport {
        partition_count: router.partition_count(),
        sets: router.catalog().read(|catalog| {
            let rows = catalog.placements();
            let set = |row: &PartitionRow| row.nodes.iter().copied().map(NodeId).collect();
            rows.map(|row| (PartitionId(row.partition), set(row)))
                .collect()
        }),
        ..ClusterReport::default()
    };
    let plan = placement_plan(cluster);
    for (node, reply) in futures::future::join_all(requests).await {
        let reply = reply.map(|(reply, ahead, error)| {
            merge_node_report(&mut report.partitions, reply, ahead, error)
        });
        report.members.insert(node, reply);
    }
    if let Some(plan) = plan {
        let observed = report.observed_state();
        report.repairs = plan.repairs(&observed);
        report.pending_placement = plan.with_observed_state(&observed).pending_work();
    }
    report
}

async fn request_report(
    router: &Router,
    node: NodeId,
) -> Result<(proto::ReportReply, i64, u64), String> {
    let peer = router
        .members()
        .peer(node)
        .ok_or("the node is no longer a cluster member")?;
    let before_ms = router.replicas().clock().now_or_wall().as_millis();
    let started = Instant::now();
    let body = proto::ReportRequest::default().encode_to_vec().into();
    let reply = peer
        .call(Class::Request, method::MEMBER_REPORT, 0, body, RPC_TIMEOUT)
        .await
        .map_err(|e| e.to_string())?;
    let half_ms = u64::try_from(started.elapsed().as_millis() / 2).unwrap_or(u64::MAX);
    let reply = proto::ReportReply::decode(reply).map_err(|e| e.to_string())?;
    if reply.node != node.0 {
        return Err(format!(
            "a different node responded at the member's address: {}",
            NodeId(reply.node)
        ));
    }
    let ahead = i128::from(reply.now_ms) - i128::from(before_ms.saturating_add(half_ms));
    Ok((reply, i64::try_from(ahead).unwrap_or(i64::MAX), half_ms + 1))
}

fn merge_node_report(
    partitions: &mut BTreeMap<PartitionId, PartitionReport>,
    reply: proto::ReportReply,
    clock_ahead_ms: i64,
    clock_error_ms: u64,
) -> NodeReport {
    for partition in reply.leader_partitions {
        let lag = partition
            .matched
            .iter()
            .map(|(n, m)| (NodeId(*n), partition.last_log_index.saturating_sub(*m)));
        let found = PartitionReport {
            leader: NodeId(reply.node),
            term: partition.term,
            voters: partition.voters.into_iter().map(NodeId).collect(),
            learners: partition.learners.into_iter().map(NodeId).collect(),
            settled: partition.settled,
            lag: lag.collect(),
            bytes_per_s: partition.bytes_per_s,
            stored_bytes: partition.stored_bytes,
        };
        // A deposed leader may still report itself as the leader. The highest term wins.
        let known = partitions.get(&PartitionId(partition.partition));
        if known.is_none_or(|known| known.term < found.term) {
            partitions.insert(PartitionId(partition.partition), found);
        }
    }
    NodeReport {
        version: reply.version,
        // A version that does not report its format supports only the first one.
        format: reply.format.max(1),
        clock_ahead_ms,
        clock_error_ms,
        dropped: reply.dropped,
        failed_tasks: reply.failed_tasks,
        workers_paused: reply.workers_paused,
        signing_percent: reply.signing_percent,
        memory_wait_ms: reply.memory_wait_ms,
        time_zones: reply.time_zones,
        notices: reply.notices,
        deployment: reply.deployment,
        upgrade: reply.upgrade.unwrap_or_default(),
        clock_skewed: reply.clock_skewed,
        disk_stalled: reply.disk_stalled,
        disk_free_bytes: reply.disk_free_bytes,
        disk_total_bytes: reply.disk_total_bytes,
        health: reply
            .health
            .and_then(|h| h.local_health)
            .unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(voters: &[u64], settled: bool) -> ClusterReport {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let partition = PartitionReport {
            leader: NodeId(1),
            term: 1,
            voters: nodes(voters),
            learners: BTreeSet::new(),
            settled,
            lag: BTreeMap::new(),
            bytes_per_s: 0,
            stored_bytes: 0,
        };
        ClusterReport {
            members: nodes(&[1, 2])
                .into_iter()
                .map(|n| (n, Err("down".to_owned())))
                .collect(),
            partitions: BTreeMap::from([(PartitionId(0), partition)]),
            partition_count: 1,
            ..ClusterReport::default()
        }
    }

    #[test]
    fn pending_work_names_a_missing_voter_extra_voter_or_missing_leader() {
        assert_eq!(report(&[1, 2], true).pending_work(), None);
        for (report, what) in [
            (report(&[1], true), "n2 has not yet received its replica"),
            (report(&[1, 2, 3], true), "n3 is still a voting member"),
            (report(&[1, 2], false), "is changing"),
            (
                ClusterReport {
                    partition_count: 2,
                    ..report(&[1, 2], true)
                },
                "has no reachable leader",
            ),
        ] {
            let message = report.pending_work().unwrap_or_default();
            assert!(message.contains(what), "{message}");
        }
        assert!(report(&[1], true).up().is_empty());
    }
}
