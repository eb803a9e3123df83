//! The errors of opening the Raft log.

use std::io;
use std::path::PathBuf;

/// The remedies for a data directory that lacks files.
pub const MISSING_FILES_ADVICE: &str = "if files were moved or a volume is not mounted, put them back and start again. To accept the loss, create a new data directory from the remaining data with `levada recover DATA_DIR --data NEW_DIR` (docs/operations/disk-faults.md)";

/// Why the log cannot be opened. Each message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum LogOpenError {
    /// The operating system reported an error.
    #[error("Raft log directory {path}: {source}")]
    Io {
        /// The affected file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A thread could not be started.
    #[error("failed to start the Raft log threads: {0}")]
    Thread(io::Error),
    /// The path is not valid UTF-8, which raft-engine requires.
    #[error(
        "the path of the Raft log directory {0} is not valid UTF-8; choose a data directory with a UTF-8 path"
    )]
    Path(PathBuf),
    /// A file or the end of the log is missing.
    #[error("the Raft log in {path} lacks acknowledged writes: {reason}; {MISSING_FILES_ADVICE}")]
    Incomplete {
        /// The directory.
        path: PathBuf,
        /// What is missing.
        reason: String,
    },
    /// Acknowledged data is corrupt.
    #[error(
        "the Raft log in {path} is damaged: {reason}. Acknowledged writes may be missing on this node. In a cluster, move the data directory aside and restart with an empty one to replicate from the other nodes; restore a single node from a backup"
    )]
    Damaged {
        /// The directory or file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
}

impl LogOpenError {
    /// Whether stored data is corrupt or missing, as opposed to an operating system error.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Incomplete { .. } | Self::Damaged { .. })
    }
}
