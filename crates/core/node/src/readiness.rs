//! The checks behind `/health/ready` and `/health/serving` (ADR 17).

use std::collections::BTreeSet;
use std::sync::Arc;

use levada_cluster::{Cluster, check_format};
use levada_replica::{Group, GroupStatus};
use levada_router::{PartitionRoute, Router};
use levada_rpc::OUTDATED_PEER;
use levada_types::{NodeId, PartitionId};

use crate::catch_up::{CatchUp, CatchUpState};

/// A node's health checks; cheap to clone.
#[derive(Clone)]
pub(crate) struct Readiness {
    pub(crate) router: Router,
    pub(crate) cluster: Cluster,
    pub(crate) catch_up: CatchUpState,
}

impl Readiness {
    pub(crate) fn new(router: Router, cluster: Cluster) -> Self {
        Self {
            router,
            cluster,
            catch_up: CatchUpState::default(),
        }
    }

    /// Checks for the faults that affect only this node.
    fn check_local_faults(&self) -> Result<(), String> {
        let members = self.router.members();
        if let Some(reason) = members.peers().roster().fence_reason() {
            return Err(reason.to_string());
        }
        let peers = members.peers().members();
        // With a majority, an outdated member is no worse than one that is down.
        if let Some((_, peer)) = peers.iter().find(|(_, peer)| peer.is_outdated())
            && !self
                .router
                .has_majority(&members.all().into_keys().collect())
        {
            return Err(format!(
                "rejected the member {}: {OUTDATED_PEER}",
                peer.address()
            ));
        }
        check_format(&self.cluster)?;
        if self.router.is_disk_stalled() {
            return Err("this node's disk has stalled; check the device and the kernel log".into());
        }
        if members.isolated().contains(&self.router.node()) {
            return Err(
                "no member can connect to this node's peer port; check firewalls and DNS".into(),
            );
        }
        Ok(())
    }

    /// Whether this node leads a partition without a reachable majority of voters. It then remains the leader, but
    /// commits nothing.
    fn leads_without_quorum(&self, route: &PartitionRoute) -> bool {
        let leader_group = route.leader_group();
        leader_group.is_some_and(|group| !self.router.has_majority(&group.status().voters))
    }

    /// Checks that the node can serve clients, and that the cluster would survive the loss of another node and its
    /// disk. Every partition must have a reachable leader; this node must have caught up, and be a
    /// committed voter of each of its partitions; and no partition may have a voter that was replaced or is not a
    /// member. The error gives the reason why not.
    pub(crate) fn ready(&self) -> Result<(), String> {
        let routes = self.router.routes();
        let leaderless = routes
            .iter()
            .filter(|r| !r.is_healthy() || self.leads_without_quorum(r));
        let leaderless: Vec<PartitionId> = leaderless.map(|r| r.partition()).collect();
        if self.router.is_shutting_down() {
            return Err("this node is shutting down".into());
        }
        self.check_local_faults()?;
        self.check_replication()?;
        if !leaderless.is_empty() {
            return Err(format!(
                "{} of {} partitions have no reachable leader: {}",
                leaderless.len(),
                routes.len(),
                format_partitions(&leaderless)
            ));
        }
        if !self.router.replicas().clock().is_known() {
            return Err("waiting for a majority of members whose clocks agree; check NTP, and start the members that are down".into());
        }
        let catch_up = *self.catch_up.borrow();
        if matches!(catch_up, CatchUp::Starting) {
            return Err(match missing_replica_count(&self.router) {
                0 => "this node is still catching up with the cluster after starting".into(),
                missing => format!("this node is waiting for its replicas of {missing} partitions"),
            });
        }
        let stuck = self.cluster.stuck_replicas();
        if !stuck.is_empty() {
            return Err(format!(
                "the replicas of {} partitions are behind and make no progress: {}",
                stuck.len(),
                format_partitions(&stuck)
            ));
        }
        if !catch_up.is_current() {
            return Err("this node has fallen behind, and is catching up with the cluster".into());
        }
        // Skip replicas that are still moving here: they have no membership, or an outdated one from the log that they
        // replay.
        let groups: Vec<GroupStatus> = routes
            .iter()
            .filter_map(|route| Some(route.serving_group()?.status()))
            .filter(|status| !status.voters.is_empty())
            .collect();
        let members: BTreeSet<NodeId> = self
            .router
            .catalog()
            .read(|catalog| catalog.members().map(|m| NodeId(m.node)).collect());
        // An election may undo an uncommitted membership change, and an unfinished one also needs a majority of the old
        // voters. A voter that was replaced, or is not a member, counts towards the quorum but never responds.
        let changing = |s: &&GroupStatus| {
            !s.settled || s.has_replaced_voter() || !s.voters.is_subset(&members)
        };
        let changing = groups.iter().filter(changing);
        let changing: Vec<PartitionId> = changing.map(|s| s.partition).collect();
        if !changing.is_empty() {
            return Err(format!(
                "the membership of {} partitions is changing: {}",
                changing.len(),
                format_partitions(&changing)
            ));
        }
        Ok(())
    }

    /// Checks that this node can serve requests for the available partitions, even if other partitions are unavailable.
    pub(crate) fn serving(&self) -> Result<(), String> {
        self.check_local_faults()?;
        let members = self.router.members().all().into_keys().collect();
        if !self.router.has_majority(&members) || !self.router.replicas().clock().is_known() {
            return Err("this node cannot reach a majority of the members".into());
        }
        if !self.router.routes().iter().any(|route| route.is_healthy()) {
            return Err("no partition has a reachable leader".into());
        }
        Ok(())
    }

    /// Fails while this node lacks data because its disk is or was full.
    pub(crate) fn check_replication(&self) -> Result<(), String> {
        match (
            self.router.is_replication_paused(),
            self.router.is_disk_full(),
        ) {
            (true, true) => Err("this node's disk is full, so it has stopped replicating; \
                free some space or enlarge the disk"
                .into()),
            (true, false) => Err("this node is catching up after its disk was full".into()),
            (false, _) => Ok(()),
        }
    }
}

/// The number of partitions assigned to this node in which it is still catching up, or is neither a voter nor, for the
/// catalog, a learner.
pub(crate) fn missing_replica_count(router: &Router) -> usize {
    let node = router.node();
    let is_member = |group: Arc<Group>| {
        let status = group.status();
        status.voters.contains(&node)
            || (group.id() == PartitionId::CATALOG && status.learners.contains(&node))
    };
    let mut routes = router.routes();
    routes.retain(|route| {
        router.is_assigned(route.partition()) != Some(false)
            && !route.serving_group().is_some_and(is_member)
    });
    routes.len()
}

/// Formats the first few partition IDs for a message.
fn format_partitions(partitions: &[PartitionId]) -> String {
    const PARTITIONS_LISTED_MAX: usize = 8;
    let named = partitions
        .iter()
        .take(PARTITIONS_LISTED_MAX)
        .map(ToString::to_string);
    let mut text = named.collect::<Vec<_>>().join(", ");
    if partitions.len() > PARTITIONS_LISTED_MAX {
        text += ", ...";
    }
    text
}
