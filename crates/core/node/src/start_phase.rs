//! The phases of a node's startup, which the readiness check reports.

use std::fmt;

/// The current activity of a starting node.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// Waiting for a majority to decide between this node's data and that of a member with a different history.
    Diverged,
    /// The node's data is outdated or conflicts with the cluster's, and it waits for a majority before replacing it.
    /// Contains the message for the operator.
    Fenced(String),
}

impl fmt::Display for StartPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loading => f.write_str("loading the data directory"),
            Self::Encrypting { percent } => {
                write!(f, "encrypting the existing data: {percent}% done")
            }
            Self::WaitingForPeers => f.write_str("waiting for the other nodes of the cluster"),
            Self::Diverged => f.write_str(
                "another member has continued from an older state of its data directory. Start the members that are down, so that a majority decides whose data is retained. If they are lost, stop all nodes and run `levada recover`; see docs/operations/disk-faults.md",
            ),
            Self::Fenced(reason) => f.write_str(reason),
        }
    }
}
