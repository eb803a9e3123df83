//! Why a node does not start.

use std::net::SocketAddr;

use thiserror::Error;

/// Why a node did not start. Each text says what to do.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error("{0}")]
    DataDir(String),
    /// The peers' address cannot be listened on.
    #[error("cannot listen for peers on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// What the system said.
        error: std::io::Error,
    },
    /// The stores cannot be opened, for a reason other than damage.
    #[error("{0}. The stored data was left in place; correct the cause and start the node again")]
    Storage(String),
    /// Stored data has failed validation. A member of a cluster replaces its data.
    #[error(
        "{0}. In a cluster, move the data directory aside and restart: the node rejoins as a new member and replicates its data from the other nodes. Restore a single node from a backup"
    )]
    Damaged(String),
    /// The node was taken out of its cluster.
    #[error("{0}")]
    Removed(String),
    /// The directory belongs to a member at another address, or to a member that is already running.
    #[error("{0}")]
    Address(String),
    /// The node could not be put together.
    #[error("{0}")]
    Failed(String),
}
