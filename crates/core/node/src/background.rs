//! The tasks that a node runs as long as it is up.

use std::time::Duration;

use levada_broker::{
    TIERING_TASK, run_stream_reconciler, run_tiering, run_topic_reconciler, scrub_tiered,
};
use levada_cluster::{
    Cluster, Membership, NodeInfo, balance_leaders, compare_clocks, drive_membership_changes,
    reconcile_replicas, register_node, start_replica_tasks, store_timelines, upgrade_formats,
    watch_disk, watch_for_removal, watch_members,
};
use levada_replica::Blocking;
use levada_router::{Router, measure_loads, watch_health, watch_memory, watch_space};

use crate::catch_up::track_catch_up;
use crate::environment::Environment;
use crate::node::Node;
use crate::options::NodeOptions;
use crate::readiness::Readiness;
use crate::rollback::end_rollback_when_final;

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
    let bootstrap = &node.bootstrap;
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
    router.supervise("memory", &router, watch_memory);
    router.supervise("load", &router, measure_loads);
    let member = (cluster.clone(), bootstrap.clone(), membership.clone());
    router.supervise("members", &member, |(cluster, bootstrap, _)| {
        watch_members(cluster, bootstrap)
    });
    router.supervise("heartbeats", &router, send_heartbeats);
    start_maintenance(options, node);
    router.supervise("leader-balance", &router, balance_leaders);
    let (repair, window) = (options.repair, options.on_demand_window);
    let catching_up = (node.readiness.clone(), node.maintenance());
    router.supervise("catch-up", &catching_up, move |(readiness, maintenance)| {
        track_catch_up(readiness, maintenance, repair)
    });
    router.supervise("membership-changes", &cluster, drive_membership_changes);
    router.supervise("formats", &cluster, upgrade_formats);
    router.supervise("streams", &broker, move |broker| {
        run_stream_reconciler(broker, window)
    });
    router.supervise(TIERING_TASK, &broker, run_tiering);
    router.supervise("topics", &broker, run_topic_reconciler);
    let configured = options.members.clone();
    router.supervise("removal", &member, move |(cluster, bootstrap, _)| {
        watch_for_removal(cluster, bootstrap, configured.clone())
    });
    let (dir, space) = (options.data_dir.clone(), environment.space.clone());
    router.supervise("disk-space", &router, move |router| {
        watch_space(router, dir.clone(), space.clone())
    });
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

fn start_maintenance(options: &NodeOptions, node: &Node) {
    let router = &node.router;
    node.maintenance.start(options.scrub.disk);
    if let Some(tiered) = options.scrub.tiered {
        router.supervise(
            "tiered-scrub",
            &(node.broker(), node.maintenance()),
            move |(broker, maintenance)| scrub_tiered(broker, maintenance, tiered),
        );
    }
    let stores = (
        router.clone(),
        node.bootstrap.clone(),
        node.storage.checkpoints.clone(),
    );
    router.supervise("rollback", &stores, |(router, bootstrap, checkpoints)| {
        end_rollback_when_final(router, bootstrap, checkpoints)
    });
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
