//! The errors of opening the Raft log.

use std::io;
use std::path::PathBuf;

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
    /// Acknowledged data is corrupt or missing.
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
