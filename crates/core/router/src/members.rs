//! This node's view of the cluster's members: their IDs, addresses and health.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::RwLock;
use std::sync::atomic::{AtomicU64, Ordering};

use levada_rpc::{Peer, PeerState, Peers};
use levada_types::NodeId;

/// Whether a member's disk completes syncs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskHealth {
    /// Syncs complete in time, or the member has not reported otherwise.
    #[default]
    Healthy,
    /// A recent sync took longer than an election may take.
    Slow,
    /// A recent sync has not completed for several seconds.
    Stalled,
}

/// The cluster's members, by node ID.
pub struct Members {
    node: NodeId,
    peers: Peers,
    cluster: AtomicU64,
    rows: RwLock<BTreeMap<NodeId, String>>,
    disks: RwLock<BTreeMap<NodeId, DiskHealth>>,
    skewed: RwLock<BTreeSet<NodeId>>,
    full_peers: RwLock<BTreeSet<NodeId>>,
    stopping: RwLock<BTreeSet<NodeId>>,
    isolated: RwLock<BTreeSet<NodeId>>,
    moved: BTreeMap<NodeId, String>,
}

impl Members {
    /// Creates an empty member list. `node` is this node, and `moved` has the addresses that an operator has changed.
    pub fn new(node: NodeId, peers: Peers, moved: BTreeMap<NodeId, String>) -> Self {
        Self {
            node,
            peers,
            cluster: AtomicU64::new(0),
            rows: RwLock::default(),
            disks: RwLock::default(),
            skewed: RwLock::default(),
            full_peers: RwLock::default(),
            stopping: RwLock::default(),
            isolated: RwLock::default(),
            moved,
        }
    }

    /// The connections to other nodes.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// The cluster ID; 0 until this node has joined a cluster.
    pub fn cluster(&self) -> u64 {
        self.cluster.load(Ordering::Acquire)
    }

    /// Sets the cluster ID and replaces all members.
    pub fn set(&self, cluster: u64, rows: BTreeMap<NodeId, String>) {
        self.disks
            .write()
            .unwrap_or_else(|e| e.into_inner())
            .retain(|node, _| rows.contains_key(node));
        self.peers.roster().set_members(rows.clone());
        *self.rows.write().unwrap_or_else(|e| e.into_inner()) = rows;
        self.cluster.store(cluster, Ordering::Release);
    }

    /// All members and their addresses, including this node.
    pub fn all(&self) -> BTreeMap<NodeId, String> {
        self.rows.read().unwrap_or_else(|e| e.into_inner()).clone()
    }

    /// The members whose wall clocks disagree with the majority.
    pub fn skewed(&self) -> BTreeSet<NodeId> {
        self.skewed
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .clone()
    }

    /// Sets the members whose wall clocks disagree with the majority.
    pub fn set_skewed(&self, nodes: BTreeSet<NodeId>) {
        *self.skewed.write().unwrap_or_else(|e| e.into_inner()) = nodes;
    }

    /// The last reported health of a member's disk.
    pub fn disk(&self, node: NodeId) -> DiskHealth {
        let disks = self.disks.read().unwrap_or_else(|e| e.into_inner());
        disks.get(&node).copied().unwrap_or_default()
    }

    /// Records the health of a member's disk.
    pub fn set_disk(&self, node: NodeId, health: DiskHealth) {
        let mut disks = self.disks.write().unwrap_or_else(|e| e.into_inner());
        disks.insert(node, health);
    }

    /// The members whose disks have stalled.
    pub fn stalled(&self) -> BTreeSet<NodeId> {
        let disks = self.disks.read().unwrap_or_else(|e| e.into_inner());
        let stalled = disks
            .iter()
            .filter(|(_, health)| **health == DiskHealth::Stalled);
        stalled.map(|(node, _)| *node).collect()
    }

    /// The other members that reported a nearly full disk in the latest health checks.
    pub fn full_peers(&self) -> BTreeSet<NodeId> {
        self.full_peers
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .clone()
    }

    /// Sets the other members whose disks are nearly full.
    pub fn set_full_peers(&self, nodes: BTreeSet<NodeId>) {
        *self.full_peers.write().unwrap_or_else(|e| e.into_inner()) = nodes;
    }

    /// The members that were shutting down when they last responded.
    pub fn stopping(&self) -> BTreeSet<NodeId> {
        self.stopping
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .clone()
    }

    /// Records whether a member is shutting down.
    pub fn set_stopping(&self, node: NodeId, is_stopping: bool) {
        let mut stopping = self.stopping.write().unwrap_or_else(|e| e.into_inner());
        if is_stopping {
            stopping.insert(node);
        } else {
            stopping.remove(&node);
        }
    }

    /// The members that cannot lead, because they reach no majority or no member reaches them.
    pub fn isolated(&self) -> BTreeSet<NodeId> {
        self.isolated
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .clone()
    }

    /// Sets the members that cannot reach a majority, or that no member can reach.
    pub fn set_isolated(&self, nodes: BTreeSet<NodeId>) {
        *self.isolated.write().unwrap_or_else(|e| e.into_inner()) = nodes;
    }

    /// The member addresses that an operator has changed. They override the catalog, whose older log entries contain
    /// the previous addresses.
    pub fn moved(&self) -> &BTreeMap<NodeId, String> {
        &self.moved
    }

    /// The number of members.
    pub fn count(&self) -> usize {
        self.rows.read().unwrap_or_else(|e| e.into_inner()).len()
    }

    /// The address of a member.
    pub fn address(&self, node: NodeId) -> Option<String> {
        self.rows
            .read()
            .unwrap_or_else(|e| e.into_inner())
            .get(&node)
            .cloned()
    }

    /// The connection to another member.
    pub fn peer(&self, node: NodeId) -> Option<Peer> {
        (node != self.node)
            .then(|| self.address(node))
            .flatten()
            .map(|address| self.peers.get(&address))
    }

    /// The state of the connection to another member.
    pub fn state(&self, node: NodeId) -> Option<PeerState> {
        self.peer(node).map(|peer| *peer.state().borrow())
    }
}
