//! Why a checkpoint cannot be saved or loaded.

use std::io;
use std::path::{Path, PathBuf};

use levada_types::PartitionId;

use crate::system_error::is_damage;

/// Why a checkpoint cannot be saved or loaded.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The operating system has reported an error. The stored data may be intact.
    #[error("failed to access the checkpoints in {path}: {reason}")]
    System {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        reason: String,
    },
    /// The checkpoint does not fit on the disk. Nothing was written.
    #[error(
        "the checkpoint needs more than the {} MiB of disk space that are available to it; delete data or enlarge the disk",
        spare_bytes >> 20
    )]
    NoSpace {
        /// The space that the checkpoint may use.
        spare_bytes: u64,
    },
    /// There is a gap between the checkpoint and the start of the log.
    #[error(
        "the latest checkpoint of partition {partition} is missing: the stored checkpoint ends at entry {applied_index}, but the Raft log starts at entry {floor}; the partition must be replicated from another node or restored from a backup"
    )]
    Behind {
        /// The partition.
        partition: PartitionId,
        /// The last entry that the checkpoint contains, zero if there is none.
        applied_index: u64,
        /// The lowest index that the Raft log can hold. Earlier entries were purged.
        floor: u64,
    },
    /// A file of the checkpoint is corrupt, truncated or missing.
    #[error("the checkpoint file {path} is damaged: {reason}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

impl CheckpointError {
    /// Classifies an error of reading stored data.
    pub(super) fn from_read(path: &Path, error: &io::Error) -> Self {
        let (path, reason) = (path.to_owned(), error.to_string());
        match error.kind() {
            io::ErrorKind::NotFound => Self::Damaged {
                path,
                reason: "it is missing".to_owned(),
            },
            _ if is_damage(error) => Self::Damaged { path, reason },
            _ => Self::System { path, reason },
        }
    }

    pub(super) fn system(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::System {
            path: path.to_owned(),
            reason: error.to_string(),
        }
    }

    /// Whether the error means that stored data is damaged or missing.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Behind { .. } | Self::Damaged { .. })
    }
}

impl From<CheckpointError> for io::Error {
    fn from(error: CheckpointError) -> Self {
        let kind = match error {
            CheckpointError::NoSpace { .. } => io::ErrorKind::StorageFull,
            _ if error.is_damage() => io::ErrorKind::InvalidData,
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

pub(super) fn corrupt(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
