//! openraft's types as Levada fills them in, and its timing.

use std::fmt;

use bytes::Bytes;
use levada_engine::proto::Outcome;
use levada_types::Timestamp;
use openraft::impls::BasicNode;

use crate::host::Host;

openraft::declare_raft_types!(
    /// The types of every group: an entry holds stamped proposals, and applying it returns the outcomes of each.
    pub TypeConfig:
        D = Command,
        R = Vec<Vec<Outcome>>,
        NodeId = u64,
        Node = BasicNode,
);

/// One entry's body: encoded proposals, each of its own lane, with the leader's stamp.
#[derive(Clone, PartialEq, Eq)]
pub struct Command {
    /// The leader's time at proposing.
    pub at: Timestamp,
    /// Each an encoded `levada_engine::proto::Proposal`, applied in this order.
    pub proposals: Vec<Bytes>,
}

impl Command {
    /// Bytes of its proposals.
    pub(crate) fn len(&self) -> usize {
        self.proposals.iter().map(Bytes::len).sum()
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({}, {} bytes)", self.at, self.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Timing and bounds of a node's groups.
#[derive(Clone, Debug)]
pub struct ReplicaOptions {
    /// Interval between a leader's heartbeats. All groups of a node send theirs at one time; see [`Replicas::beat`].
    ///
    /// [`Replicas::beat`]: crate::Replicas::beat
    pub heartbeat_ms: u64,
    /// A follower waits for at least this long beyond its leader's lease before it stands for election.
    pub election_timeout_min_ms: u64,
    /// And at most this long; also the length of the leader's lease.
    pub election_timeout_max_ms: u64,
    /// Entries that one AppendEntries carries at most. The log reads up to 1 MiB of them at one time, or one longer
    /// entry: a record of a stream may have 10 MiB.
    pub entries_per_append_max: u64,
    /// The machine that the groups run on.
    pub host: Host,
    /// How many members the cluster has when the node starts.
    pub members: usize,
}

impl Default for ReplicaOptions {
    fn default() -> Self {
        // A killed leader is replaced at once, by the broken connection (`Replicas::peer_died`); a frozen
        // one when the lease has run out and its peers have noticed the silence, or else after the lease
        // and one time-out: at most 1.4 s. Of three heartbeats in a lease one may be lost.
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

/// How long a heartbeat may take, in milliseconds. openraft also derives its tick from it, 13/64: time-outs are
/// checked every 81 ms, in each group that has not heard of its leader (`Group::watch_for_elections`).
const CALL_TIMEOUT_MS: u64 = 400;

impl ReplicaOptions {
    pub(crate) fn raft_config(&self) -> openraft::Config {
        openraft::Config {
            cluster_name: "levada".into(),
            // `Replicas::beat` sends the heartbeats of all groups together. openraft would send each group's at a time
            // of its own: a packet and a wake-up for each.
            enable_heartbeat: false,
            heartbeat_interval: CALL_TIMEOUT_MS,
            election_timeout_min: self.election_timeout_min_ms,
            election_timeout_max: self.election_timeout_max_ms,
            max_payload_entries: self.entries_per_append_max,
            // Checkpoints and purges are made by `Group::checkpoint`, by bytes and not by entries.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: u64::MAX,
            // A snapshot is sent in parts that each have their own time-out.
            install_snapshot_timeout: 600_000,
            enable_pre_vote: Some(true),
            // After a restart the state machine is behind the log, and how far the log is committed is not
            // stored: a restarted leader must win an election to learn it.
            enable_leader_restore: Some(false),
            // Calls to a peer that cannot be reached fail at once, so trying often costs little. With a growing
            // pause a peer that is back would be sent nothing for up to a second.
            backoff: "100ms 100ms 100ms".into(),
            ..Default::default()
        }
    }
}
