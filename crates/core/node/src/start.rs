//! Starts a node: opens its directory, waits until it belongs to a cluster, opens every replica.
//!
//! A member whose directory is damaged sets its contents aside and comes back as a new member, if the others have a
//! majority without it. Otherwise it stops and says so, because what the damaged directory still holds may be needed.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use levada_broker::Broker;
use levada_cluster::{Bootstrap, Cluster, Membership, StartError, farewell, watch_disk};
use levada_placement::COPIES;
use levada_replica::{Group, ReplicaOptions, Replicas};
use levada_router::tier::Tier;
use levada_router::{Members, Records, Router, RouterParts, method};
use levada_rpc::{Class, Identity, PeerOptions, PeerServer, Peers, TransportServer};
use levada_storage::DataDir;
use levada_storage::identity::DataDirError;
use levada_types::PartitionId;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::background;
use crate::environment::{Environment, LOCK_PAUSE, LOCK_TRIES_MAX, StorePaths, Stores};
use crate::node::{Node, Storage};
use crate::options::NodeOptions;
use crate::peer_server::Handler;
use crate::start_phase::StartPhase;

/// Time-out of asking another member whether there is a majority without this node.
const SPARE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the others are asked: after a power failure all may start at the same time.
const SPARE_PATIENCE: Duration = Duration::from_secs(60);
/// Pause between two rounds of requests.
const SPARE_PAUSE: Duration = Duration::from_secs(1);
/// A member that has been silent for this long is to be replaced as leader. It is less than a lease, so that an
/// election can begin as soon as the lease ends; a member that is only slow keeps its leases.
const SILENCE: Duration = Duration::from_millis(450);

pub(crate) async fn start(
    environment: &Environment,
    options: NodeOptions,
) -> Result<Node, StartError> {
    match start_once(environment, &options).await {
        Err(StartError::Damaged(damage)) if !options.members.is_empty() => {
            tracing::error!(damage, "this node's data directory is damaged");
            (environment.on_start_phase)(StartPhase::WaitingForPeers);
            if !can_be_spared(environment, &options).await {
                return Err(StartError::Damaged(format!(
                    "{damage}; automatic recovery was not attempted because the other members did not confirm within {} s that they have a majority without this node",
                    SPARE_PATIENCE.as_secs()
                )));
            }
            let aside = set_aside(&options.data_dir).await.map_err(|e| {
                StartError::Damaged(format!(
                    "{damage}; failed to move the damaged data aside: {e}"
                ))
            })?;
            tracing::error!(aside = %aside.display(), "moved the damaged data aside; this node will rejoin as a new member");
            start_once(environment, &options).await
        }
        other => other,
    }
}

fn peer_options(environment: &Environment) -> PeerOptions {
    PeerOptions {
        transport: environment.transport.clone(),
        ..PeerOptions::default()
    }
}

/// Whether the cluster has a majority without this node, as confirmed by a member that has just reached that majority.
async fn can_be_spared(environment: &Environment, options: &NodeOptions) -> bool {
    let Some(dir) = open_again(&options.data_dir).await else {
        return false;
    };
    let cluster = Arc::new(AtomicU64::new(dir.node().cluster_id.unwrap_or(0)));
    let peers = Peers::new(
        Identity {
            node: dir.node_id(),
            cluster,
        },
        peer_options(environment),
    );
    let others: Vec<&String> = options
        .members
        .iter()
        .filter(|address| **address != options.peers_address)
        .collect();
    let deadline = Instant::now() + SPARE_PATIENCE;
    while !others.is_empty() {
        let asked = others.iter().map(|address| {
            let peer = peers.get(address);
            async move {
                peer.call(
                    Class::Request,
                    method::SPARE,
                    0,
                    Bytes::new(),
                    SPARE_TIMEOUT,
                )
                .await
                .is_ok()
            }
        });
        if futures::future::join_all(asked).await.contains(&true) {
            return true;
        }
        if Instant::now() >= deadline {
            break;
        }
        tracing::warn!(
            "waiting for another member to confirm that the cluster has a majority without this node"
        );
        tokio::time::sleep(SPARE_PAUSE).await;
    }
    false
}

/// Opens a directory after a failed start, whose last tasks may hold the lock for a moment.
async fn open_again(path: &Path) -> Option<DataDir> {
    for _ in 0..LOCK_TRIES_MAX {
        match DataDir::open(path) {
            Ok(dir) => return Some(dir),
            Err(error) => tracing::debug!(%error, "cannot open the data directory yet; retrying"),
        }
        tokio::time::sleep(LOCK_PAUSE).await;
    }
    None
}

async fn set_aside(path: &Path) -> Result<PathBuf, String> {
    match open_again(path).await {
        Some(dir) => dir.set_aside().map_err(|error| error.to_string()),
        None => Err("cannot open the data directory".to_owned()),
    }
}

/// What a node needs before it belongs to a cluster.
struct EarlyParts {
    bootstrap: Arc<Bootstrap>,
    handler: Arc<Handler>,
    peers: Peers,
    paths: StorePaths,
    stop: CancellationToken,
    server: JoinHandle<()>,
}

async fn start_once(environment: &Environment, options: &NodeOptions) -> Result<Node, StartError> {
    let early = open_early_parts(environment, options).await?;
    if !options.members.is_empty() {
        (environment.on_start_phase)(StartPhase::WaitingForPeers);
    }
    let belonged = early
        .bootstrap
        .belong(&options.members, options.partitions + 1)
        .await;
    let (cluster, membership) = match belonged {
        Ok(found) => found,
        Err(error) => return Err(close(early, StartError::DataDir(error)).await),
    };
    if let Some(removed_at) = membership.removed_at {
        let error = StartError::Removed(farewell(early.bootstrap.node(), removed_at));
        return Err(close(early, error).await);
    }
    (environment.on_start_phase)(StartPhase::Loading);
    let (opened, storage) =
        match open_node(environment, &early, cluster, &membership, options).await {
            Ok(opened) => opened,
            Err(error) => return Err(close(early, error).await),
        };
    let (broker, cluster, router) = &opened;
    // Can't fail: it is set only here.
    let _ = early.handler.router.set(router.clone());
    let node = Node {
        router: router.clone(),
        broker: broker.clone(),
        cluster: cluster.clone(),
        bootstrap: early.bootstrap,
        storage,
        caught_up: Arc::new(AtomicBool::new(false)),
        stop: early.stop,
        server: early.server,
    };
    let log = node.storage.log.clone();
    router.supervise("disk-health", router, move |router| {
        watch_disk(router, log.clone())
    });
    background::start(
        environment,
        options,
        opened,
        &node.bootstrap,
        &membership,
        node.caught_up.clone(),
    );
    Ok(node)
}

/// Releases the port and the directory, and returns the error.
async fn close(early: EarlyParts, error: StartError) -> StartError {
    early.stop.cancel();
    if early.server.await.is_err() {
        tracing::warn!("the peer listener did not stop cleanly");
    }
    error
}

async fn open_early_parts(
    environment: &Environment,
    options: &NodeOptions,
) -> Result<EarlyParts, StartError> {
    let (path, keys) = (options.data_dir.clone(), environment.master_keys.clone());
    let on_phase = environment.on_start_phase.clone();
    let open = move || {
        let mut dir = DataDir::open(&path)?;
        // This takes long if there is much to be encrypted.
        let progress = |percent: usize| on_phase(StartPhase::Encrypting { percent });
        dir.unlock_with_progress(keys.as_ref(), &progress)?;
        Ok::<_, DataDirError>(dir)
    };
    let opened = environment.host.blocking.run(open).await;
    let dir = opened
        .map_err(|e| StartError::Failed(e.to_string()))?
        .map_err(|e| StartError::DataDir(e.to_string()))?;
    let identity = Arc::new(AtomicU64::new(dir.node().cluster_id.unwrap_or(0)));
    let me = Identity {
        node: dir.node_id(),
        cluster: identity.clone(),
    };
    let with_silence = PeerOptions {
        silence: SILENCE,
        ..peer_options(environment)
    };
    let peers = Peers::new(me, with_silence);
    let paths = StorePaths::of(&dir);
    let bootstrap = Arc::new(Bootstrap::new(
        options.peers_address.clone(),
        peers.clone(),
        dir,
        identity,
    ));
    let handler = Arc::new(Handler {
        bootstrap: bootstrap.clone(),
        router: OnceLock::new(),
    });
    let stop = CancellationToken::new();
    let server = listen(
        environment,
        options.peers_listen,
        handler.clone(),
        stop.clone(),
    )
    .await?;
    Ok(EarlyParts {
        bootstrap,
        handler,
        peers,
        paths,
        stop,
        server,
    })
}

async fn listen(
    environment: &Environment,
    address: Option<SocketAddr>,
    handler: Arc<Handler>,
    stop: CancellationToken,
) -> Result<JoinHandle<()>, StartError> {
    let Some(address) = address else {
        return Ok(tokio::spawn(async {}));
    };
    let refused = |error| StartError::Listen { address, error };
    if let Some(transport) = &environment.transport {
        let server = TransportServer::bind(&**transport, address).map_err(refused)?;
        return Ok(tokio::spawn(async move {
            server.serve(handler, stop.cancelled_owned()).await
        }));
    }
    let server = PeerServer::bind(address).await.map_err(refused)?;
    Ok(tokio::spawn(async move {
        server.serve(handler, stop.cancelled_owned()).await
    }))
}

async fn open_node(
    environment: &Environment,
    early: &EarlyParts,
    cluster: u64,
    membership: &Membership,
    options: &NodeOptions,
) -> Result<((Broker, Cluster, Router), Storage), StartError> {
    let paths = early.paths.clone();
    let open = environment.open_stores.clone();
    let blocking = environment.host.blocking;
    let Stores {
        log,
        blocks,
        checkpoints,
    } = blocking
        .run(move || open(&paths))
        .await
        .map_err(|e| StartError::Failed(e.to_string()))??;
    let storage = Storage {
        log: log.clone(),
        blocks: blocks.clone(),
    };
    let node = early.bootstrap.node();
    let members = Arc::new(Members::new(node, early.peers.clone()));
    members.set(cluster, membership.members());
    let replicas = Arc::new(Replicas::new(
        node,
        early.peers.clone(),
        log,
        blocks.clone(),
        checkpoints,
        ReplicaOptions {
            host: environment.host.clone(),
            members: members.count(),
            ..ReplicaOptions::default()
        },
    ));
    let records = Arc::new(Records {
        node,
        blocks,
        members: members.clone(),
        blocking,
        tier: Tier::new(
            environment.tier.clone(),
            early.paths.seal.is_some(),
            blocking,
        ),
    });
    // Checked before the copy is opened: if it has not taken part in anything yet, the cluster is new.
    let is_new = !replicas.has_copy(PartitionId::CATALOG);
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
    ));
    let mut duties = broker.duties();
    duties.extend(cluster.duties());
    let router = Router::new(RouterParts {
        node,
        members,
        replicas,
        records,
        catalog,
        stop: early.stop.clone(),
        duties,
    });
    if let Err(error) = open_copies(&router, membership, is_new).await {
        router.replicas().shutdown().await;
        return Err(error);
    }
    let opened = (
        Broker::new(router.clone(), broker),
        Cluster::new(router.clone(), cluster),
        router,
    );
    Ok((opened, storage))
}

fn unreadable(partition: PartitionId, error: &std::io::Error) -> StartError {
    StartError::Damaged(format!(
        "failed to read the stored data of {partition}: {error}"
    ))
}

async fn open_catalog(replicas: &Replicas) -> Result<Arc<Group>, StartError> {
    let opened = replicas.open(PartitionId::CATALOG).await;
    opened.map_err(|error| unreadable(PartitionId::CATALOG, &error))
}

/// Opens the copies that the disk holds, and those that the catalog, as it was at its last checkpoint, assigns to this
/// node. If neither names any, the cluster is new or small, and this node has a copy of every partition.
async fn open_copies(
    router: &Router,
    membership: &Membership,
    is_new: bool,
) -> Result<(), StartError> {
    let is_known = router.is_created();
    let takes_part = membership.founder || is_new;
    let is_given = membership.joined && membership.members.len() > COPIES;
    let all = !is_known && takes_part && !is_given;
    let placed: BTreeSet<PartitionId> = router.catalog().read(|catalog| {
        let rows = catalog.all_placed();
        rows.map(|row| PartitionId(row.partition)).collect()
    });
    let numbers = (0..membership.partitions).map(PartitionId).chain(placed);
    for partition in numbers.collect::<BTreeSet<_>>() {
        let wanted = all
            || router.replicas().has_copy(partition)
            || router.is_assigned(partition) == Some(true);
        if wanted && partition != PartitionId::CATALOG {
            let opened = router.replicas().open(partition).await;
            opened.map_err(|error| unreadable(partition, &error))?;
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
    async fn a_single_node_reports_encryption_and_never_waits_for_peers() {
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
        let node = Node::start_in(environment, NodeOptions::alone(dir.path(), 1))
            .await
            .unwrap();
        assert_eq!(
            phases.try_iter().collect::<Vec<_>>(),
            [StartPhase::Encrypting { percent: 0 }, StartPhase::Loading]
        );
        node.shutdown().await;
    }
}
