//! Quarantines the data of a member that is damaged or fenced, so that it can rejoin as a new member.
//!
//! Data is quarantined only if the other members form a majority without this node. Otherwise the data may be needed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use levada_cluster::{Fenced, StartError, rejoin};
use levada_replica::KnownCommits;
use levada_rpc::{Identity, Peers};
use levada_storage::DataDir;
use levada_types::NodeId;

use crate::environment::Environment;
use crate::options::NodeOptions;
use crate::start_phase::StartPhase;

/// How long the node waits for a member to confirm a majority. After a power failure, all members may be starting at
/// the same time.
const MAJORITY_WAIT_MAX: Duration = Duration::from_secs(60);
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
    let message = rejoin::fenced_node_message(&node.fenced);
    (environment.on_start_phase)(StartPhase::Fenced(message.clone()));
    let dir = reopen_data_dir(&options.data_dir).await;
    let dir = dir.ok_or_else(|| StartError::DataDir(CANNOT_OPEN_MESSAGE.to_owned()))?;
    let peers = anonymous_peers(environment, node.cluster);
    let seeds = node
        .members
        .iter()
        .chain(&options.members)
        .cloned()
        .collect();
    let statuses = rejoin::wait_for_majority(&peers, seeds, &node.commits, &message).await;
    rejoin::record_lost_commits(&mut node.fenced, statuses);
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

/// Whether the cluster has a majority without this node, as confirmed by the catalog's leader.
async fn has_majority_without_self(environment: &Environment, options: &NodeOptions) -> bool {
    let Some(dir) = reopen_data_dir(&options.data_dir).await else {
        return false;
    };
    let peers = anonymous_peers(environment, dir.node().cluster_id.unwrap_or(0));
    let mut others = BTreeSet::from_iter(options.members.iter().cloned());
    others.remove(&options.peers_address);
    if others.is_empty() {
        return false;
    }
    let commits = KnownCommits::catalog_only();
    let reminder = "waiting for the other members to form a majority without this node; start any that are down";
    let majority = rejoin::wait_for_majority(&peers, others, &commits, reminder);
    tokio::time::timeout(MAJORITY_WAIT_MAX, majority)
        .await
        .is_ok()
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
