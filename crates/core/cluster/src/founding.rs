//! Creates a cluster's initial state, and registers this node's client address and zone in the catalog.
//!
//! One catalog entry sets the format, the initial values (such as the auth mode) and the members. A cluster therefore
//! exists if and only if its catalog has members, and no node serves clients before that. The founder initializes the
//! Raft groups. Once they have leaders, the catalog's leader can complete the creation without the founder.

use std::sync::Arc;
use std::time::Duration;

use levada_engine::FORMAT_MIN;
use levada_engine::proto::{
    Catalog, MemberRow, RaiseFormat, SetMember, SetValues, ValueWrite, catalog, command,
};
use levada_router::{REQUEST_TIMEOUT, RouteError, Router};
use levada_types::PartitionId;

use crate::Cluster;
use crate::bootstrap::Bootstrap;
use crate::membership::sync_members_from_catalog;
use crate::stored_membership::Membership;

/// The delay before a failed registration is retried, unless the catalog changes first.
const REGISTER_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The information that a node registers in the catalog, in addition to its peer address.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    /// The HTTP address for clients.
    pub http_address: String,
    /// The zone (failure domain).
    pub zone: String,
}

/// Registers this node, and returns once the cluster exists and lists it. `initial_values` are stored only if this node
/// creates the cluster.
pub async fn register_node(
    cluster: Cluster,
    bootstrap: Arc<Bootstrap>,
    membership: Membership,
    info: NodeInfo,
    initial_values: Vec<ValueWrite>,
) {
    let router = &cluster.router;
    sync_members_from_catalog(router, &cluster.state);
    let register = async {
        loop {
            let generation = router.catalog().generation();
            match try_register(&cluster, &membership, &info, &initial_values).await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "failed to register this node; will retry"),
            }
            // Retry when the catalog changes, or after the delay.
            let _ = tokio::time::timeout(REGISTER_RETRY_DELAY, router.catalog_changed(generation))
                .await;
        }
    };
    tokio::join!(start_groups(router, &bootstrap, &membership), register);
}

async fn start_groups(router: &Router, bootstrap: &Bootstrap, membership: &Membership) {
    if membership.founder {
        bootstrap
            .send_adopt_requests(router.members().cluster(), membership)
            .await;
        let members = membership.members();
        for group in router.local_groups() {
            // Initialize only the cluster's original groups. A replica that was removed and later reassigned to this
            // node belongs to an existing group.
            if router.replicas().was_removed(group.id())
                || was_added_after_creation(router, group.id())
            {
                continue;
            }
            if let Err(error) = group.initialize(&members).await {
                tracing::error!(partition = %group.id(), %error, "failed to initialize the partition");
            }
        }
    }
    if membership.members.len() == 1 {
        // A single node need not wait for an election timeout.
        for group in router.local_groups() {
            group.elect().await;
        }
    }
}

/// Whether the partition was added after the cluster was created.
fn was_added_after_creation(router: &Router, partition: PartitionId) -> bool {
    router
        .catalog()
        .read(|catalog| catalog.placement_of(partition).is_some())
}

/// Makes one attempt to create the cluster if needed and to register this node. Returns whether the node is registered.
async fn try_register(
    cluster: &Cluster,
    membership: &Membership,
    info: &NodeInfo,
    initial_values: &[ValueWrite],
) -> Result<bool, RouteError> {
    let router = &cluster.router;
    router.catch_up_catalog().await?;
    if !router.is_cluster_created() && (membership.founder || router.catalog().group().is_leader())
    {
        create_cluster(cluster, membership, initial_values).await?;
    }
    for (node, address) in router.members().moved() {
        let listed = router.catalog().read(|c| c.member(*node).cloned());
        if let Some(mut row) = listed.filter(|row| row.peer_address != *address) {
            row.peer_address.clone_from(address);
            if router.change_catalog(set_member(row)).await?.is_err() {
                return Ok(false);
            }
        }
    }
    let Some(listed) = router.catalog().read(|c| c.member(router.node()).cloned()) else {
        // The cluster does not exist yet, or this node was replaced.
        return Ok(false);
    };
    let row = MemberRow {
        http_address: info.http_address.clone(),
        zone: info.zone.clone(),
        ..listed.clone()
    };
    Ok(row == listed || router.change_catalog(set_member(row)).await?.is_ok())
}

async fn create_cluster(
    cluster: &Cluster,
    membership: &Membership,
    initial_values: &[ValueWrite],
) -> Result<(), RouteError> {
    let router = &cluster.router;
    // A creation that an older version has started continues in a format that every member supports.
    let format = membership.initial_format.unwrap_or(0).max(FORMAT_MIN);
    let raise = command::Kind::RaiseFormat(RaiseFormat { format });
    // The data partitions are upgraded before the catalog, so that none has an older format when clients are admitted.
    let partitions = (1..membership.partitions).map(PartitionId);
    let writes = partitions.map(|partition| router.write(partition, raise.clone()));
    futures::future::try_join_all(writes).await?;
    let mut commands = vec![raise];
    let mut changes = Vec::new();
    if !initial_values.is_empty() {
        let writes = initial_values.to_vec();
        changes.push(catalog::Kind::SetValues(SetValues { writes }));
    }
    changes.extend(membership.members.iter().map(|(node, address)| {
        set_member(MemberRow {
            node: *node,
            peer_address: address.clone(),
            ..MemberRow::default()
        })
    }));
    let to_command = |kind| command::Kind::Catalog(Box::new(Catalog { kind: Some(kind) }));
    commands.extend(changes.into_iter().map(to_command));
    // Check again that the cluster does not exist yet. This node may have been suspended during the writes above, and
    // the catalog deduplicates only recent proposals.
    router.catch_up_catalog().await?;
    if router.is_cluster_created() {
        return Ok(());
    }
    let catalog = router
        .route(PartitionId::CATALOG)
        .ok_or(RouteError::Unavailable)?;
    // Every node uses the same deduplication key (origin and sequence number), so only the first proposal takes effect.
    let numbers = (router.members().cluster(), 1);
    catalog
        .write_once(
            numbers,
            commands.into_iter().map(Into::into).collect(),
            REQUEST_TIMEOUT,
        )
        .await
        .map(drop)
}

fn set_member(row: MemberRow) -> catalog::Kind {
    catalog::Kind::SetMember(SetMember { member: Some(row) })
}
