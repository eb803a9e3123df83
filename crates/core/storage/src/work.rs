//! Selects which thread does the background work of the log and the block store.

/// Which thread writes the queued data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WorkMode {
    /// A background thread, as soon as there is something to write.
    #[default]
    OnThreads,
    /// The store's owner, by calling `work`. This lets the simulator decide how long disk I/O takes, and what is still
    /// unwritten when the power fails.
    Manual,
}
