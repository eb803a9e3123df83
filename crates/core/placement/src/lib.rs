//! Decides where the replicas and leaders of partitions should be.
//!
//! These are pure functions of the catalog's rows and the members' reports, with no network, clock or tasks. The router
//! uses them to choose leaders and the partitions of new queues; the cluster crate stores and executes the plan.

mod leaders;
mod liveness;
mod load_balance;
mod partition_choice;
mod plan;
mod replica_sets;
mod replication;
mod shared_partitions;

pub use leaders::{preferred_leader, preferred_leader_in_set};
pub use liveness::{FailureDetector, Liveness, Observation, Observations};
pub use load_balance::{LeaderSwap, LoadBalancer, Workload};
pub use partition_choice::{AvailablePartition, choose_partitions};
pub use plan::{CatalogVersions, ObservedState, Plan, RepairError, VoterStatus, replica_set};
pub use replica_sets::{Candidate, ReplicaSets, plan, plan_leaders};
pub use replication::{CATALOG_VOTERS_MAX, DesiredVoters, REPLICATION_FACTOR};
pub use shared_partitions::{SATURATED_BYTES_PER_S, SharedPartitions};
