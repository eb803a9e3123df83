//! Writes the desired replica placement to the catalog as members join and leave. Runs on the catalog's leader.
//!
//! The plan is a pure function of the catalog's rows ([`levada_placement::Plan`]). This module reads the rows and
//! writes the plan's next step.

use std::collections::{BTreeMap, BTreeSet};

use levada_engine::proto::{CatalogError, ChangeMembers, PartitionRow, catalog, change_members};
use levada_placement::{
    Candidate, Exchange, Plan, REPLICATION_FACTOR, RowVersions, Sets, Watch, Work, plan,
    plan_leaders, set_of,
};
use levada_router::Router;
use levada_types::{NodeId, PartitionId};

use crate::Cluster;
use crate::report::{ClusterReport, NodeReport, own_version};

/// The placement plan; `None` while every member has a replica of every partition, so that no rows are needed.
pub(crate) fn plan_of(cluster: &Cluster) -> Option<Plan> {
    let router = &cluster.router;
    let partitions: Vec<PartitionId> = router.routes().iter().map(|r| r.partition()).collect();
    let plan = router
        .catalog()
        .read(|catalog| Plan::of(catalog, &partitions))?
        .with_unhealthy(cluster.state.health.unhealthy());
    Some(plan.with_leaders(|partition| router.default_leader(partition)))
}

/// The updated rows of two partitions that should swap leaders because one node is overloaded; `None` if no swap is
/// due.
fn leader_swap(router: &Router, watch: &mut Watch) -> Option<(RowVersions, Vec<PartitionRow>)> {
    let passive = router.passive();
    let (read, rows, may_lead) = router.catalog().read(|catalog| {
        let rows = catalog.placements().filter(|row| row.started);
        let rows: BTreeMap<PartitionId, PartitionRow> = rows
            .map(|row| (PartitionId(row.partition), row.clone()))
            .collect();
        let members = catalog.members().map(|m| NodeId(m.node));
        let may_lead: BTreeSet<NodeId> = members.filter(|n| !passive.contains(n)).collect();
        (RowVersions::of(catalog), rows, may_lead)
    });
    let work = Work {
        leaders: &rows
            .iter()
            .map(|(p, row)| (*p, NodeId(row.leader)))
            .collect(),
        sets: &rows.iter().map(|(p, row)| (*p, set_of(row))).collect(),
        loads: &rows.keys().map(|p| (*p, router.loads().of(*p))).collect(),
        may_lead: &may_lead,
    };
    let Exchange { busy, quiet } = watch.check(&work)?;
    let mut changed = [rows.get(&busy)?.clone(), rows.get(&quiet)?.clone()];
    let (leader, other) = (changed[0].leader, changed[1].leader);
    changed[0].leader = other;
    changed[1].leader = leader;
    tracing::info!(%busy, %quiet, "swapping the leaders of two partitions to balance load");
    Some((read, changed.to_vec()))
}

/// Checks once whether a node is overloaded, and if so swaps two leaders.
pub(crate) async fn balance_load(router: &Router, watch: &mut Watch) {
    if let Some((read, rows)) = leader_swap(router, watch) {
        write_placement(router, read, rows).await;
    }
}

/// The catalog change that grows a cluster to `count` partitions, including the catalog. The new partitions are placed
/// on the members with the fewest replicas.
pub(crate) fn place_new_partitions(router: &Router, count: u32) -> change_members::Kind {
    let (mut now, mut candidates) = (Sets::new(), BTreeMap::new());
    let (mut usable, full) = (router.members().all(), router.full_members());
    usable.retain(|node, _| router.is_healthy(Some(*node)) && !full.contains(node));
    let read = router.catalog().read(|catalog| {
        for member in catalog.members().filter(|m| !m.leaving) {
            let zone = member.zone.clone();
            let takes = !member.draining && usable.contains_key(&NodeId(member.node));
            candidates.insert(NodeId(member.node), Candidate { zone, takes });
        }
        RowVersions::of(catalog)
    });
    let mut leaders = BTreeMap::new();
    for route in router.routes() {
        let partition = route.partition();
        if partition == PartitionId::CATALOG {
            continue;
        }
        now.insert(partition, router.set_of(partition).into_iter().collect());
        leaders.extend(
            router
                .default_leader(partition)
                .map(|leader| (partition, leader)),
        );
    }
    let known = u32::try_from(router.partition_count()).unwrap_or(u32::MAX);
    let new = || (known..count).map(PartitionId);
    now.extend(new().map(|partition| (partition, BTreeSet::new())));
    let planned = plan(&candidates, &now, REPLICATION_FACTOR);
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
    read.placement_command(new().map(row).collect())
}

/// Writes the plan's next rows. Returns whether anything was written.
pub(crate) async fn step(router: &Router, plan: Plan, report: &ClusterReport) -> bool {
    let reported = report.votes();
    let plan = plan.with_report(&reported);
    // A member of another version may apply these commands differently.
    let own = own_version();
    let alike = |r: &Result<NodeReport, String>| r.as_ref().is_ok_and(|r| r.version == own);
    let mut members = report.members.iter();
    if plan.lacks_rows() && !members.all(|(node, r)| alike(r) || plan.is_dead(*node, &reported)) {
        return false;
    }
    let rows = plan.next_rows(&reported);
    if rows.is_empty() {
        return false;
    }
    tracing::info!(rows = rows.len(), "updating replica placement");
    write_placement(router, plan.versions, rows).await
}

async fn write_placement(router: &Router, versions: RowVersions, rows: Vec<PartitionRow>) -> bool {
    let change = catalog::Kind::ChangeMembers(ChangeMembers {
        if_version: versions.members,
        kind: Some(versions.placement_command(rows)),
    });
    // After a timeout, or a rejection because the members have changed, the next iteration plans again.
    match router.change(change).await {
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
