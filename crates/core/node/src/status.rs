//! The cluster's status from one node's point of view, for operators.

use std::collections::BTreeMap;

use levada_cluster::RepairStatus;
use levada_engine::proto::{MemberRow, MembersChange, MembersChangeKind};
use levada_router::{PartitionRoute, Router};
use levada_rpc::PeerState;
use levada_types::{NodeId, PartitionId};

use crate::Node;

/// The cluster's status from one node's point of view.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    /// The cluster ID; 0 while the cluster is being created.
    pub cluster: u64,
    /// The reporting node.
    pub node: NodeId,
    /// All members.
    pub members: Vec<MemberStatus>,
    /// All partitions, as this node's replicas see them.
    pub partitions: Vec<PartitionStatus>,
    /// The version of the member list, which increases with each membership change.
    pub members_version: u64,
    /// The membership change in progress, if any.
    pub change: Option<ChangeStatus>,
    /// Dead members and under-replicated partitions.
    pub repair: RepairStatus,
}

/// A cluster membership change.
#[derive(Clone, Debug)]
pub struct ChangeStatus {
    /// `add`, `remove` or `replace`.
    pub kind: &'static str,
    /// The peer address of the affected member.
    pub address: String,
    /// The member that is being removed or replaced. For `add`, the new member once it has joined.
    pub node: Option<NodeId>,
    /// When the change started, in milliseconds since the epoch.
    pub since_ms: u64,
}

/// The status of one member.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// The node ID.
    pub node: NodeId,
    /// The address for peers.
    pub peer_address: String,
    /// The address for clients.
    pub http_address: String,
    /// The connection state: `up`, `connecting`, `refused`, `silent`, `unreachable`, or `self`.
    pub state: &'static str,
    /// The number of partitions that the member leads.
    pub leads: u32,
    /// The member's zone (failure domain); empty if it has not reported one.
    pub zone: String,
    /// The number of replicas that are assigned to the member.
    pub replica_count: u32,
    /// Whether the member is drained, and should lead no partition.
    pub draining: bool,
    /// Whether the member is being removed from the cluster.
    pub leaving: bool,
}

/// The status of one partition.
#[derive(Clone, Debug)]
pub struct PartitionStatus {
    /// The partition's ID.
    pub partition: PartitionId,
    /// The partition's leader, if known.
    pub leader: Option<NodeId>,
    /// Whether this node can reach the leader and a majority of the voters.
    pub is_available: bool,
    /// The preferred leader: the one that an operator has chosen, else the default leader.
    pub preferred: Option<NodeId>,
    /// The leader according to the placement plan, ignoring an operator's choice.
    pub default_leader: Option<NodeId>,
    /// The members that should have a replica.
    pub replica_set: Vec<NodeId>,
    /// Whether the catalog assigns the partition to specific nodes. Otherwise every member has a replica.
    pub placed: bool,
    /// The local replica, if there is one.
    pub replica: Option<ReplicaStatus>,
    /// The replication lag of each member, in log entries. Empty unless this node leads the partition.
    pub lag: BTreeMap<NodeId, u64>,
}

/// The status of a local replica.
#[derive(Clone, Debug)]
pub struct ReplicaStatus {
    /// The current Raft term.
    pub term: u64,
    /// The index of the last entry in the replica's log.
    pub last_log_index: u64,
    /// The index of the last applied entry.
    pub applied_index: u64,
    /// The voters that this replica knows.
    pub voters: Vec<NodeId>,
    /// The full Raft state as text, for diagnosing a stuck replica.
    pub raft: String,
}

impl Node {
    /// The status of the cluster as this node sees it.
    pub fn status(&self) -> ClusterStatus {
        let mut leader_counts: BTreeMap<NodeId, u32> = BTreeMap::new();
        let mut replica_counts: BTreeMap<NodeId, u32> = BTreeMap::new();
        let routes = self.router.routes();
        let partitions: Vec<PartitionStatus> = routes
            .iter()
            .map(|r| partition_status(&self.router, r))
            .collect();
        for partition in &partitions {
            if let Some(leader) = partition.leader {
                *leader_counts.entry(leader).or_default() += 1;
            }
            let is_catalog = partition.partition == PartitionId::CATALOG;
            for node in partition.replica_set.iter().filter(|_| !is_catalog) {
                *replica_counts.entry(*node).or_default() += 1;
            }
        }
        let has_flag = |node, predicate: fn(&MemberRow) -> bool| {
            let local_catalog = self.router.catalog();
            local_catalog.read(|catalog| catalog.member(node).is_some_and(predicate))
        };
        let members = self
            .router
            .members()
            .all()
            .into_iter()
            .map(|(node, peer_address)| MemberStatus {
                node,
                peer_address,
                http_address: self.router.catalog().http_address_of(node),
                state: if node == self.router.node() {
                    "self"
                } else {
                    state_name(self.router.members().state(node))
                },
                leads: leader_counts.get(&node).copied().unwrap_or(0),
                zone: self.router.catalog().zone_of(node),
                // Add one for the catalog, of which every member has a replica.
                replica_count: replica_counts.get(&node).copied().unwrap_or(0) + 1,
                draining: has_flag(node, |m| m.draining),
                leaving: has_flag(node, |m| m.leaving),
            })
            .collect();
        let (members_version, change) = self.router.catalog().read(|catalog| {
            let change = catalog.members_change().map(change_status);
            (catalog.members_version(), change)
        });
        ClusterStatus {
            members_version,
            change,
            repair: self.cluster.repair_status(),
            cluster: self.router.members().cluster(),
            node: self.router.node(),
            members,
            partitions,
        }
    }
}

fn partition_status(router: &Router, route: &PartitionRoute) -> PartitionStatus {
    let partition = route.partition();
    let status = route.group().map(|group| group.status());
    let lag = status.iter().flat_map(|status| {
        let lag = |matched: &u64| status.last_log_index.saturating_sub(*matched);
        status.matched.iter().map(move |(n, m)| (*n, lag(m)))
    });
    PartitionStatus {
        partition,
        leader: route.leader(),
        is_available: route.is_healthy(),
        preferred: router.preferred_leader(partition),
        default_leader: router.default_leader(partition),
        replica_set: router.replica_set(partition),
        placed: router
            .catalog()
            .read(|c| c.placement_of(partition).is_some()),
        lag: lag.collect(),
        replica: status.map(|status| ReplicaStatus {
            term: status.term,
            last_log_index: status.last_log_index,
            applied_index: status.applied_index,
            voters: status.voters.into_iter().collect(),
            raft: route
                .group()
                .map_or_else(String::new, |group| group.detail().to_string()),
        }),
    }
}

fn change_status(change: &MembersChange) -> ChangeStatus {
    ChangeStatus {
        kind: match change.kind() {
            MembersChangeKind::Add => "add",
            MembersChangeKind::Remove => "remove",
            MembersChangeKind::Replace => "replace",
            MembersChangeKind::Unspecified => "unknown",
        },
        address: change.address.clone(),
        node: (change.node != 0).then_some(NodeId(change.node)),
        since_ms: change.since,
    }
}

fn state_name(state: Option<PeerState>) -> &'static str {
    match state {
        Some(PeerState::Up) => "up",
        Some(PeerState::Refused) => "refused",
        Some(PeerState::Silent) => "silent",
        Some(PeerState::Connecting) => "connecting",
        Some(PeerState::Unreachable) | None => "unreachable",
    }
}
