//! What is seen of callers' keys.

use crate::net::MachineId;

/// One thing that was seen of a key. Moments are simulated milliseconds.
#[derive(Clone, Debug)]
pub(crate) enum KeyEvent {
    /// It was answered that the key is there.
    Made {
        /// Its id.
        key: String,
    },
    /// It was answered that it is not any more.
    Ended {
        /// Its id.
        key: String,
        /// When.
        at_ms: u64,
    },
    /// A machine was asked whether it lets the key in.
    Tried {
        /// Its id.
        key: String,
        /// The machine.
        machine: MachineId,
        /// When it was asked.
        at_ms: u64,
        /// Whether it does. None if it cannot tell, and lets nobody in.
        is_let_in: Option<bool>,
        /// The machine is a member of a cluster in which nothing has failed since before the last change.
        is_whole: bool,
    },
}
