//! Finishes a cluster that this node founded, and writes the members' addresses to the catalog.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_engine::proto::{MemberRow, SetMember, catalog};
use levada_router::Router;
use levada_types::PartitionId;

use crate::Cluster;
use crate::bootstrap::{Bootstrap, Membership};
use crate::formats;
use crate::membership::adopt_members;

/// Pause before the members are written again.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Initializes the groups of a cluster that this node founded, and writes the members' addresses to the catalog.
pub async fn settle(cluster: Cluster, bootstrap: Arc<Bootstrap>, membership: Membership, own: Own) {
    let router = &cluster.router;
    let is_new = membership.founder && !router.catalog().group().is_initialized().await;
    if membership.founder {
        if membership.members.len() > 1 {
            bootstrap
                .adopt_others(router.members().cluster(), &membership)
                .await;
        }
        let members = membership.members();
        for group in router.hosted() {
            // A copy that was given away and came back belongs to a group that exists already.
            if router.replicas().was_given_away(group.id()) || is_added(router, group.id()) {
                continue;
            }
            if let Err(error) = group.initialize(&members).await {
                tracing::error!(partition = %group.id(), %error, "failed to initialize the partition");
            }
        }
    }
    if membership.members.len() == 1 {
        // A single node need not wait for an election time-out.
        for group in router.hosted() {
            group.elect().await;
        }
    }
    adopt_members(router, &cluster.state);
    if is_new {
        formats::begin(&cluster).await;
    }
    while !write_members(router, &membership, &own).await {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// What a node writes of itself to the catalog, besides its peer address.
#[derive(Clone, Debug)]
pub struct Own {
    /// Where clients reach it.
    pub http_address: String,
    /// Its zone, whose nodes may fail together.
    pub zone: String,
}

/// Whether the partition was added after the cluster was made.
fn is_added(router: &Router, partition: PartitionId) -> bool {
    router
        .catalog()
        .read(|catalog| catalog.placed(partition).is_some())
}

async fn write_members(router: &Router, membership: &Membership, own: &Own) -> bool {
    if router.catch_up_catalog().await.is_err() {
        return false;
    }
    let known: BTreeMap<u64, MemberRow> = router
        .catalog()
        .read(|c| c.members().map(|m| (m.node, m.clone())).collect());
    // Compared by address: a founder that was interrupted continues, and one that was replaced stays replaced.
    let named = |address: &str| known.values().any(|row| row.peer_address == address);
    let mut missing = Vec::new();
    if membership.founder {
        for (node, address) in &membership.members {
            if !named(address) {
                missing.push(MemberRow {
                    node: *node,
                    peer_address: address.clone(),
                    ..MemberRow::default()
                });
            }
        }
    }
    let me = router.node().0;
    if let Some(address) = router.members().address(router.node()) {
        let listed = known.get(&me);
        let row = MemberRow {
            peer_address: address,
            http_address: own.http_address.clone(),
            zone: own.zone.clone(),
            ..listed.cloned().unwrap_or(MemberRow {
                node: me,
                ..MemberRow::default()
            })
        };
        let unnamed = membership.founder && !named(&row.peer_address);
        if listed.is_some_and(|listed| *listed != row) || unnamed {
            missing.retain(|m| m.node != me);
            missing.push(row);
        } else if listed.is_none() {
            // The founder has not written the members yet, or this node was replaced by another.
            return false;
        }
    }
    for row in missing {
        let change = catalog::Kind::SetMember(SetMember { member: Some(row) });
        if router.change(change).await.is_err() {
            return false;
        }
    }
    true
}
