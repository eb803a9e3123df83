//! The errors of backups and restores.

use std::io;
use std::path::{Path, PathBuf};

/// An error in writing, reading or restoring a backup. Each message includes a remedy.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// An I/O operation failed.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The backup is incomplete or corrupt.
    #[error("the backup at {path} is incomplete or unreadable: {reason}; use another backup")]
    Damaged {
        /// The file or directory.
        path: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// The destination is not empty.
    #[error("{0} is not empty and will not be overwritten; specify a new directory")]
    NotEmpty(PathBuf),
    /// The location, the node or the request is wrong, so a retry will not help.
    #[error("{0}")]
    Incompatible(String),
    /// The backup or restore failed for another reason.
    #[error("{0}")]
    Failed(String),
}

impl BackupError {
    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io {
            path: path.clone(),
            source,
        }
    }

    pub(super) fn damaged(path: &Path, reason: impl Into<String>) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            reason: reason.into(),
        }
    }
}
