//! The background work that keeps a node's stored data small and intact.
//!
//! | Module | Job |
//! |---|---|
//! | `checkpoints` | decides when checkpoints are written, and releases their unused space |
//! | `compaction` | rewrites blocks without their deleted records |
//! | `log_space` | shrinks the Raft log while disk space is low |
//! | `paused_replicas` | frees the space of replicas that a full disk has paused |
//! | `repair` | replaces an unreadable block with a peer's copy |
//! | `scrub` | rereads stored data, and reports what cannot be repaired |
//! | `tails` | moves small backlogs from memory to blocks |

mod checkpoints;
mod compaction;
mod failed_reads;
mod log_space;
mod maintenance;
mod paused_replicas;
mod repair;
pub mod scrub;
mod tails;

pub use maintenance::{Maintenance, State};
pub use repair::{FetchFailure, fetch_from_peers};
