//! Starts a node: opens its directory, waits until it belongs to a cluster, opens every replica.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use levada_broker::Broker;
use levada_cluster::{
    Bootstrap, Cluster, Membership, StartError, removal_message, start_timeline,
    wait_for_peer_verification,
};
use levada_maintenance::Maintenance;
use levada_placement::REPLICATION_FACTOR;
use levada_replica::{
    Group, KnownCommits, ReplicaOptions, Replicas, measure_checkpoints, memory_shortage,
};
use levada_router::tier::Tier;
use levada_router::{Members, Records, Router, RouterComponents};
use levada_rpc::{Identity, PeerOptions, PeerServer, Peers, Roster, TransportServer};
use levada_storage::DataDir;
use levada_storage::identity::DataDirError;
use levada_types::PartitionId;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::background;
use crate::environment::{Environment, StorePaths, Stores, open_on_disk, storage_error};
use crate::node::{Node, Storage};
use crate::options::NodeOptions;
use crate::peer_server::PeerDispatcher;
use crate::readiness::Readiness;
use crate::replace_data::{FencedNode, anonymous_peers, replace_damaged_data, replace_fenced_data};
use crate::rollback::prepare_rollback;
use crate::start_phase::StartPhase;

/// A leader that sends nothing for this long is suspected to have failed. The timeout is shorter than the leader lease,
/// so that an election can start as soon as the lease ends. A leader that is only slow retains its leases.
const LEADER_SILENCE_TIMEOUT: Duration = Duration::from_millis(450);

/// Why one attempt to start has failed.
enum StartFailure {
    Failed(StartError),
    /// The node's data is outdated or conflicts with the cluster's, and must be replaced.
    Fenced(Box<FencedNode>),
}

impl From<StartError> for StartFailure {
    fn from(error: StartError) -> Self {
        Self::Failed(error)
    }
}

pub(crate) async fn start(
    environment: &Environment,
    options: NodeOptions,
) -> Result<Node, StartError> {
    match start_once(environment, &options).await {
        Ok(node) => return Ok(node),
        Err(StartFailure::Fenced(node)) => {
            replace_fenced_data(environment, &options, *node).await?
        }
        Err(StartFailure::Failed(StartError::Damaged(damage))) if !options.members.is_empty() => {
            replace_damaged_data(environment, &options, damage).await?;
        }
        Err(StartFailure::Failed(error)) => return Err(error),
    }
    let restarted = start_once(environment, &options).await;
    restarted.map_err(|interruption| match interruption {
        StartFailure::Failed(error) => error,
        StartFailure::Fenced(node) => StartError::Failed(node.fenced.reason),
    })
}

/// The components that a node needs before it belongs to a cluster.
struct BootstrapComponents {
    bootstrap: Arc<Bootstrap>,
    handler: Arc<PeerDispatcher>,
    peers: Peers,
    stores: Stores,
    is_encrypted: bool,
    /// Whether the data directory already belonged to a cluster.
    was_member: bool,
    stop: CancellationToken,
    server: JoinHandle<()>,
}

async fn start_once(
    environment: &Environment,
    options: &NodeOptions,
) -> Result<Node, StartFailure> {
    let early = open_bootstrap_components(environment, options).await?;
    let open = async {
        let (cluster, membership) = become_member(environment, options, &early).await?;
        let opened = open_node(environment, &early, cluster, &membership, options).await?;
        Ok((opened, membership))
    };
    let (opened, membership) = match open.await {
        Ok(opened) => opened,
        Err(StartFailure::Failed(StartError::Memory(cause))) => {
            let checkpoints = early.stores.checkpoints.clone();
            let needed = environment
                .host
                .blocking
                .run(move || measure_checkpoints(&checkpoints))
                .await;
            let error = StartError::Memory(match needed {
                Ok(Ok(bytes)) => memory_shortage(&environment.host.memory, bytes),
                Ok(Err(error)) => {
                    format!("{cause}. Raise the limit; failed to estimate by how much: {error}")
                }
                Err(_) => cause,
            });
            return Err(abort_start(early, error.into()).await);
        }
        Err(error) => return Err(abort_start(early, error).await),
    };
    let (broker, cluster, maintenance, router) = opened;
    // Cannot fail: the router is set only here.
    let _ = early.handler.router.set(router.clone());
    let Stores {
        log,
        blocks,
        checkpoints,
    } = early.stores;
    let node = Node {
        readiness: Readiness::new(router.clone(), cluster.clone()),
        router,
        broker,
        cluster,
        maintenance,
        bootstrap: early.bootstrap,
        storage: Storage {
            log,
            blocks,
            checkpoints,
        },
        stop: early.stop,
        server: early.server,
        is_first_run: !early.was_member && !membership.joined,
    };
    background::start(environment, options, &node, &membership);
    Ok(node)
}

/// Creates or joins a cluster, or else verifies that this process may resume its membership.
async fn become_member(
    environment: &Environment,
    options: &NodeOptions,
    early: &BootstrapComponents,
) -> Result<(u64, Membership), StartFailure> {
    let (bootstrap, roster) = (&early.bootstrap, early.peers.roster());
    let on_phase = &environment.on_start_phase;
    if !options.members.is_empty() {
        on_phase(StartPhase::WaitingForPeers);
    }
    let joined = bootstrap.join_or_create(&options.members, options.partitions + 1);
    let (cluster, mut membership) = joined.await.map_err(StartError::DataDir)?;
    let anonymous = anonymous_peers(environment, cluster);
    // A fenced node does not listen, so it cannot reach itself. Its address is checked when it joins.
    if membership.fenced.is_none() || options.members.is_empty() {
        membership = bootstrap.check_address(membership, &anonymous).await?;
    }
    if membership.fenced.is_none() && roster.has_timeline() {
        roster.set_members(membership.members());
        let on_divergence = || {
            tracing::error!("{}", StartPhase::Diverged);
            on_phase(StartPhase::Diverged);
        };
        tokio::select! {
            biased;
            error = bootstrap.detect_duplicate_node(&anonymous) => return Err(error.into()),
            () = wait_for_peer_verification(&early.peers, &on_divergence) => {}
        }
        if let Some(reason) = roster.fence_reason() {
            let fenced = bootstrap.record_fence(reason);
            membership.fenced = Some(fenced.map_err(StartError::DataDir)?);
        }
    }
    if let Some(fenced) = membership.fenced.take() {
        return Err(StartFailure::Fenced(Box::new(FencedNode {
            cluster,
            fenced,
            members: membership.members.into_values().collect(),
            commits: KnownCommits::from_log(&early.stores.log),
        })));
    }
    if !options.members.is_empty() {
        on_phase(StartPhase::Loading);
    }
    Ok((cluster, membership))
}

/// Cleans up after a failed start: releases the peer port and the data directory, and returns `error` unchanged.
async fn abort_start(early: BootstrapComponents, error: StartFailure) -> StartFailure {
    early.stop.cancel();
    if early.server.await.is_err() {
        tracing::warn!("the peer listener did not stop cleanly");
    }
    error
}

/// Opens and unlocks the directory. Also returns its cluster and membership, if it has one.
async fn open_directory(
    environment: &Environment,
    options: &NodeOptions,
) -> Result<(DataDir, Option<(u64, Membership)>), StartError> {
    let (path, keys) = (options.data_dir.clone(), environment.master_keys.clone());
    let (on_phase, memory) = (
        environment.on_start_phase.clone(),
        environment.host.memory.clone(),
    );
    let open = move || {
        let unusable = |error: DataDirError| StartError::DataDir(error.to_string());
        let mut dir = DataDir::open(&path).map_err(unusable)?;
        let stored = Membership::from_node_file(dir.node())
            .map_err(|e| StartError::DataDir(format!("{}: {e}", path.display())))?;
        if let Some(at) = stored.as_ref().and_then(|(_, stored)| stored.removed_at) {
            return Err(StartError::Removed(removal_message(dir.node_id(), at)));
        }
        DataDir::require_log(&path, dir.node())
            .map_err(|error| storage_error(error.is_damage(), error.to_string()))?;
        // Check the plaintext stores first, because missing files cannot be put back after the others are encrypted.
        if stored.is_some() && keys.is_some() && dir.node().encryption.is_none() {
            open_on_disk(&StorePaths::from_data_dir(&dir, memory), 0)?;
        }
        // Report progress, because unlocking is slow if it has to encrypt a lot of existing data.
        let progress = |percent: usize| on_phase(StartPhase::Encrypting { percent });
        dir.unlock_with_progress(keys.as_ref(), &progress)
            .map_err(unusable)?;
        Ok((dir, stored))
    };
    let opened = environment.host.blocking.run(open).await;
    opened.map_err(|e| StartError::Failed(e.to_string()))?
}

/// Opens the directory, the stores and then the peer port. The order matters, because every peer handshake includes
/// this node's timeline, which is read from the log.
async fn open_bootstrap_components(
    environment: &Environment,
    options: &NodeOptions,
) -> Result<BootstrapComponents, StartError> {
    let (dir, stored) = open_directory(environment, options).await?;
    let was_member = stored.is_some();
    let (cluster, membership) = stored.unwrap_or_default();
    (environment.on_start_phase)(StartPhase::Loading);
    let (paths, open) = (
        StorePaths::from_data_dir(&dir, environment.host.memory.clone()),
        environment.open_stores.clone(),
    );
    let is_encrypted = paths.cipher.is_some();
    let stores = environment.host.blocking.run(move || open(&paths)).await;
    let stores = stores.map_err(|e| StartError::Failed(e.to_string()))??;
    let identity = Arc::new(AtomicU64::new(cluster));
    let me = Identity {
        node: dir.node_id(),
        cluster: identity.clone(),
    };
    let roster = if options.peers_listen.is_some() && environment.checks_timelines {
        start_timeline(me, &stores.log).await?
    } else {
        Roster::unchecked(me)
    };
    roster.set_members(membership.members());
    let peer_options = PeerOptions {
        silence: LEADER_SILENCE_TIMEOUT,
        ..environment.peer_options()
    };
    let peers = Peers::with_roster(roster, peer_options);
    let address = options.peers_address.clone();
    let bootstrap = Arc::new(Bootstrap::new(address, peers.clone(), dir, identity));
    let handler = Arc::new(PeerDispatcher {
        bootstrap: bootstrap.clone(),
        peers: peers.clone(),
        router: OnceLock::new(),
    });
    let stop = CancellationToken::new();
    let address = options.peers_listen.filter(|_| membership.fenced.is_none());
    let server = listen(environment, address, handler.clone(), stop.clone()).await?;
    Ok(BootstrapComponents {
        bootstrap,
        handler,
        peers,
        stores,
        is_encrypted,
        was_member,
        stop,
        server,
    })
}

async fn listen(
    environment: &Environment,
    address: Option<SocketAddr>,
    handler: Arc<PeerDispatcher>,
    stop: CancellationToken,
) -> Result<JoinHandle<()>, StartError> {
    let Some(address) = address else {
        return Ok(tokio::spawn(async {}));
    };
    let listen_error = |error| StartError::Listen { address, error };
    if let Some(transport) = &environment.transport {
        let server = TransportServer::bind(&**transport, address).map_err(listen_error)?;
        return Ok(tokio::spawn(async move {
            server.serve(handler, stop.cancelled_owned()).await
        }));
    }
    let server = PeerServer::bind(address).await.map_err(listen_error)?;
    Ok(tokio::spawn(async move {
        server.serve(handler, stop.cancelled_owned()).await
    }))
}

fn new_replicas(
    environment: &Environment,
    early: &BootstrapComponents,
    members: usize,
) -> Arc<Replicas> {
    let options = ReplicaOptions {
        host: environment.host.clone(),
        members,
        ..ReplicaOptions::default()
    };
    let Stores {
        log,
        blocks,
        checkpoints,
    } = &early.stores;
    let (node, peers) = (early.bootstrap.node(), early.peers.clone());
    Arc::new(Replicas::new(
        node,
        peers,
        log.clone(),
        blocks.clone(),
        checkpoints.clone(),
        options,
    ))
}

async fn open_node(
    environment: &Environment,
    early: &BootstrapComponents,
    cluster: u64,
    membership: &Membership,
    options: &NodeOptions,
) -> Result<(Broker, Cluster, Maintenance, Router), StartError> {
    let (node, blocking) = (early.bootstrap.node(), environment.host.blocking);
    let members = Arc::new(Members::new(node, early.peers.clone(), membership.moved()));
    members.set(cluster, membership.members());
    let replicas = new_replicas(environment, early, members.count());
    let Stores {
        log, checkpoints, ..
    } = &early.stores;
    let maintenance = Arc::new(levada_maintenance::State::new(
        log.clone(),
        checkpoints.clone(),
    ));
    let records = Arc::new(Records {
        node,
        blocks: early.stores.blocks.clone(),
        members: members.clone(),
        blocking,
        tier: Tier::new(environment.tier_options(), early.is_encrypted, blocking),
        repair: maintenance.clone(),
        has_repaired_block: false.into(),
    });
    // Checked before the replica is opened: without a stored catalog replica, the cluster is new to this node.
    let is_new = !replicas.has_replica(PartitionId::CATALOG);
    let catalog = match open_catalog(&replicas).await {
        Ok(catalog) => catalog,
        Err(error) => {
            replicas.shutdown().await;
            return Err(error);
        }
    };
    let space = environment.space.clone();
    let broker = Arc::new(levada_broker::State::default());
    let cluster = Arc::new(levada_cluster::State::new(
        options.data_dir.clone(),
        space,
        options.repair.delay(),
        options.upgrade,
    ));
    let mut hooks = broker.hooks();
    hooks.extend(cluster.hooks());
    hooks.extend(maintenance.hooks());
    let router = Router::new(RouterComponents {
        node,
        members,
        replicas,
        records,
        catalog,
        stop: early.stop.clone(),
        hooks,
    });
    if let Err(error) = open_replicas(&router, membership, is_new).await {
        router.replicas().shutdown().await;
        return Err(error);
    }
    prepare_rollback(&router, &early.bootstrap, checkpoints.clone()).await;
    Ok((
        Broker::new(router.clone(), broker),
        Cluster::new(router.clone(), cluster),
        Maintenance::new(router.clone(), maintenance),
        router,
    ))
}

fn unreadable_partition_error(partition: PartitionId, error: &std::io::Error) -> StartError {
    let message = format!("failed to read the stored data of {partition}: {error}");
    match error.kind() {
        std::io::ErrorKind::OutOfMemory => StartError::Memory(message),
        kind => storage_error(kind == std::io::ErrorKind::InvalidData, message),
    }
}

async fn open_catalog(replicas: &Replicas) -> Result<Arc<Group>, StartError> {
    let opened = replicas.open(PartitionId::CATALOG).await;
    opened.map_err(|error| unreadable_partition_error(PartitionId::CATALOG, &error))
}

/// Opens the replicas that are on disk, and those that the catalog's last checkpoint assigns to this node. In a new or
/// small cluster, this node has a replica of every partition.
async fn open_replicas(
    router: &Router,
    membership: &Membership,
    is_new: bool,
) -> Result<(), StartError> {
    let is_known = router.is_cluster_created();
    let is_initial_member = membership.founder || is_new;
    let uses_replica_sets = membership.joined && membership.members.len() > REPLICATION_FACTOR;
    let all = !is_known && is_initial_member && !uses_replica_sets;
    let placed: BTreeSet<PartitionId> = router.catalog().read(|catalog| {
        let rows = catalog.placements();
        rows.map(|row| PartitionId(row.partition)).collect()
    });
    let numbers = (0..membership.partitions).map(PartitionId).chain(placed);
    for partition in numbers.collect::<BTreeSet<_>>() {
        let should_open = all
            || router.replicas().has_replica(partition)
            || router.is_assigned(partition) == Some(true);
        if should_open && partition != PartitionId::CATALOG {
            let opened = router.replicas().open(partition).await;
            opened.map_err(|error| unreadable_partition_error(partition, &error))?;
        }
        router.add_route(partition);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use levada_storage::{LocalKey, LogOptions, LogStore, MasterKeys};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn single_node_start_reports_encrypting_and_loading_phases_only() {
        let dir = tempfile::tempdir().unwrap();
        let log_path = DataDir::open(dir.path()).unwrap().log_path();
        drop(LogStore::open(&log_path, LogOptions::default()).unwrap());
        let (sender, phases) = std::sync::mpsc::channel::<StartPhase>();
        let environment = Environment {
            master_keys: Some(MasterKeys {
                current: Arc::new(LocalKey::new(&[1; 32])),
                old: None,
            }),
            on_start_phase: Arc::new(move |phase| sender.send(phase).unwrap()),
            ..Environment::default()
        };
        let node = Node::start_in(environment, NodeOptions::single_node(dir.path(), 1))
            .await
            .unwrap();
        assert_eq!(
            phases.try_iter().collect::<Vec<_>>(),
            [StartPhase::Encrypting { percent: 0 }, StartPhase::Loading]
        );
        node.shutdown().await;
    }
}
