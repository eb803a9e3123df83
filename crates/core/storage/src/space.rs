//! How much space the data directory's file system has left.
//!
//! A full disk aborts the process (see `fatal`), so higher layers check the free space here, and reject writes while
//! enough is left for the node's own writes.

use std::io;
use std::path::Path;

/// Below this much free space, compaction becomes more aggressive, at the cost of extra disk writes.
pub const LOW_SPACE_BYTES: u64 = 1 << 30;

/// The assumed size of a file system that reports none.
const UNKNOWN_SIZE_BYTES: u64 = 1 << 50;

/// Free and total bytes of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Bytes that an unprivileged process can still write.
    pub free_bytes: u64,
    /// The total size of the file system in bytes.
    pub total_bytes: u64,
}

impl Space {
    /// Queries the file system that contains `path`.
    pub fn for_path(path: &Path) -> io::Result<Self> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(Self::from_blocks(
            stat.f_bavail,
            stat.f_blocks,
            stat.f_frsize,
        ))
    }

    /// A file system without a size, such as a tmpfs without a limit or some FUSE mounts, is not full.
    const fn from_blocks(free: u64, total: u64, block_bytes: u64) -> Self {
        match total.saturating_mul(block_bytes) {
            0 => Self {
                free_bytes: UNKNOWN_SIZE_BYTES,
                total_bytes: UNKNOWN_SIZE_BYTES,
            },
            total_bytes => Self {
                free_bytes: free.saturating_mul(block_bytes),
                total_bytes,
            },
        }
    }
}

/// How urgently space must be reclaimed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pressure {
    /// There is enough space.
    #[default]
    None,
    /// Less than [`LOW_SPACE_BYTES`] is free.
    Low,
    /// The disk is so full that the node rejects writes.
    Full,
}

impl Pressure {
    /// Whether this pressure justifies rewriting `bytes` in order to free `dead_bytes` of them.
    pub fn justifies_compaction(self, dead_bytes: u64, bytes: u64) -> bool {
        let amplification_max = match self {
            Self::None => return false,
            Self::Low => 8,
            Self::Full => 64,
        };
        dead_bytes > 0 && dead_bytes * amplification_max >= bytes
    }
}

/// How much disk space compaction may use, and how urgently it must free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Headroom {
    /// How urgent compaction is.
    pub pressure: Pressure,
    /// Bytes that one compaction step may write before it frees anything.
    pub bytes: u64,
}

impl Default for Headroom {
    fn default() -> Self {
        Self {
            pressure: Pressure::None,
            bytes: u64::MAX,
        }
    }
}

/// Decides whether there is enough free space to accept writes, with hysteresis so that a node at the threshold does
/// not flap.
#[derive(Debug)]
pub struct SpaceWatch {
    reject_below_bytes: u64,
    accept_above_bytes: u64,
    is_rejecting: bool,
}

impl SpaceWatch {
    /// Rejects writes below `reject_below_bytes`, and accepts them again once 25 % more than that is free.
    pub fn new(reject_below_bytes: u64) -> Self {
        Self {
            reject_below_bytes,
            accept_above_bytes: reject_below_bytes.saturating_add(reject_below_bytes / 4),
            is_rejecting: false,
        }
    }

    /// Whether writes are accepted with this much free space.
    pub fn accepts_writes(&mut self, Space { free_bytes, .. }: Space) -> bool {
        let floor = if self.is_rejecting {
            self.accept_above_bytes
        } else {
            self.reject_below_bytes
        };
        self.is_rejecting = free_bytes < floor;
        !self.is_rejecting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_without_a_size_is_not_full() {
        let accepts =
            |total| SpaceWatch::new(1).accepts_writes(Space::from_blocks(0, total, 4_096));
        assert_eq!([0, 1].map(accepts), [true, false]);
    }

    #[test]
    fn free_space_query_succeeds_only_for_existing_paths() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space::for_path(dir.path()).unwrap();
        assert!(space.total_bytes >= space.free_bytes);
        assert!(space.total_bytes > 0);
        assert!(Space::for_path(&dir.path().join("absent")).is_err());
    }

    #[test]
    fn rejected_writes_resume_only_with_25_percent_more_free_space() {
        let free = |free_bytes| Space {
            free_bytes,
            total_bytes: 10_000,
        };
        let mut watch = SpaceWatch::new(1_000);
        assert!(watch.accepts_writes(free(1_000)));
        assert!(!watch.accepts_writes(free(999)));
        assert!(!watch.accepts_writes(free(1_249)));
        assert!(watch.accepts_writes(free(1_250)));
        assert!(watch.accepts_writes(free(1_000)));
    }
}
