//! Decides which processes are accepted as members, and whether this process still is one (ADR 83).
//!
//! A *run* is one execution of a member's process. It is accepted only after this node has reached it at the member's
//! address, and only if its timeline contains every write that the member has reported. A node that learns that its own
//! data is invalid is fenced: it processes no further messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use levada_types::{NodeId, PartitionId};
use prost::Message as _;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::identity::Identity;
use crate::limits::{SUPERSEDED_FENCE_DELAY, TIMELINES_MAX};
use crate::proto::{Greeting, Run, StoredTimelines, Timeline, Verdict};
use crate::timeline::record_process_start;

/// Why a node must not take part in its cluster with the data that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fence {
    /// This node has lost writes that it had confirmed to the given peer.
    #[error(
        "this node's data directory has lost writes that it had confirmed to {0}; it was restored from an older snapshot, or its disk dropped synced data"
    )]
    Reverted(NodeId),
    /// The peer has lost writes, and has formed a majority without this node.
    #[error("the cluster has continued from an older state of {0} while this node was unreachable")]
    Superseded(NodeId),
    /// The partition's leader lacks an entry that this node knows to be committed.
    #[error("the leader of {0} has overwritten entries that this node had committed")]
    Overwritten(PartitionId),
}

/// Identifies the process at the other end of a connection: its node ID, and a random ID that it chose at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Remote {
    pub(crate) node: NodeId,
    pub(crate) run: u64,
}

impl Greeting {
    pub(crate) fn sender(&self) -> Remote {
        Remote {
            node: NodeId(self.node),
            run: self.timeline.as_ref().map_or(0, Timeline::run),
        }
    }
}

/// The members of the cluster, and the timelines of their data directories.
#[derive(Debug)]
pub struct Roster {
    pub(crate) me: Identity,
    writes: Arc<AtomicU64>,
    state: Mutex<State>,
    fence: watch::Sender<Option<Fence>>,
}

#[derive(Debug, Default)]
struct State {
    /// One record for each recent start of this node's process, oldest first. Empty after [`Roster::unchecked`].
    own_runs: Vec<Run>,
    members: BTreeMap<NodeId, String>,
    /// The last accepted timeline of each peer. Former members are retained, because their old volumes may return.
    known: BTreeMap<u64, Timeline>,
    /// The members whose last process was rejected because it had lost writes. A fenced node does not listen, so this
    /// outlasts the connection.
    reverted: BTreeSet<NodeId>,
    /// The peers that have reported that this node lost writes.
    rejected_by: BTreeSet<NodeId>,
    /// For each member whose write history conflicts with the known one: when it first reported a connected majority.
    superseding: BTreeMap<NodeId, Instant>,
}

impl State {
    fn compare(&self, greeting: &Greeting, writes_min: u64) -> Verdict {
        let (Some(known), Some(now)) = (self.known.get(&greeting.node), &greeting.timeline) else {
            return Verdict::Accepted;
        };
        if known.run() != now.run() {
            return now.compare(known);
        }
        // Compare with the write count from before the request, because later messages on other links can have
        // overtaken the greeting.
        now.compare(&Timeline {
            writes: writes_min,
            ..known.clone()
        })
    }

    fn record_verdict(&mut self, node: NodeId, verdict: Verdict) -> Verdict {
        if matches!(verdict, Verdict::Reverted | Verdict::Diverged)
            && self.members.contains_key(&node)
        {
            self.reverted.insert(node);
        }
        verdict
    }

    fn store_timeline(&mut self, node: u64, mut timeline: Timeline) {
        if let Some(known) = self.known.get(&node) {
            timeline.writes = timeline.writes.max(known.writes);
        } else if self.known.len() >= TIMELINES_MAX {
            let mut nodes = self.known.keys().copied();
            let Some(former) = nodes.find(|id| !self.members.contains_key(&NodeId(*id))) else {
                return;
            };
            self.known.remove(&former);
        }
        self.known.insert(node, timeline);
    }
}

impl Roster {
    /// A roster without a timeline. It sends no greetings and accepts every peer.
    pub fn unchecked(me: Identity) -> Self {
        Self {
            me,
            writes: Arc::default(),
            state: Mutex::default(),
            fence: watch::Sender::new(None),
        }
    }

    /// Creates the roster at startup. `run` is a random ID for this process, `stored` is the last stored result of
    /// [`Self::encode`], and `writes` is the log's count of synced writes. The caller must store the roster before it
    /// uses the network.
    pub fn start(
        me: Identity,
        stored: Bytes,
        run: u64,
        writes: Arc<AtomicU64>,
    ) -> Result<Self, prost::DecodeError> {
        let mut stored = StoredTimelines::decode(stored)?;
        record_process_start(&mut stored.own_runs, run, writes.load(Ordering::Acquire));
        let state = Mutex::new(State {
            own_runs: stored.own_runs,
            known: stored.peers,
            ..State::default()
        });
        Ok(Self {
            writes,
            state,
            ..Self::unchecked(me)
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Serializes the timelines of this node and its peers, for storage in the Raft log.
    pub fn encode(&self) -> Bytes {
        let state = self.lock();
        let mut stored = StoredTimelines {
            own_runs: state.own_runs.clone(),
            peers: state.known.clone(),
        };
        for (node, timeline) in &mut stored.peers {
            if !state.members.contains_key(&NodeId(*node)) {
                timeline.runs = timeline.runs.pop().into_iter().collect();
            }
        }
        stored.encode_to_vec().into()
    }

    /// Whether this node has a timeline, and checks those of its peers.
    pub fn has_timeline(&self) -> bool {
        !self.lock().own_runs.is_empty()
    }

    /// Replaces the members and their addresses.
    pub fn set_members(&self, members: BTreeMap<NodeId, String>) {
        let mut state = self.lock();
        state.reverted.retain(|node| members.contains_key(node));
        state.rejected_by.retain(|node| members.contains_key(node));
        state
            .superseding
            .retain(|node, _| members.contains_key(node));
        state.members = members;
    }

    pub(crate) fn members(&self) -> BTreeMap<NodeId, String> {
        self.lock().members.clone()
    }

    /// The address of a member.
    pub fn address_of(&self, node: NodeId) -> Option<String> {
        self.lock().members.get(&node).cloned()
    }

    /// The members that were rejected because their data directories have lost writes, and have not rejoined yet.
    pub fn reverted_members(&self) -> BTreeSet<NodeId> {
        self.lock().reverted.clone()
    }

    /// Whether a member with a conflicting history has reported a majority, so that this node will soon be fenced.
    pub fn is_being_superseded(&self) -> bool {
        // An older entry belongs to a member that became unreachable before it could fence this node.
        let is_recent = |since: &Instant| since.elapsed() < 4 * SUPERSEDED_FENCE_DELAY;
        self.lock().superseding.values().any(is_recent)
    }

    /// Records that this process has appended entries from an elected leader since it started.
    pub fn mark_replicated_since_start(&self) {
        if let Some(run) = self.lock().own_runs.last_mut() {
            run.has_replicated = true;
        }
    }

    /// Fences this node, so that it stops participating in the cluster. Only the first reason is retained.
    pub fn fence(&self, reason: Fence) {
        self.fence.send_if_modified(|fence| {
            let is_first = fence.is_none();
            fence.get_or_insert(reason);
            is_first
        });
    }

    /// The reason for which this node is fenced, if it is.
    pub fn fence_reason(&self) -> Option<Fence> {
        *self.fence.borrow()
    }

    /// Resolves when this node is fenced.
    pub async fn fenced(&self) -> Fence {
        let mut changes = self.fence.subscribe();
        loop {
            if let Some(reason) = *changes.borrow_and_update() {
                return reason;
            }
            // Cannot fail: `self` holds the sender.
            let _ = changes.changed().await;
        }
    }

    pub(crate) fn writes(&self) -> u64 {
        self.writes.load(Ordering::Acquire)
    }

    /// Builds this node's handshake message, with no verdict on the receiver yet. `None` if this node has no timeline.
    pub(crate) fn greeting(&self) -> Option<Greeting> {
        let runs = self.lock().own_runs.clone();
        (!runs.is_empty()).then(|| Greeting {
            node: self.me.node.0,
            cluster: self.me.cluster.load(Ordering::Acquire),
            timeline: Some(Timeline {
                runs,
                writes: self.writes(),
            }),
            ..Greeting::default()
        })
    }

    /// Whether a greeting must be checked against this roster. Greetings from other clusters are not: the handler
    /// rejects their calls.
    pub(crate) fn applies_to(&self, greeting: &Greeting) -> bool {
        let own = self.me.cluster.load(Ordering::Acquire);
        self.has_timeline() && (own == 0 || greeting.cluster == 0 || greeting.cluster == own)
    }

    /// The highest write count that each peer has reported so far. A response to a later request must not report less.
    pub(crate) fn known_write_counts(&self) -> BTreeMap<u64, u64> {
        let state = self.lock();
        let known = state.known.iter();
        known.map(|(node, known)| (*node, known.writes)).collect()
    }

    /// Checks whether the peer that responded at `address` has lost writes. `known_write_counts` must have been read
    /// before the request was sent.
    pub(crate) fn check_server(
        &self,
        address: &str,
        greeting: &Greeting,
        known_write_counts: &BTreeMap<u64, u64>,
    ) -> Verdict {
        let node = NodeId(greeting.node);
        let mut state = self.lock();
        let verdict = state.compare(
            greeting,
            known_write_counts.get(&node.0).copied().unwrap_or(0),
        );
        if state.members.get(&node).is_some_and(|at| at != address) {
            return verdict;
        }
        if let (Verdict::Accepted, Some(timeline)) = (verdict, &greeting.timeline) {
            state.store_timeline(node.0, timeline.clone());
        }
        let side = greeting.accepted_by.iter().chain([&greeting.node]);
        let side = side.filter(|id| **id != self.me.node.0);
        let side = side.filter(|id| state.members.contains_key(&NodeId(**id)));
        if verdict == Verdict::Diverged && 2 * side.count() > state.members.len() {
            let since = state.superseding.entry(node).or_insert_with(Instant::now);
            if since.elapsed() >= SUPERSEDED_FENCE_DELAY {
                self.fence(Fence::Superseded(node));
            }
        } else {
            state.superseding.remove(&node);
        }
        state.record_verdict(node, verdict)
    }

    /// Checks a process that has connected to this node, possibly from another address. `is_connected` means that this
    /// node has reached the same process at the member's address.
    pub(crate) fn check_caller(&self, greeting: &Greeting, is_connected: bool) -> Verdict {
        let mut state = self.lock();
        let Remote { node, run } = greeting.sender();
        let writes = greeting.timeline.as_ref().map_or(0, |now| now.writes);
        // A write count below the known one means either a delayed greeting or lost writes. Only a response to this
        // node's own dial can distinguish them.
        let is_current = |known: &Timeline| known.run() == run && known.writes <= writes;
        let is_confirmed = is_connected || state.known.get(&node.0).is_some_and(is_current);
        match state.compare(greeting, 0) {
            Verdict::Accepted if !is_confirmed && state.members.contains_key(&node) => {
                Verdict::Unconfirmed
            }
            verdict => state.record_verdict(node, verdict),
        }
    }

    /// Handles a peer's acceptance or rejection of this process. Fences this node if rejections prove its data invalid.
    pub(crate) fn receive_verdict(&self, greeting: &Greeting) {
        let mut state = self.lock();
        let peer = NodeId(greeting.node);
        let own = state.own_runs.last().copied();
        let Some(run) = own.filter(|run| run.id == greeting.judged_run) else {
            return;
        };
        let is_fenced = match greeting.verdict() {
            Verdict::Reverted if !run.has_replicated => true,
            // Fence only if at least half of the members reject this node. One rejection is not enough, because a
            // paused peer may have judged a greeting that was sent before this node replicated.
            Verdict::Reverted | Verdict::Diverged => {
                state.rejected_by.insert(peer);
                2 * state.rejected_by.len() >= state.members.len()
            }
            Verdict::Accepted | Verdict::Unconfirmed | Verdict::Duplicate => false,
        };
        if is_fenced {
            self.fence(Fence::Reverted(peer));
        }
    }

    /// Records the sender's write count from an incoming message. Returns false if the message must not be processed.
    pub(crate) fn accept_message(&self, from: Option<Remote>, writes: u64) -> bool {
        if self.fence_reason().is_some() {
            return false;
        }
        let Some(Remote { node, run }) = from else {
            return true;
        };
        let state = &mut *self.lock();
        match state.known.get_mut(&node.0) {
            Some(known) if known.run() == run => {
                known.writes = known.writes.max(writes);
                // The member is running, so any rejected process was a copy of it.
                state.reverted.remove(&node);
                true
            }
            Some(_) => !state.members.contains_key(&node),
            None => true,
        }
    }
}
