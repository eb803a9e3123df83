//! Cluster membership, the placement of replicas and leaders, and backups.
//!
//! This crate moves and copies partitions, but never changes the user data in them. A node becomes a member through
//! `bootstrap`, `admission` and `founding`. On the catalog's leader, `membership` and `replica_placement` write the
//! members and the desired placement to the catalog. On every node, `local_replicas` opens and removes replicas, and
//! `group_members` reconciles the voters of the Raft groups that the node leads. `addresses` and `timelines` reject
//! copied and reverted data directories, and `rejoin` replaces a reverted one. Operators' requests arrive through the
//! [`Operator`].

mod addresses;
mod admission;
pub mod backup;
mod bootstrap;
mod clocks;
mod cluster;
mod disk_watch;
mod formats;
mod founding;
mod group_members;
mod health;
mod inspect;
mod isolation;
mod leader_balance;
mod leader_transfer;
mod links;
mod local_health;
mod local_replicas;
mod membership;
mod missing_stores;
mod operations;
pub mod rejoin;
mod removal;
mod replica_placement;
mod report;
mod start_error;
mod stored_membership;
mod timelines;
mod upgrade;

pub use addresses::readdress;
pub use admission::handle_join;
pub use bootstrap::Bootstrap;
pub use clocks::compare_clocks;
pub use cluster::{
    Cluster, DeploymentCallback, MemoryWaitsCallback, NoticesCallback, State, TimeZonesCallback,
    UpgradeOptions,
};
pub use disk_watch::watch_disk;
pub use formats::{check_format, upgrade_formats};
pub use founding::{NodeInfo, register_node};
pub use health::RepairStatus;
pub use inspect::{
    Finding, SYNC_LATENCY_WARNING, Severity, UNENCRYPTED_NOTICE, check_free_space, inspect,
};
pub use leader_balance::balance_leaders;
pub use leader_transfer::transfer_all_leadership;
pub use levada_router::proto::{MemberHealth, Notice, TimeZoneDatabase};
pub use levada_storage::{DataDir, master};
pub use links::watch_members;
pub use local_replicas::{reconcile_replicas, start_replica_tasks};
pub use membership::drive_membership_changes;
pub use missing_stores::{missing_blocks, missing_checkpoints};
pub use operations::{OperationError, Operator};
pub use removal::{
    clear_removed_node_dir, handle_membership_status, removal_message, watch_for_removal,
};
pub use report::{ClusterReport, NodeReport, PartitionReport};
pub use start_error::StartError;
pub use stored_membership::{Fenced, Membership};
pub use timelines::{start_timeline, store_timelines, wait_for_peer_verification};
pub use upgrade::UpgradeStatus;
