//! The events of the access key workload.

use crate::net::MachineId;

/// An observed event of an access key. Times are in simulated milliseconds.
#[derive(Clone, Debug)]
pub(crate) enum KeyEvent {
    /// The key's creation was acknowledged.
    Created {
        /// The access key ID.
        key: String,
    },
    /// The key's deletion was acknowledged.
    Revoked {
        /// The access key ID.
        key: String,
        /// When the response arrived.
        at_ms: u64,
    },
    /// A client checked whether a machine accepts the key.
    Probed {
        /// The access key ID.
        key: String,
        /// The machine.
        machine: MachineId,
        /// When the request was sent.
        at_ms: u64,
        /// Whether the key was accepted. `None` if the node cannot decide, and so rejects all keys.
        is_accepted: Option<bool>,
        /// The machine is a member, and the faults ended before the last key change started.
        is_healthy: bool,
    },
}
