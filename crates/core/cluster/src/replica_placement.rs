//! Writes the desired replica placement to the catalog as members join and leave. Runs on the catalog's leader.
//!
//! The plan is a pure function of the catalog's rows ([`levada_placement::Plan`]). This module reads the rows and
//! writes the plan's next step.

use std::collections::{BTreeMap, BTreeSet};

use levada_engine::proto::{CatalogError, ChangeMembers, PartitionRow, catalog, change_members};
use levada_placement::{
    Candidate, CatalogVersions, LeaderSwap, LoadBalancer, Plan, REPLICATION_FACTOR, ReplicaSets,
    Workload, plan, plan_leaders, replica_set,
};
use levada_router::Router;
use levada_types::{NodeId, PartitionId};

use crate::Cluster;
use crate::report::{ClusterReport, NodeReport, node_version};

/// The placement plan; `None` while every member has a replica of every partition, so that no rows are needed.
pub(crate) fn placement_plan(cluster: &Cluster) -> Option<Plan> {
    let router = &cluster.router;
    let partitions: Vec<PartitionId> = router.routes().iter().map(|r| r.partition()).collect();
    let plan = router
        .catalog()
        .read(|catalog| Plan::from_catalog(catalog, &partitions))?
        .with_unhealthy(cluster.state.health.unhealthy());
    Some(plan.with_default_leaders(|partition| router.default_leader(partition)))
}

/// The updated rows of two partitions that should swap leaders because one node is overloaded; `None` if no swap is
/// due.
fn leader_swap(
    router: &Router,
    balancer: &mut LoadBalancer,
) -> Option<(CatalogVersions, Vec<PartitionRow>)> {
    let ineligible = router.ineligible_leaders();
    let (versions, rows, may_lead) = router.catalog().read(|catalog| {
        let rows = catalog.placements().filter(|row| row.started);
        let rows: BTreeMap<PartitionId, PartitionRow> = rows
            .map(|row| (PartitionId(row.partition), row.clone()))
            .collect();
        let members = catalog.members().map(|m| NodeId(m.node));
        let may_lead: BTreeSet<NodeId> = members.filter(|n| !ineligible.contains(n)).collect();
        (CatalogVersions::from_catalog(catalog), rows, may_lead)
    });
    let workload = Workload {
        leaders: &rows
            .iter()
            .map(|(p, row)| (*p, NodeId(row.leader)))
            .collect(),
        sets: &rows.iter().map(|(p, row)| (*p, replica_set(row))).collect(),
        loads: &rows
            .keys()
            .map(|p| (*p, router.loads().bytes_per_s(*p)))
            .collect(),
        may_lead: &may_lead,
    };
    let LeaderSwap { busy, quiet } = balancer.check(&workload)?;
    let mut changed = [rows.get(&busy)?.clone(), rows.get(&quiet)?.clone()];
    let (leader, other) = (changed[0].leader, changed[1].leader);
    changed[0].leader = other;
    changed[1].leader = leader;
    tracing::info!(%busy, %quiet, "swapping the leaders of two partitions to balance load");
    Some((versions, changed.to_vec()))
}

/// Checks once whether a node is overloaded, and if so swaps two leaders.
pub(crate) async fn balance_load(router: &Router, balancer: &mut LoadBalancer) {
    if let Some((versions, rows)) = leader_swap(router, balancer) {
        write_placement(router, versions, rows).await;
    }
}

/// The catalog change that grows a cluster to `count` partitions, including the catalog. The new partitions are placed
/// on the members with the fewest replicas.
pub(crate) fn place_new_partitions(router: &Router, count: u32) -> change_members::Kind {
    let (mut current, mut candidates) = (ReplicaSets::new(), BTreeMap::new());
    let (mut usable, full) = (router.members().all(), router.full_members());
    usable.retain(|node, _| router.is_healthy(Some(*node)) && !full.contains(node));
    let versions = router.catalog().read(|catalog| {
        for member in catalog.members().filter(|m| !m.leaving) {
            let zone = member.zone.clone();
            let accepts_replicas = !member.draining && usable.contains_key(&NodeId(member.node));
            candidates.insert(
                NodeId(member.node),
                Candidate {
                    zone,
                    accepts_replicas,
                },
            );
        }
        CatalogVersions::from_catalog(catalog)
    });
    let mut leaders = BTreeMap::new();
    for route in router.routes() {
        let partition = route.partition();
        if partition == PartitionId::CATALOG {
            continue;
        }
        current.insert(
            partition,
            router.replica_set(partition).into_iter().collect(),
        );
        leaders.extend(
            router
                .default_leader(partition)
                .map(|leader| (partition, leader)),
        );
    }
    let known = u32::try_from(router.partition_count()).unwrap_or(u32::MAX);
    let new = || (known..count).map(PartitionId);
    current.extend(new().map(|partition| (partition, BTreeSet::new())));
    let planned = plan(&candidates, &current, REPLICATION_FACTOR);
    let may_lead = candidates.keys().copied().collect();
    let leaders = plan_leaders(&planned, &leaders, &may_lead);
    let row = |partition: PartitionId| PartitionRow {
        partition: partition.0,
        nodes: planned
            .get(&partition)
            .into_iter()
            .flatten()
            .map(|n| n.0)
            .collect(),
        leader: leaders.get(&partition).map_or(0, |node| node.0),
        started: false,
    };
    versions.placement_command(new().map(row).collect())
}

/// Writes the plan's next placement rows to the catalog. Returns false if there are none, they must wait, or the write
/// fails.
pub(crate) async fn advance_plan(router: &Router, plan: Plan, report: &ClusterReport) -> bool {
    let observed = report.observed_state();
    let plan = plan.with_observed_state(&observed);
    // Missing placement rows are created only once all live members run this version, because another version may apply
    // the commands differently.
    let local_version = node_version();
    let has_same_version =
        |r: &Result<NodeReport, String>| r.as_ref().is_ok_and(|r| r.version == local_version);
    let mut members = report.members.iter();
    if plan.lacks_placement_rows()
        && !members.all(|(node, r)| has_same_version(r) || plan.is_dead(*node, &observed))
    {
        return false;
    }
    let rows = plan.next_placement_rows(&observed);
    if rows.is_empty() {
        return false;
    }
    tracing::info!(rows = rows.len(), "updating replica placement");
    write_placement(router, plan.versions, rows).await
}

async fn write_placement(
    router: &Router,
    versions: CatalogVersions,
    rows: Vec<PartitionRow>,
) -> bool {
    let change = catalog::Kind::ChangeMembers(ChangeMembers {
        if_version: versions.members,
        kind: Some(versions.placement_command(rows)),
    });
    // After a timeout, or a rejection because the members have changed, the next iteration plans again.
    match router.change_catalog(change).await {
        Ok(Ok(_) | Err(CatalogError::Changed)) => true,
        Ok(Err(rejection)) => {
            tracing::error!(refusal = ?rejection, "the replica placement update was rejected");
            false
        }
        Err(error) => {
            tracing::warn!(%error, "failed to save the replica placement; will retry");
            false
        }
    }
}
