//! Watches the connection to each member: notifies the Raft groups when a member dies or stops responding, and stores
//! the member list when it changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use levada_router::{Router, poll_peer_leadership};
use levada_rpc::PeerState;
use tokio_util::sync::DropGuard;

use crate::Cluster;
use crate::bootstrap::Bootstrap;

/// Maximum number of early elections for the partitions whose leader is down or unresponsive. Retries are needed
/// because the first candidate may lack a log entry, or the old leader's lease may still be valid. After the last
/// attempt, only the usual election timeouts apply.
const ELECTION_ATTEMPTS_MAX: usize = 12;
const ELECTION_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Interval at which to check whether the Raft groups have removed a former member.
const FORMER_MEMBER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Watches the connection to every member, and stores the member list when it changes.
pub async fn watch_members(cluster: Cluster, bootstrap: Arc<Bootstrap>) {
    let router = cluster.router.clone();
    let members_changed = &cluster.state.members_changed;
    let mut watched: BTreeMap<String, DropGuard> = BTreeMap::new();
    loop {
        let members = router.members().all();
        for (node, address) in &members {
            if *node != router.node() && !watched.contains_key(address) {
                let (left, supervisor) = (router.stop().child_token(), router.supervisor());
                let link = (router.clone(), address.clone());
                router.spawn_until(
                    &left,
                    supervisor.run("peer-link", link.clone(), |(router, address)| {
                        watch_peer(router, address)
                    }),
                );
                router.spawn_until(
                    &left,
                    supervisor.run("leader-gossip", link, |(router, address)| {
                        poll_peer_leadership(router, address)
                    }),
                );
                watched.insert(address.clone(), left.drop_guard());
            }
        }
        watched.retain(|address, _| {
            // A removed node may still have to vote on its own removal in some groups.
            let stays =
                members.values().any(|at| at == address) || is_raft_group_member(&router, address);
            if !stays {
                router.members().peers().remove(address);
            }
            stays
        });
        let now: BTreeMap<u64, String> = members.iter().map(|(n, a)| (n.0, a.clone())).collect();
        let partitions = u32::try_from(router.partition_count()).unwrap_or(u32::MAX);
        let stored = bootstrap.update_membership(|membership| {
            membership.members = now;
            membership.partitions = partitions;
        });
        if let Err(error) = stored {
            tracing::error!(error, "failed to save the member list");
        }
        router.recheck_health();
        if watched
            .keys()
            .all(|address| members.values().any(|at| at == address))
        {
            members_changed.notified().await;
        } else {
            // After the timeout, check again whether the groups have removed the former members.
            let _ = tokio::time::timeout(FORMER_MEMBER_CHECK_INTERVAL, members_changed.notified())
                .await;
        }
    }
}

fn is_raft_group_member(router: &Router, address: &str) -> bool {
    router
        .local_groups()
        .iter()
        .any(|group| group.status().addresses.values().any(|at| at == address))
}

async fn watch_peer(router: Router, address: String) {
    let mut state = router.members().peers().get(&address).state();
    let mut attempts = 0;
    loop {
        let now = *state.borrow_and_update();
        tracing::debug!(%address, state = ?now, "peer connection state");
        let members = router.members().all();
        for node in members
            .into_iter()
            .filter(|(_, a)| *a == address)
            .map(|(n, _)| n)
        {
            match now {
                PeerState::Refused => router.replicas().peer_died(node, attempts).await,
                PeerState::Silent => router.replicas().peer_unresponsive(node, attempts).await,
                PeerState::Up => router.replicas().peer_recovered(node).await,
                PeerState::Connecting | PeerState::Unreachable => {}
            }
        }
        router.recheck_health();
        let missing = matches!(now, PeerState::Refused | PeerState::Silent);
        attempts = if missing { attempts + 1 } else { 0 };
        let changed = if missing && attempts < ELECTION_ATTEMPTS_MAX {
            tokio::time::timeout(ELECTION_RETRY_DELAY, state.changed())
                .await
                .unwrap_or(Ok(()))
        } else {
            state.changed().await
        };
        if changed.is_err() {
            return;
        }
    }
}
