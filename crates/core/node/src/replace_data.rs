//! Quarantines the data of a member that is damaged or fenced, so that it can rejoin as a new member.
//!
//! Data is quarantined only if the other members form a majority without this node. Otherwise the data may be needed.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use bytes::Bytes;
use levada_cluster::{Fenced, StartError, rejoin};
use levada_replica::KnownCommits;
use levada_router::method;
use levada_rpc::{Class, Identity, Peers};
use levada_storage::DataDir;
use levada_types::NodeId;
use tokio::time::Instant;

use crate::environment::Environment;
use crate::options::NodeOptions;
use crate::start_phase::StartPhase;

/// Timeout of querying another member whether the cluster has a majority without this node.
const MAJORITY_RPC_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the node waits for a member to confirm a majority. After a power failure, all members may be starting at
/// the same time.
const MAJORITY_WAIT_MAX: Duration = Duration::from_secs(60);
/// Delay between two queries for the majority.
const MAJORITY_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of attempts to lock the data directory, which take 10 s in total.
const LOCK_ATTEMPTS_MAX: u32 = 200;
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);

const CANNOT_OPEN_MESSAGE: &str = "cannot open the data directory";

/// The state that a fenced node needs after its stores are closed.
pub(crate) struct FencedNode {
    pub(crate) cluster: u64,
    pub(crate) fenced: Fenced,
    pub(crate) members: Vec<String>,
    pub(crate) commits: KnownCommits,
}

/// Creates a connection pool that does not identify itself as a member.
pub(crate) fn anonymous_peers(environment: &Environment, cluster: u64) -> Peers {
    let me = Identity {
        node: NodeId(0),
        cluster: Arc::new(AtomicU64::new(cluster)),
    };
    Peers::new(me, environment.peer_options())
}

/// Waits for the other members to have a majority, and then quarantines a fenced node's data. There is no timeout,
/// because members may be down for long.
pub(crate) async fn replace_fenced_data(
    environment: &Environment,
    options: &NodeOptions,
    mut node: FencedNode,
) -> Result<(), StartError> {
    tracing::error!("{}", node.fenced.reason);
    (environment.on_start_phase)(StartPhase::Fenced(rejoin::fenced_node_message(
        &node.fenced,
    )));
    let dir = reopen_data_dir(&options.data_dir).await;
    let dir = dir.ok_or_else(|| StartError::DataDir(CANNOT_OPEN_MESSAGE.to_owned()))?;
    let peers = anonymous_peers(environment, node.cluster);
    let seeds = node
        .members
        .iter()
        .chain(&options.members)
        .cloned()
        .collect();
    rejoin::wait_for_majority(&peers, seeds, &node.commits, &mut node.fenced).await;
    let space = environment.space.clone();
    let quarantine = move || rejoin::quarantine_fenced_data(dir, node.fenced, &*space);
    let result = environment.host.blocking.run(quarantine).await;
    let result = result.map_err(|e| StartError::Failed(e.to_string()))?;
    result.map_err(|e| StartError::DataDir(format!("failed to move the outdated data aside: {e}")))
}

pub(crate) async fn replace_damaged_data(
    environment: &Environment,
    options: &NodeOptions,
    damage: String,
) -> Result<(), StartError> {
    tracing::error!(damage, "this node's data directory is damaged");
    (environment.on_start_phase)(StartPhase::WaitingForPeers);
    if !has_majority_without_self(environment, options).await {
        return Err(StartError::Damaged(format!(
            "{damage}; automatic recovery was not attempted because the other members did not confirm within {} s that they have a majority without this node",
            MAJORITY_WAIT_MAX.as_secs()
        )));
    }
    let aside = match reopen_data_dir(&options.data_dir).await {
        Some(dir) => dir.quarantine().map_err(|error| error.to_string()),
        None => Err(CANNOT_OPEN_MESSAGE.to_owned()),
    };
    let aside = aside.map_err(|e| {
        StartError::Damaged(format!(
            "{damage}; failed to move the damaged data aside: {e}"
        ))
    })?;
    tracing::error!(aside = %aside.display(), "moved the damaged data aside; this node will rejoin as a new member");
    Ok(())
}

/// Whether the cluster has a majority without this node, as confirmed by a member that has just reached that majority.
async fn has_majority_without_self(environment: &Environment, options: &NodeOptions) -> bool {
    let Some(dir) = reopen_data_dir(&options.data_dir).await else {
        return false;
    };
    let peers = anonymous_peers(environment, dir.node().cluster_id.unwrap_or(0));
    let others: Vec<&String> = options
        .members
        .iter()
        .filter(|address| **address != options.peers_address)
        .collect();
    let deadline = Instant::now() + MAJORITY_WAIT_MAX;
    while !others.is_empty() {
        let requests = others.iter().map(|address| {
            let peer = peers.get(address);
            async move {
                peer.call(
                    Class::Request,
                    method::CATCH_UP_CATALOG,
                    0,
                    Bytes::new(),
                    MAJORITY_RPC_TIMEOUT,
                )
                .await
                .is_ok()
            }
        });
        if futures::future::join_all(requests).await.contains(&true) {
            return true;
        }
        if Instant::now() >= deadline {
            break;
        }
        tracing::warn!(
            "waiting for another member to confirm that the cluster has a majority without this node"
        );
        tokio::time::sleep(MAJORITY_RETRY_DELAY).await;
    }
    false
}

/// Reopens the data directory after a failed start. Retries, because tasks of that start may still hold the lock.
async fn reopen_data_dir(path: &Path) -> Option<DataDir> {
    for _ in 0..LOCK_ATTEMPTS_MAX {
        match DataDir::open(path) {
            Ok(dir) => return Some(dir),
            Err(error) => tracing::debug!(%error, "cannot open the data directory yet; retrying"),
        }
        tokio::time::sleep(LOCK_RETRY_DELAY).await;
    }
    None
}
