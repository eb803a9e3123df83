//! Backups of a running cluster, and restores into a new data directory.
//!
//! A backup is the state of all partitions at one instant (`cut`). Each partition is read from the replica of the node
//! that receives the request, or from its leader if that node has none.

mod capture;
mod cut;
mod error;
mod gaps;
mod history;
pub mod incremental;
pub mod legacy;
mod new_cluster;
mod partition_restore;
mod payloads;
mod plaintext;
mod recover;
mod recovery_report;
mod source;

pub(crate) use cut::{CutRegistry, handle_request as handle_cut_request};
pub use error::BackupError;
pub use gaps::Gaps;
pub use history::{CompletedBackup, Kind};
pub use partition_restore::{RestoreSummary, RestoreTarget};
pub use plaintext::PLAINTEXT_SECRETS_STATUS;
pub use recover::recover;
pub use recovery_report::{RecoveredPartition, RecoveryReport, ReplicaRole};
pub use source::Source;
