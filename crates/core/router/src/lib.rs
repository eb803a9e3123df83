//! Routes requests from any node to a partition's leader.
//!
//! Any node accepts any request. The [`Router`] knows partitions, their leaders and the catalog, but not queues,
//! streams, tables or topics: higher-level crates register that logic on every node as [`Hooks`].
//!
//! [`Router::write`] checks the nodes' `capacity`, and submits a command to the partition's `proposal_queue`, which batches commands into proposals. The
//! `proposer` sends each proposal to the partition's leader. Read-only requests go through `leader_query`. Two tasks
//! run for each local replica: [`handle_partition_events`] (wakes polls, advances the partition's time, announces
//! catalog changes) and [`run_transfers`] (sends messages to other partitions).
//!
//! A receive returns a [`ClaimGuard`], which makes the `resolver` release messages that never reach a consumer.

mod assignment;
mod capacity;
mod catalog;
mod catalog_leader_loop;
mod catalog_propagation;
mod claim_guard;
pub mod compression;
mod configuration;
mod dropped;
mod error;
mod expiry;
mod health;
mod hooks;
mod inbox;
mod leader_gossip;
mod leader_query;
mod leader_tracker;
mod linger;
mod loads;
mod members;
pub mod method;
mod partition_events;
mod peer_requests;
mod pending_receives;
mod proposal_queue;
mod proposer;
mod records;
mod resolver;
mod resource_name;
mod route;
mod router;
mod supervisor;
pub mod tier;
mod transfers;
mod waiters;

pub mod proto {
    //! Messages between nodes, compiled from `proto/levada/v1/cluster.proto`.
    #![allow(missing_docs, unreachable_pub, clippy::all)]
    include!("../generated/levada.v1.cluster.rs");
}

pub use capacity::disk::{DiskSpaceProbe, FREE_SPACE_RESERVE_BYTES, watch_space};
pub use capacity::monitor::watch_memory;
pub use catalog::LocalCatalog;
pub use catalog_leader_loop::CatalogLeaderLoop;
pub use claim_guard::ClaimGuard;
pub use dropped::{DropCounters, DropReason, Dropped};
pub use error::RouteError;
pub use expiry::with_write_expiry;
pub use health::watch_health;
pub use hooks::{CatalogChange, Hooks, PeerRequest, ReplicaTask, RequestHandler, Watcher};
pub use leader_gossip::poll_peer_leadership;
pub use loads::{Loads, measure_loads};
pub use members::{DiskHealth, Members};
pub use partition_events::handle_partition_events;
pub use pending_receives::{PendingReceive, PendingReceives, PollTicket};
pub use records::{BlockRead, BlockRepair, Records};
pub use resolver::NO_RELEASE_CANARY;
pub use resource_name::{resource_name, resource_owner};
pub use route::{PartitionRoute, PendingChanges};
pub use router::{CatalogResult, REQUEST_TIMEOUT, Router, RouterComponents, unexpected_outcome};
pub use supervisor::{Supervisor, TaskFailures};
pub use transfers::run_transfers;
pub use waiters::{Listener, ParkedPoll, Waiters};
