//! Who does the background work of the log and the blocks.

/// Who writes what callers have queued.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Work {
    /// A thread of the store, as soon as there is something to write.
    #[default]
    OnThreads,
    /// The store's owner, by calling `work` whenever it chooses. So the simulator decides how long a disk takes, and
    /// what is still unwritten when the power fails.
    OnCall,
}
