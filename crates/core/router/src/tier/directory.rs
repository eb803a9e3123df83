//! Identifies a data directory by properties that copying its files does not preserve.

/// Distinguishes a node's data directory from its copies.
#[derive(Clone, Debug, Default)]
pub struct DirectoryIdentity {
    /// Changes when the files are copied, but not when the directory is renamed or its volume is attached elsewhere.
    pub inode: String,
    /// Differs between two clones of a volume that are mounted at the same time. Also changes at a reboot.
    pub mount: String,
    /// Whether file timestamps show that the directory was copied at some time.
    pub was_copied: bool,
}
