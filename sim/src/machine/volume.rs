//! A volume that the node's own files fill.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use levada_storage::Space;

use super::Machine;

/// Each stored byte counts this many times, so that a few MiB reach the product's real thresholds.
const SCALE: u64 = 32;
const VOLUME_BYTES: u64 = 512 << 20;

/// Checkpoints are not counted, because the size of sled's files is not reproducible.
pub(super) fn space(dir: &Path) -> Space {
    let directories = ["log", "blocks"].map(|name| std::fs::read_dir(dir.join(name)));
    let files = directories.into_iter().flatten().flatten().flatten();
    // A linked file has two names.
    let sizes: BTreeMap<u64, u64> = files
        .filter_map(|file| file.metadata().ok())
        .map(|file| (file.ino(), file.len()))
        .collect();
    Space {
        free_bytes: VOLUME_BYTES.saturating_sub(SCALE * sizes.values().sum::<u64>()),
        total_bytes: VOLUME_BYTES,
    }
}

impl Machine {
    /// Whether a write to its small volume would have failed.
    pub(crate) fn has_overflowed(&self) -> bool {
        space(&self.dir).free_bytes == 0
    }
}
