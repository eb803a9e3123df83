//! Levada's type configuration for openraft, and the timing of Raft groups.

use std::fmt;

use bytes::Bytes;
use levada_engine::proto::Outcome;
use levada_types::Timestamp;
use openraft::impls::BasicNode;

use crate::host::Host;

openraft::declare_raft_types!(
    /// openraft's type configuration. An entry holds a batch of proposals, and applying it returns the outcomes of
    /// each.
    pub TypeConfig:
        D = Command,
        R = Vec<Vec<Outcome>>,
        NodeId = u64,
        Node = BasicNode,
);

/// The payload of a log entry: a batch of encoded proposals, and the leader's timestamp.
#[derive(Clone, PartialEq, Eq)]
pub struct Command {
    /// The leader's time when it proposed the entry.
    pub timestamp: Timestamp,
    /// Encoded `levada_engine::proto::Proposal` messages, applied in this order.
    pub proposals: Vec<Bytes>,
}

impl Command {
    /// Total size of the proposals in bytes.
    pub(crate) fn len(&self) -> usize {
        self.proposals.iter().map(Bytes::len).sum()
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({}, {} bytes)", self.timestamp, self.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Timing and limits of a node's Raft groups.
#[derive(Clone, Debug)]
pub struct ReplicaOptions {
    /// Interval between a leader's heartbeats. All groups of a node send theirs together; see
    /// [`Replicas::run_heartbeats`].
    ///
    /// [`Replicas::run_heartbeats`]: crate::Replicas::run_heartbeats
    pub heartbeat_ms: u64,
    /// Minimum election timeout: how long a follower waits after its leader's lease has expired before it starts an
    /// election.
    pub election_timeout_min_ms: u64,
    /// Maximum election timeout, and also the duration of the leader's lease.
    pub election_timeout_max_ms: u64,
    /// Maximum number of entries in one AppendEntries request. A read from the log also stops at 1 MiB, but always
    /// returns at least one entry: a stream record can be up to 10 MiB.
    pub entries_per_append_max: u64,
    /// The wall clock, the executor of blocking work, and the function that aborts the process.
    pub host: Host,
    /// How many members the cluster has when the node starts.
    pub members: usize,
}

impl Default for ReplicaOptions {
    fn default() -> Self {
        // A killed leader is replaced as soon as its connection breaks (`Replicas::peer_died`). A frozen leader is
        // replaced once its lease has expired and its peers have detected the silence, and at the latest after the
        // lease plus one election timeout (1.4 s). One of the three heartbeats per lease may be lost.
        Self {
            heartbeat_ms: 230,
            election_timeout_min_ms: 500,
            election_timeout_max_ms: 700,
            entries_per_append_max: 64,
            host: Host::default(),
            members: 1,
        }
    }
}

/// Timeout of a heartbeat request, in milliseconds.
const HEARTBEAT_TIMEOUT_MS: u64 = 400;

impl ReplicaOptions {
    pub(crate) fn raft_config(&self) -> openraft::Config {
        openraft::Config {
            cluster_name: "levada".into(),
            // `Replicas::run_heartbeats` sends the heartbeats of all groups together. openraft would send each group's
            // separately, at the cost of a packet and a wake-up each.
            enable_heartbeat: false,
            enable_tick: false,
            heartbeat_interval: HEARTBEAT_TIMEOUT_MS,
            election_timeout_min: self.election_timeout_min_ms,
            election_timeout_max: self.election_timeout_max_ms,
            max_payload_entries: self.entries_per_append_max,
            // `Group::checkpoint` triggers checkpoints and purges, based on bytes rather than on the number of entries.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: u64::MAX,
            // A snapshot is sent in chunks, each with its own timeout.
            install_snapshot_timeout: 600_000,
            enable_pre_vote: Some(true),
            // After a restart the state machine is behind the log, and the commit index is not stored. A restarted
            // leader must therefore win a new election to learn the commit index.
            enable_leader_restore: Some(false),
            // Calls to an unreachable peer fail immediately, so frequent retries are cheap. With exponential backoff, a
            // recovered peer would receive nothing for up to a second.
            backoff: Some("100ms 100ms 100ms".into()),
            ..Default::default()
        }
    }
}
