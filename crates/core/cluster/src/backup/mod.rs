//! Backups of a running cluster, and restores into a new data directory.
//!
//! A backup is the state of all partitions at one instant (`cut`). Each partition is read from the replica of the node
//! that receives the request, or from its leader if that node has none.

mod capture;
mod cut;
mod files;
mod gaps;
mod history;
pub mod incremental;
mod new_cluster;
mod partition_restore;
mod payloads;
mod peer_requests;
mod plaintext;
mod recover;
mod recovery_report;
mod remote;
mod restore;
mod session;
mod session_table;

pub use capture::{Chunk, OpenedSnapshot};
pub(crate) use cut::{CutRegistry, handle_request as handle_cut_request};
pub use files::{
    BackupError, FileSummary, FrameEncoder, MANIFEST_FILE, Manifest, PartitionWriter, Source,
};
pub use gaps::Gaps;
pub use history::{CompletedBackup, Kind};
pub use levada_storage::{Cipher, WrappedKey};
pub use partition_restore::{RestoreSummary, RestoreTarget};
pub(crate) use peer_requests::handle_request;
pub use plaintext::PLAINTEXT_SECRETS_STATUS;
pub use recover::recover;
pub use recovery_report::{RecoveredPartition, RecoveryReport, ReplicaRole};
pub use restore::restore;
pub(crate) use session_table::Sessions;
