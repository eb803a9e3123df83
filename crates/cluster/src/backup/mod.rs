//! Backups of a live cluster, and directories made from them.
//!
//! Each partition is captured by itself, at one applied entry: from the replica of the node that is asked, after that
//! has caught up with the partition's leader, or from the leader if the node has none. Two things must hold between
//! partitions. No transfer between them may fall between two captures: one that has left its source must be at its
//! destination (`consistent`). And the catalog is captured last, so that it knows every queue that the others hold.

mod answers;
mod capture;
mod consistent;
mod files;
mod history;
pub mod incremental;
mod new_cluster;
mod partition_restore;
mod payloads;
mod recover;
mod recovery_report;
mod remote;
mod restore;
mod session;

pub(crate) use answers::answer;
pub use capture::{Chunk, Opened};
pub use consistent::{Captures, Seen};
pub use files::{
    BackupError, FileSummary, Framer, MANIFEST_FILE, Manifest, PartitionWriter, Source,
};
pub use history::{Completion, Kind};
pub use levada_storage::{Seal, WrappedKey};
pub use partition_restore::{Restored, Target};
pub use recover::recover;
pub use recovery_report::{CHECKPOINT_WARNING, Origin, Recovered, RecoveredPartition};
pub use restore::restore;
pub(crate) use session::Sessions;
