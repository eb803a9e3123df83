//! Replicates a partition as a Raft group.
//!
//! This crate connects the deterministic engine to storage and to peers through openraft, and is the only crate that
//! depends on openraft. It must not depend on HTTP or AWS.
//!
//! - [`Group`]: one partition's replica on this node: proposals, reads, checkpoints and leadership transfer.
//! - [`Replicas`]: all groups of a node, and the server side of the Raft protocol.

mod backup;
mod cluster_clock;
mod codec;
mod commit_guard;
mod config;
mod detail;
mod group;
mod host;
mod incoming_snapshots;
mod log_store;
mod machine;
mod network;
mod receive_limit;
mod removed_replicas;
mod replay;
mod replicas;
mod session;
mod snapshot;
mod time;

#[cfg(test)]
mod follower_harness;
#[cfg(test)]
mod storage_suite_harness;

pub mod proto {
    //! The messages between replicas, generated from `proto/levada/v1/raft.proto`.
    #![allow(missing_docs, unreachable_pub, clippy::all)]
    include!("../generated/levada.v1.raft.rs");
}

pub use backup::{CutPoint, FrozenState, write_restored_partition};
pub use cluster_clock::{ClockSample, ClusterClock};
pub use commit_guard::{CommitStatus, KnownCommits};
pub use config::{ReplicaOptions, TypeConfig};
pub use detail::GroupDetail;
pub use group::{
    Events, Group, GroupStatus, Leadership, PendingEvents, ProposeError, RowChanges, RowKey,
    RowWatch, WriteBarrier,
};
pub use host::{Blocking, BlockingTask, Host};
pub use machine::memory::{measure_checkpoints, memory_shortage, state_memory};
pub use machine::{LoadedCheckpoint, block_id, load_checkpoint};
pub use receive_limit::{ReceiveLimit, SpaceLimit};
pub use removed_replicas::is_tombstone;
pub use replay::Replay;
pub use replicas::{Replicas, is_raft_method};
pub use snapshot::CapturedState;
