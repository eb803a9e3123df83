//! The errors of opening the Raft log.

use std::io;
use std::path::PathBuf;

/// Why the log can't be opened. Each sentence says what to do.
#[derive(Debug, thiserror::Error)]
pub enum LogOpenError {
    /// The operating system refused.
    #[error("Raft log directory {path}: {source}")]
    Io {
        /// What was touched.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
    /// A thread could not be started.
    #[error("failed to start the Raft log threads: {0}")]
    Thread(io::Error),
    /// The path can't be given to raft-engine.
    #[error(
        "the path of the Raft log directory {0} is not valid UTF-8; choose a data directory with a UTF-8 path"
    )]
    Path(PathBuf),
    /// What was acknowledged is damaged or gone.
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
