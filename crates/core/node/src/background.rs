//! The tasks that a node runs as long as it is up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use levada_broker::{Broker, TIERING_TASK, keep_streams, keep_topics, run_tiering};
use levada_cluster::{
    Bootstrap, Cluster, Membership, Own, balance_leaders, begin_copy, compare_clocks, keep_copies,
    keep_formats, see_changes_through, settle, watch_members, watch_standing,
};
use levada_replica::Group;
use levada_router::{
    Router, compact_blocks, measure_loads, recover_paused_replicas, watch_health, watch_space,
};
use levada_types::PartitionId;

use crate::environment::Environment;
use crate::options::{NodeOptions, RepairOptions};

/// Limit of bytes of proposals after the last checkpoints, of all partitions together: about what a restart replays.
const UNCHECKPOINTED_BYTES: u64 = 64 * 1024 * 1024;
/// A partition with anything to replay is checkpointed this often, so that the log can be purged.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(600);
/// How often it is checked whether checkpoints are due.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often the log is asked whose entries are in its way. At full load it begins a file in this time, and after nine
/// files it copies those entries.
const RELEASE_EVERY: Duration = Duration::from_millis(250);
/// Pause between two attempts to catch up with a partition's leader after a start.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);
/// The first pause is short, because a single node elects itself within milliseconds.
const CATCH_UP_PAUSE_MIN: Duration = Duration::from_millis(2);

/// Starts all tasks. `caught_up` is set when this node holds what the others had acknowledged when it started.
pub(crate) fn start(
    environment: &Environment,
    options: &NodeOptions,
    (broker, cluster, router): (Broker, Cluster, Router),
    bootstrap: &Arc<Bootstrap>,
    membership: &Membership,
    caught_up: Arc<AtomicBool>,
) {
    for route in router.routes() {
        watch_health(&router, route.clone());
        if let Some(group) = route.group() {
            begin_copy(&router, &route, &group);
        }
    }
    router.supervise("clocks", &cluster, compare_clocks);
    router.supervise("replicas", &cluster, keep_copies);
    router.supervise("load", &router, measure_loads);
    let member = (cluster.clone(), bootstrap.clone(), membership.clone());
    router.supervise("members", &member, |(cluster, bootstrap, membership)| {
        watch_members(cluster, bootstrap, membership)
    });
    router.supervise("heartbeats", &router, beat);
    router.supervise("checkpoints", &router, checkpoint);
    router.supervise("compaction", &router, compact_blocks);
    router.supervise("leader-balance", &router, balance_leaders);
    let (repair, window) = (options.repair, options.on_demand_window);
    router.supervise("catch-up", &router, move |router| {
        catch_up(router, caught_up.clone(), repair)
    });
    router.supervise("membership-changes", &cluster, see_changes_through);
    router.supervise("formats", &cluster, keep_formats);
    router.supervise("streams", &broker, move |broker| {
        keep_streams(broker, window)
    });
    router.supervise(TIERING_TASK, &broker, run_tiering);
    router.supervise("topics", &broker, keep_topics);
    let configured = options.members.clone();
    router.supervise(
        "removal",
        &member,
        move |(cluster, bootstrap, membership)| {
            watch_standing(cluster, bootstrap, configured.clone(), membership)
        },
    );
    let (dir, space) = (options.data_dir.clone(), environment.space.clone());
    router.supervise("disk-space", &router, move |router| {
        watch_space(router, dir.clone(), space.clone())
    });
    router.supervise("paused-replicas", &router, recover_paused_replicas);
    let own = Own {
        http_address: options.http_address.clone(),
        zone: options.zone.clone(),
    };
    let values = options.initial_values.clone();
    router.supervise(
        "cluster-creation",
        &member,
        move |(cluster, bootstrap, membership)| {
            settle(cluster, bootstrap, membership, own.clone(), values.clone())
        },
    );
}

async fn beat(router: Router) {
    router.replicas().beat().await;
}

/// Sets `caught_up` when this node holds what the others had acknowledged when it started: until then no other node
/// should be stopped for an upgrade.
async fn catch_up(router: Router, caught_up: Arc<AtomicBool>, repair: RepairOptions) {
    let mut pause = CATCH_UP_PAUSE_MIN;
    // One partition after the other: each request costs its leader a round trip to the other members, which may be
    // busy. A node without a copy waits for that first; the group's voters and learners show when it has one.
    for route in router.routes() {
        while let Some(group) = route.group() {
            let status = group.status();
            let has_copy =
                status.voters.contains(&router.node()) || status.learners.contains(&router.node());
            let is_healthy = route.is_healthy();
            if has_copy && is_healthy && router.catch_up(&group).await.is_ok() {
                break;
            }
            tokio::time::sleep(pause).await;
            pause = CATCH_UP_PAUSE.min(2 * pause);
        }
    }
    while missing_replicas(&router) > 0 {
        tokio::time::sleep(CATCH_UP_PAUSE).await;
    }
    // The node serves clients from now on, so further replicas arrive at the repair rate.
    let bytes_per_s = u64::from(repair.mib_per_sec) << 20;
    router.replicas().receive_limit.limit_moves(bytes_per_s);
    caught_up.store(true, Ordering::Relaxed);
}

/// The number of partitions assigned to this node in which it is still catching up, or is neither a voter nor, for the
/// catalog, a learner.
pub(crate) fn missing_replicas(router: &Router) -> usize {
    let node = router.node();
    let is_member = |group: Arc<Group>| {
        let status = group.status();
        status.voters.contains(&node)
            || (group.id() == PartitionId::CATALOG && status.learners.contains(&node))
    };
    let mut routes = router.routes();
    routes.retain(|route| {
        router.is_assigned(route.partition()) != Some(false)
            && !route.serving_group().is_some_and(is_member)
    });
    routes.len()
}

/// Writes checkpoints when a restart would have much to replay, or when old entries keep the log's files from being
/// deleted.
async fn checkpoint(router: Router) {
    let mut last = tokio::time::Instant::now();
    loop {
        for _ in 0..LOOK_EVERY.as_millis() / RELEASE_EVERY.as_millis() {
            tokio::time::sleep(RELEASE_EVERY).await;
            for group in router.replicas().take_checkpoint_wishes() {
                report(&group, group.release_log().await);
            }
        }
        let mut groups: Vec<_> = router.replicas().groups();
        groups.retain(|g| g.bytes_since_checkpoint() > 0);
        groups.sort_by_key(|g| std::cmp::Reverse(g.bytes_since_checkpoint()));
        let mut total: u64 = groups.iter().map(|g| g.bytes_since_checkpoint()).sum();
        let all = last.elapsed() >= CHECKPOINT_EVERY;
        for group in groups {
            if total < UNCHECKPOINTED_BYTES && !all {
                break;
            }
            total = total.saturating_sub(group.bytes_since_checkpoint());
            report(&group, group.checkpoint().await);
        }
        if all {
            last = tokio::time::Instant::now();
        }
    }
}

fn report(group: &Group, written: std::io::Result<()>) {
    if let Err(error) = written {
        tracing::error!(partition = %group.id(), %error, "failed to write a checkpoint");
    }
}
