//! Errors that prevent a node from starting.

use std::net::SocketAddr;

use thiserror::Error;

/// Why a node failed to start. Each message includes a remedy.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error("{0}")]
    DataDir(String),
    /// Binding the peer address failed.
    #[error("cannot listen for peers on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The underlying error.
        error: std::io::Error,
    },
    /// The stores cannot be opened, for a reason other than damage.
    #[error("{0}. The stored data was left in place; correct the cause and start the node again")]
    Storage(String),
    /// Stored data has failed validation. A member of a multi-node cluster recovers by rejoining with an empty
    /// directory.
    #[error(
        "{0}. In a cluster, move the data directory aside and restart: the node rejoins as a new member and replicates its data from the other nodes. Restore a single node from a backup"
    )]
    Damaged(String),
    /// The stored data does not fit the memory limit.
    #[error("{0}")]
    Memory(String),
    /// The node was removed from its cluster.
    #[error("{0}")]
    Removed(String),
    /// The directory belongs to a member at another address, or to a member that is already running.
    #[error("{0}")]
    Address(String),
    /// Startup failed for another reason.
    #[error("{0}")]
    Failed(String),
}
