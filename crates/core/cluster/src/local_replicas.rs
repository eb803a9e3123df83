//! Reconciles this node's replicas with the catalog: opens those that are assigned to it, and removes those that no
//! longer are.
//!
//! A replica may still be needed until the partition's leader confirms that its removal from the group is committed, so
//! it is deleted only then. A small tombstone remains (`levada_replica::is_tombstone`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use futures::future::BoxFuture;
use levada_placement::REPLICATION_FACTOR;
use levada_replica::Group;
use levada_router::{
    PartitionRoute, PeerRequest, Router, handle_partition_events, method, proto, run_transfers,
    watch_health,
};
use levada_rpc::{Class, RemoteError};
use levada_types::{NodeId, PartitionId};
use prost::Message as _;

use crate::Cluster;
use crate::group_members::reconcile_with_catalog;

/// Interval at which pending work on replicas is retried, such as querying the leader whether a replica may be deleted.
const REPLICA_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of the query whether a replica may be deleted.
const RPC_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the tasks of a newly opened replica.
pub fn start_replica_tasks(router: &Router, route: &Arc<PartitionRoute>, group: &Arc<Group>) {
    let stop = router.stop().child_token();
    // In a cluster with more members than replicas per partition, this replica may be stale: it may be the target of a
    // move, or may have been replaced while the node was down.
    let may_be_stale =
        group.id() != PartitionId::CATALOG && router.members().count() > REPLICATION_FACTOR;
    route.set_catching_up(may_be_stale);
    route.attach_replica(group.clone(), stop.clone());
    let (supervisor, task_input) = (router.supervisor(), || {
        (router.clone(), route.clone(), group.clone())
    });
    let spawn = |task: BoxFuture<'static, ()>| router.spawn_until(&stop, task);
    spawn(supervisor.run(
        "partition-events",
        task_input(),
        |(router, route, group)| handle_partition_events(router, route, group),
    ));
    spawn(supervisor.run(
        "partition-configuration",
        task_input(),
        |(router, route, group)| reconcile_with_catalog(router, route, group),
    ));
    spawn(
        supervisor.run("transfers", task_input(), |(router, route, group)| {
            run_transfers(router, route, group)
        }),
    );
    for index in 0..router.replica_tasks().len() {
        spawn(supervisor.run(
            "partition-worker",
            task_input(),
            move |(router, _, group)| router.replica_tasks()[index](router.clone(), group),
        ));
    }
    if may_be_stale {
        spawn(
            supervisor.run("catch-up", task_input(), |(router, route, group)| {
                enable_reads_when_caught_up(router, route, group)
            }),
        );
    }
}

/// Lets a replica serve reads once it has caught up with its leader.
async fn enable_reads_when_caught_up(
    router: Router,
    route: Arc<PartitionRoute>,
    group: Arc<Group>,
) {
    while !group.status().voters.contains(&router.node()) || router.catch_up(&group).await.is_err()
    {
        tokio::time::sleep(REPLICA_CHECK_INTERVAL).await;
    }
    route.set_catching_up(false);
    // Wake the long polls that were waiting at the leader, so that they check the local replica once.
    router.waiters().wake_all();
}

/// Opens and removes local replicas whenever the placement changes, until the node stops.
pub async fn reconcile_replicas(cluster: Cluster) {
    loop {
        let settled = reconcile(&cluster).await;
        let changed = cluster.state.placement_changed.notified();
        if settled {
            changed.await;
        } else {
            // After the timeout, the remaining work is retried.
            let _ = tokio::time::timeout(REPLICA_CHECK_INTERVAL, changed).await;
        }
    }
}

/// Compares this node's replicas with the catalog, and opens or removes replicas as needed. Returns false if work
/// remains.
async fn reconcile(cluster: &Cluster) -> bool {
    let router = &cluster.router;
    let placed: Vec<PartitionId> = router.catalog().read(|catalog| {
        let rows = catalog.placements();
        rows.map(|row| PartitionId(row.partition)).collect()
    });
    let known = router.partition_count();
    for partition in placed {
        if router.route(partition).is_none() {
            let route = router.add_route(partition);
            watch_health(router, route);
        }
    }
    if router.partition_count() != known {
        // `node.json` includes the number of partitions, so it must be stored again.
        cluster.state.members_changed.notify_one();
    }
    router.update_needs_gossip();
    let mut settled = true;
    for route in router.routes() {
        let partition = route.partition();
        settled &= match (router.is_assigned(partition), route.group()) {
            (Some(true), None) => open(router, &route).await,
            (Some(true), Some(group)) => initialize(router, &group).await,
            (Some(false), Some(_)) => remove_replica(router, &route).await,
            _ => true,
        };
    }
    router.update_needs_gossip();
    settled
}

async fn open(router: &Router, route: &Arc<PartitionRoute>) -> bool {
    let partition = route.partition();
    match router.replicas().open(partition).await {
        Ok(group) => {
            tracing::info!(%partition, "opened a new replica on this node");
            start_replica_tasks(router, route, &group);
            initialize(router, &group).await
        }
        Err(error) => {
            tracing::error!(%partition, %error, "failed to open a replica; will retry");
            false
        }
    }
}

/// Initializes the Raft group of a newly added partition. Only the node with the lowest ID in its replica set does
/// this.
async fn initialize(router: &Router, group: &Group) -> bool {
    let partition = group.id();
    let row = router.catalog().read(|catalog| {
        catalog
            .placement_of(partition)
            .filter(|row| !row.started)
            .cloned()
    });
    let Some(row) = row else {
        return true;
    };
    let is_first = row.nodes.iter().min() == Some(&router.node().0);
    if !is_first || router.replicas().was_removed(partition) || group.is_initialized().await {
        return true;
    }
    let members = router.members().all();
    let nodes = row.nodes.iter().map(|node| NodeId(*node));
    let first: BTreeMap<NodeId, String> = nodes
        .filter_map(|node| Some((node, members.get(&node)?.clone())))
        .collect();
    match group.initialize(&first).await {
        Ok(()) => true,
        Err(error) => {
            tracing::error!(%partition, %error, "failed to initialize the partition");
            false
        }
    }
}

async fn remove_replica(router: &Router, route: &Arc<PartitionRoute>) -> bool {
    let partition = route.partition();
    if !leader_confirms_removal(router, route).await {
        return false;
    }
    // The catalog may have assigned the replica to this node again.
    if router.is_assigned(partition) != Some(false) {
        return false;
    }
    route.detach_replica();
    // Wake the long polls that were waiting on the local replica, so that they wait on another one.
    router.waiters().wake_all();
    match router.replicas().remove_replica(partition).await {
        Ok(()) => {
            tracing::info!(%partition, "removed a replica that is no longer assigned to this node");
            true
        }
        Err(error) => {
            tracing::error!(%partition, %error, "failed to delete a replica that is no longer assigned to this node");
            true
        }
    }
}

async fn leader_confirms_removal(router: &Router, route: &PartitionRoute) -> bool {
    let Some(peer) = route
        .leader()
        .and_then(|leader| router.members().peer(leader))
    else {
        return false;
    };
    let body = proto::ReleaseRequest {}.encode_to_vec().into();
    let partition = route.partition().0;
    let reply = peer
        .call(
            Class::Request,
            method::RELEASE_REPLICA,
            partition,
            body,
            RPC_TIMEOUT,
        )
        .await;
    matches!(
        reply.map(proto::ReleaseReply::decode),
        Ok(Ok(proto::ReleaseReply { released: true }))
    )
}

/// Handles a member's query whether it may delete its replica.
pub(crate) async fn handle_replica_release(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let (partition, from) = (peer_request.partition, peer_request.from);
    let released = match router
        .route(partition)
        .and_then(|route| route.leader_group())
    {
        // A deposed leader must not confirm the removal. `read_index` fails on such a leader.
        Some(group) if group.read_index().await.is_ok() => {
            let status = group.status();
            status.settled && !status.voters.contains(&from) && !status.learners.contains(&from)
        }
        _ => false,
    };
    Ok(proto::ReleaseReply { released }.encode_to_vec().into())
}
