//! The phases of a node's startup, which the readiness check reports.

use std::fmt;

/// The current activity of a starting node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPhase {
    /// Opening the data directory, the stores and the replicas.
    Loading,
    /// Encrypting existing data, on the first start with a master key.
    Encrypting {
        /// The percentage of blocks that have been encrypted.
        percent: usize,
    },
    /// Creating or joining a cluster.
    WaitingForPeers,
}

impl fmt::Display for StartPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loading => f.write_str("loading the data directory"),
            Self::Encrypting { percent } => {
                write!(f, "encrypting the existing data: {percent}% done")
            }
            Self::WaitingForPeers => f.write_str("waiting for the other nodes of the cluster"),
        }
    }
}
