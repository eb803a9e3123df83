//! One node: opens its stores, assembles its router, broker and cluster handle, and handles requests from its peers.
//!
//! This crate only wires components together. [`Node::start`] is the entry point; `background` lists the tasks that run
//! for the node's lifetime.

mod background;
mod catch_up;
mod environment;
#[cfg(test)]
mod lost_blocks;
mod node;
mod options;
mod peer_server;
mod readiness;
mod replace_data;
mod rollback;
mod start;
mod start_phase;
mod stats;
mod status;

pub use environment::{Environment, OpenStores, StorePaths, Stores};
pub use levada_cluster::{MemberHealth, RepairStatus, StartError, UpgradeOptions};
pub use levada_maintenance::Maintenance;
pub use levada_maintenance::scrub::{ScrubOptions, ScrubSchedule};
pub use levada_router::DiskSpaceProbe;
pub use levada_router::proto::CapacityReport;
pub use node::Node;
pub use options::{NodeOptions, ON_DEMAND_WINDOW_DEFAULT, RepairOptions};
pub use start_phase::StartPhase;
pub use stats::NodeStats;
pub use status::{ChangeStatus, ClusterStatus, MemberStatus, PartitionStatus, ReplicaStatus};
