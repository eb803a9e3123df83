//! The tasks that a node runs as long as it is up.
//!
//! Checkpoints are triggered by bytes across all partitions, because that bounds what a restart replays. Entries vary
//! in size, and a limit per partition would be multiplied by their number. A damaged checkpoint doubles the replay.
//!
//! - Above `UNCHECKPOINTED_BYTES_MAX`, the partitions with the most to replay are checkpointed.
//! - Above the log's purge threshold, so are those that hold its oldest files, before raft-engine has to copy their
//!   entries.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use levada_broker::{
    TIERING_TASK, run_stream_reconciler, run_tiering, run_topic_reconciler, scrub_disk,
    scrub_tiered,
};
use levada_cluster::{
    Cluster, Membership, NodeInfo, balance_leaders, compare_clocks, drive_membership_changes,
    reconcile_replicas, register_node, start_replica_tasks, store_timelines, upgrade_formats,
    watch_disk, watch_for_removal, watch_members,
};
use levada_replica::{Blocking, Group};
use levada_router::{
    Router, compact_blocks, measure_loads, reclaim_space, recover_paused_replicas, watch_health,
    watch_space,
};

use crate::environment::Environment;
use crate::node::Node;
use crate::options::{NodeOptions, RepairOptions};
use crate::readiness::{Readiness, missing_replica_count};

/// Maximum bytes of proposals since the last checkpoints, summed over all partitions: roughly what a restart replays.
const UNCHECKPOINTED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// A partition with anything to replay is checkpointed this often, so that the log can be purged.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(600);
/// Interval at which to check whether checkpoints are due.
const CHECKPOINT_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks for partitions whose old entries prevent the deletion of log files. It is short because, at
/// full load, the log fills one file per interval, and must rewrite the old entries once it has nine files.
const LOG_RELEASE_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum delay between two attempts to catch up with a partition's leader after startup.
const CATCH_UP_DELAY_MAX: Duration = Duration::from_millis(100);
/// The first delay between attempts to catch up. It is short, because a single node elects itself within milliseconds.
const CATCH_UP_DELAY_MIN: Duration = Duration::from_millis(2);
/// The interval at which the node checks its own readiness.
const READINESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks for diverged data: a quarantined directory with writes that the cluster lacks.
const DIVERGED_DATA_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Starts all background tasks of a node.
pub(crate) fn start(
    environment: &Environment,
    options: &NodeOptions,
    node: &Node,
    membership: &Membership,
) {
    let (broker, cluster, router) = (node.broker(), node.cluster.clone(), node.router.clone());
    let (bootstrap, caught_up) = (&node.bootstrap, node.readiness.caught_up.clone());
    let disk = (router.clone(), node.storage.log.clone());
    router.supervise("disk-health", &disk, |(router, log)| {
        watch_disk(router, log)
    });
    if router.members().peers().roster().has_timeline() {
        router.supervise("timelines", &disk, |(router, log)| {
            store_timelines(router.members().peers().clone(), log)
        });
    }
    let checks = (cluster.clone(), node.readiness.clone());
    router.supervise("readiness", &checks, check_readiness);
    let diverged = (cluster.clone(), environment.host.blocking);
    router.supervise("diverged-data", &diverged, watch_diverged_data);
    for route in router.routes() {
        watch_health(&router, route.clone());
        if let Some(group) = route.group() {
            start_replica_tasks(&router, &route, &group);
        }
    }
    router.supervise("clocks", &cluster, compare_clocks);
    router.supervise("replicas", &cluster, reconcile_replicas);
    router.supervise("load", &router, measure_loads);
    let member = (cluster.clone(), bootstrap.clone(), membership.clone());
    router.supervise("members", &member, |(cluster, bootstrap, _)| {
        watch_members(cluster, bootstrap)
    });
    router.supervise("heartbeats", &router, send_heartbeats);
    router.supervise("checkpoints", &router, checkpoint);
    router.supervise("compaction", &router, compact_blocks);
    router.supervise("leader-balance", &router, balance_leaders);
    let (repair, window) = (options.repair, options.on_demand_window);
    router.supervise("catch-up", &router, move |router| {
        catch_up(router, caught_up.clone(), repair)
    });
    router.supervise("membership-changes", &cluster, drive_membership_changes);
    router.supervise("formats", &cluster, upgrade_formats);
    router.supervise("streams", &broker, move |broker| {
        run_stream_reconciler(broker, window)
    });
    router.supervise(TIERING_TASK, &broker, run_tiering);
    start_scrubbers(options, node);
    router.supervise("topics", &broker, run_topic_reconciler);
    let configured = options.members.clone();
    router.supervise("removal", &member, move |(cluster, bootstrap, _)| {
        watch_for_removal(cluster, bootstrap, configured.clone())
    });
    let (dir, space) = (options.data_dir.clone(), environment.space.clone());
    router.supervise("disk-space", &router, move |router| {
        watch_space(router, dir.clone(), space.clone())
    });
    router.supervise("space-reclamation", &disk, reclaim_space);
    router.supervise("paused-replicas", &router, recover_paused_replicas);
    let info = NodeInfo {
        http_address: options.http_address.clone(),
        zone: options.zone.clone(),
    };
    let values = options.initial_values.clone();
    router.supervise(
        "cluster-creation",
        &member,
        move |(cluster, bootstrap, membership)| {
            register_node(cluster, bootstrap, membership, info.clone(), values.clone())
        },
    );
}

fn start_scrubbers(options: &NodeOptions, node: &Node) {
    let (router, disk) = (&node.router, options.scrub.disk);
    router.supervise("scrub", &node.broker, move |broker| {
        scrub_disk(broker, disk)
    });
    if let Some(tiered) = options.scrub.tiered {
        router.supervise("tiered-scrub", &node.broker, move |broker| {
            scrub_tiered(broker, tiered)
        });
    }
}

async fn check_readiness((cluster, readiness): (Cluster, Readiness)) {
    loop {
        cluster.record_readiness(readiness.ready());
        tokio::time::sleep(READINESS_CHECK_INTERVAL).await;
    }
}

/// Periodically checks for diverged data (a quarantined directory with writes that the cluster lacks), and returns once
/// there is none. Data is quarantined only at startup, so none can appear later.
async fn watch_diverged_data((cluster, blocking): (Cluster, Blocking)) {
    loop {
        let cluster = cluster.clone();
        let is_found = blocking.run(move || cluster.find_diverged_data()).await;
        if matches!(is_found, Ok(false)) {
            return;
        }
        tokio::time::sleep(DIVERGED_DATA_CHECK_INTERVAL).await;
    }
}

async fn send_heartbeats(router: Router) {
    router.replicas().run_heartbeats().await;
}

/// Sets `caught_up` once this node has every entry that was acknowledged before it started. Until then, a rolling
/// upgrade must not stop another node.
async fn catch_up(router: Router, caught_up: Arc<AtomicBool>, repair: RepairOptions) {
    let mut delay = CATCH_UP_DELAY_MIN;
    // Partitions catch up sequentially, because each request costs the leader a round trip to members that may be busy.
    // For each partition, first wait until its Raft group lists this node as a voter or learner.
    for route in router.routes() {
        while let Some(group) = route.group() {
            let status = group.status();
            let has_replica =
                status.voters.contains(&router.node()) || status.learners.contains(&router.node());
            let is_healthy = route.is_healthy();
            if has_replica && is_healthy && router.catch_up(&group).await.is_ok() {
                break;
            }
            tokio::time::sleep(delay).await;
            delay = CATCH_UP_DELAY_MAX.min(2 * delay);
        }
    }
    while missing_replica_count(&router) > 0 {
        tokio::time::sleep(CATCH_UP_DELAY_MAX).await;
    }
    // The node serves clients from now on, so replicas that move here later are limited to the repair rate.
    let bytes_per_s = u64::from(repair.mib_per_sec) << 20;
    router
        .replicas()
        .receive_limit
        .set_move_rate_limit(bytes_per_s);
    caught_up.store(true, Ordering::Relaxed);
}

/// Writes checkpoints when a restart would have much to replay, or when old entries prevent the deletion of log files.
async fn checkpoint(router: Router) {
    let mut last = tokio::time::Instant::now();
    loop {
        for _ in 0..CHECKPOINT_POLL_INTERVAL.as_millis() / LOG_RELEASE_INTERVAL.as_millis() {
            tokio::time::sleep(LOG_RELEASE_INTERVAL).await;
            for group in router.replicas().take_checkpoint_requests() {
                log_checkpoint_error(&group, group.release_log().await);
            }
        }
        let mut groups: Vec<_> = router.replicas().groups();
        groups.retain(|g| g.bytes_since_checkpoint() > 0);
        groups.sort_by_key(|g| std::cmp::Reverse(g.bytes_since_checkpoint()));
        let mut total: u64 = groups.iter().map(|g| g.bytes_since_checkpoint()).sum();
        let all = last.elapsed() >= CHECKPOINT_INTERVAL;
        for group in groups {
            if total < UNCHECKPOINTED_BYTES_MAX && !all {
                break;
            }
            total = total.saturating_sub(group.bytes_since_checkpoint());
            log_checkpoint_error(&group, group.checkpoint().await);
        }
        if all {
            last = tokio::time::Instant::now();
        }
    }
}

fn log_checkpoint_error(group: &Group, written: std::io::Result<()>) {
    if let Err(error) = written {
        tracing::error!(partition = %group.id(), %error, "failed to write a checkpoint");
    }
}
