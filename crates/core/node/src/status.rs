//! What an operator sees of the cluster from one node.

use std::collections::BTreeMap;

use levada_cluster::RepairStatus;
use levada_engine::proto::{MemberRow, MembersChange, MembersChangeKind};
use levada_router::{Route, Router};
use levada_rpc::PeerState;
use levada_types::{NodeId, PartitionId};

use crate::Node;

/// What an operator sees of the cluster from one node.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    /// The cluster's number; 0 while it is being made.
    pub cluster: u64,
    /// The node that answers.
    pub node: NodeId,
    /// All members.
    pub members: Vec<MemberStatus>,
    /// All partitions, as this node's replicas see them.
    pub partitions: Vec<PartitionStatus>,
    /// Rises with each change of the members.
    pub members_version: u64,
    /// The change of members that is under way.
    pub change: Option<ChangeStatus>,
    /// Dead members and under-replicated partitions.
    pub repair: RepairStatus,
}

/// A change of members.
#[derive(Clone, Debug)]
pub struct ChangeStatus {
    /// `add`, `remove` or `replace`.
    pub kind: &'static str,
    /// Where the member is, was or will be.
    pub address: String,
    /// The member that leaves; for `add` the new member, once it has joined.
    pub node: Option<NodeId>,
    /// When the change began, in milliseconds since the epoch.
    pub since_ms: u64,
}

/// One member.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// Its number.
    pub node: NodeId,
    /// Where its peers reach it.
    pub peer_address: String,
    /// Where clients reach it.
    pub http_address: String,
    /// `up`, `refused`, `silent`, `unreachable`, or `self`.
    pub state: &'static str,
    /// Partitions that it leads.
    pub leads: u32,
    /// Its zone, whose nodes may fail together; empty if it has not reported one.
    pub zone: String,
    /// Partitions of which it should have a copy.
    pub copies: u32,
    /// It is drained: it should lead nothing.
    pub draining: bool,
    /// It is being taken out.
    pub leaving: bool,
}

/// One partition.
#[derive(Clone, Debug)]
pub struct PartitionStatus {
    /// Its number.
    pub partition: PartitionId,
    /// Its leader, if known.
    pub leader: Option<NodeId>,
    /// Whether this node can reach the leader and a majority of the voters.
    pub is_available: bool,
    /// The node that should lead it: the one that an operator has chosen, else the one by the plan.
    pub preferred: Option<NodeId>,
    /// The node that should lead it by the plan, whatever an operator has chosen.
    pub spread: Option<NodeId>,
    /// Members that should have a copy.
    pub set: Vec<NodeId>,
    /// Whether that set is the partition's own; else every member has a copy.
    pub placed: bool,
    /// This node's copy, if it has one.
    pub copy: Option<CopyStatus>,
    /// At the leader: by how many entries each member lags.
    pub lag: BTreeMap<NodeId, u64>,
}

/// A node's copy of a partition.
#[derive(Clone, Debug)]
pub struct CopyStatus {
    /// Its term.
    pub term: u64,
    /// The last entry in its log.
    pub last_log_index: u64,
    /// The last entry that it has applied.
    pub applied_index: u64,
    /// Members that vote, as far as it knows.
    pub voters: Vec<NodeId>,
    /// The full state of its Raft, as text, to find out why it is stuck.
    pub raft: String,
}

impl Node {
    /// The status of the cluster as this node sees it.
    pub fn status(&self) -> ClusterStatus {
        let mut leads: BTreeMap<NodeId, u32> = BTreeMap::new();
        let mut copies: BTreeMap<NodeId, u32> = BTreeMap::new();
        let routes = self.router.routes();
        let partitions: Vec<PartitionStatus> = routes
            .iter()
            .map(|r| partition_status(&self.router, r))
            .collect();
        for partition in &partitions {
            if let Some(leader) = partition.leader {
                *leads.entry(leader).or_default() += 1;
            }
            let is_catalog = partition.partition == PartitionId::CATALOG;
            for node in partition.set.iter().filter(|_| !is_catalog) {
                *copies.entry(*node).or_default() += 1;
            }
        }
        let is = |node, asked: fn(&MemberRow) -> bool| {
            let copy = self.router.catalog();
            copy.read(|catalog| catalog.member(node).is_some_and(asked))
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
                leads: leads.get(&node).copied().unwrap_or(0),
                zone: self.router.catalog().zone_of(node),
                // Plus the catalog's copy, which every member has.
                copies: copies.get(&node).copied().unwrap_or(0) + 1,
                draining: is(node, |m| m.draining),
                leaving: is(node, |m| m.leaving),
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

fn partition_status(router: &Router, route: &Route) -> PartitionStatus {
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
        spread: router.leader_in_turn(partition),
        set: router.set_of(partition),
        placed: router.catalog().read(|c| c.placed(partition).is_some()),
        lag: lag.collect(),
        copy: status.map(|status| CopyStatus {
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
