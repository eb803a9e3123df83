//! Where copies and leaders of partitions should be.
//!
//! Functions of the catalog's rows and of what members report: no network, no clock, no task. The router asks who
//! should lead and where a new queue goes; the cluster has the plan written down and carried out.

mod copies;
mod leaders;
mod liveness;
mod load_balance;
mod new_parts;
mod plan;
mod replica_sets;

pub use copies::{CATALOG_VOTERS_MAX, COPIES, Vote};
pub use leaders::{leader_of_set, preferred_leader};
pub use liveness::{FailureDetector, Liveness, Observation, Observations};
pub use load_balance::{Exchange, Watch, Work};
pub use new_parts::{OpenPartition, choose_parts};
pub use plan::{Blocked, Plan, Reported, RowVersions, Votes, set_of};
pub use replica_sets::{Candidate, Sets, plan, plan_leaders};
