//! Removes corrupt checkpoints and sled's unused space, by copying the intact rows to a new database.
//!
//! sled never shrinks its main file, and leaks the blob files (one per large page) whose removal was pending when the
//! process ended.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::{fs, io};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use sled::{Db, IVec};

use super::scan::discardable_corrupt_trees;
use super::{CheckpointError, CheckpointStore, cache, wait_until_closed};
use crate::Space;
use crate::disk::{remove_dir, sync_dir};

/// Sizes of sled's blob files and of its main file below which rewriting the database is not worthwhile.
const REWRITE_BLOB_BYTES_MIN: u64 = 4 << 20;
const REWRITE_FILE_BYTES_MIN: u64 = 64 << 20;
/// Minimum size of a database that is rewritten while it is in use.
const ONLINE_REWRITE_BYTES_MIN: u64 = 32 << 20;
/// The main file is normally up to this many times as large as its rows.
const SPACE_AMPLIFICATION_MAX: u64 = 8;
/// Maximum size of the rows that a rewrite copies. Copying runs at a few tens of MiB per second, and must not delay
/// startup for long.
const REWRITE_ROW_BYTES_MAX: u64 = 256 << 20;

impl CheckpointStore {
    /// Like [`Self::open`], but first rewrites a database that has a corrupt checkpoint or is mostly unused space. A
    /// failed rewrite is only logged.
    pub fn open_and_reclaim(dir: &Path) -> Result<Self, CheckpointError> {
        let (store, copy) = (Self::open(dir)?, scratch_dir(dir));
        let copied = remove_dir(&copy).and_then(|()| store.copy_db_if_needed(&copy));
        if matches!(copied, Ok(false)) {
            return Ok(store);
        }
        drop(store);
        let replaced = copied.and_then(|_| swap_databases(dir, &copy));
        if let Err(error) = replaced.and(remove_dir(&copy)) {
            tracing::warn!(%error, "failed to rewrite the checkpoints");
        }
        Self::open(dir)
    }

    /// Rewrites the open database if it is large and mostly unused space. [`Self::save`] blocks meanwhile. Does nothing
    /// during a scrub.
    pub fn reclaim(&self) -> io::Result<()> {
        let Ok(_scratch) = self.scratch.try_lock() else {
            return Ok(());
        };
        let _saving = self
            .save_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        levada_descriptors::check_available()?;
        let parent = self.path.join("..");
        let is_mount_point = fs::metadata(parent)?.dev() != fs::metadata(&self.path)?.dev();
        if is_mount_point || !self.is_worth_rewriting(ONLINE_REWRITE_BYTES_MIN)? {
            return Ok(());
        }
        tracing::info!("reclaiming the unused space of the checkpoints");
        let (copy, newest) = (scratch_dir(&self.path), self.newest().clone());
        remove_dir(&copy)?;
        let copied = self.copy_db_except(&BTreeSet::new(), &copy);
        let replaced = copied.and_then(|()| self.switch_database(&copy, newest));
        replaced.and(remove_dir(&copy))
    }

    fn copy_db_if_needed(&self, to: &Path) -> io::Result<bool> {
        let corrupt = self
            .with_db(discardable_corrupt_trees)
            .map_err(io::Error::other)?;
        if !corrupt.is_empty() {
            tracing::warn!(
                count = corrupt.len(),
                "discarding corrupt checkpoints; each affected partition has another checkpoint. Check the disk"
            );
        } else if self.is_worth_rewriting(0)? {
            tracing::info!("reclaiming the unused space of the checkpoints");
        } else {
            return Ok(false);
        }
        self.copy_db_except(&corrupt, to).map(|()| true)
    }

    fn is_worth_rewriting(&self, bytes_min: u64) -> io::Result<bool> {
        // Ignore blob files that disappear, because sled removes them in the background.
        let blobs =
            fs::read_dir(self.path.join("blobs"))?.filter_map(|entry| entry.ok()?.metadata().ok());
        let blob_bytes = blobs
            .map(|blob| blob.len())
            .sum::<u64>()
            .saturating_sub(REWRITE_BLOB_BYTES_MIN);
        let file_bytes = fs::metadata(self.path.join("db"))?
            .len()
            .saturating_sub(REWRITE_FILE_BYTES_MIN);
        let free_bytes = Space::for_path(&self.path)?
            .free_bytes
            .saturating_sub(REWRITE_FILE_BYTES_MIN);
        let limit = (blob_bytes * 2 / 3)
            .max(file_bytes / SPACE_AMPLIFICATION_MAX)
            .min(free_bytes / SPACE_AMPLIFICATION_MAX)
            .min(REWRITE_ROW_BYTES_MAX);
        if limit == 0 || blob_bytes + file_bytes < bytes_min {
            return Ok(false);
        }
        self.with_db(|db| is_total_row_size_below(db, limit))
            .map_err(io::Error::other)
    }

    fn copy_db_except(&self, trees: &BTreeSet<IVec>, to: &Path) -> io::Result<()> {
        fs::create_dir(to)?;
        fs::set_permissions(to, fs::metadata(&self.path)?.permissions())?;
        let copy = Self::open(to).map_err(io::Error::other)?;
        let copied = self.with_db(|old| {
            Ok(copy.with_db(|new| {
                let mut export = old.export();
                export.retain(|(_, name, _)| !trees.contains(name.as_slice()));
                new.import(export);
                copy.flush(new)
            }))
        });
        copied.and_then(|result| result).map_err(io::Error::other)
    }
}

/// The directory for a temporary copy of the database in `dir`. It is removed at startup.
pub(crate) fn scratch_dir(dir: &Path) -> PathBuf {
    dir.with_extension("rewrite")
}

/// Swaps two closed databases atomically, so that a crash leaves one complete database at `dir`.
pub(super) fn swap_databases(dir: &Path, copy: &Path) -> io::Result<()> {
    wait_until_closed(dir)?;
    wait_until_closed(copy)?;
    renameat_with(CWD, dir, CWD, copy, RenameFlags::EXCHANGE)?;
    sync_dir(&dir.join(".."))
}

fn is_total_row_size_below(db: &Db, limit: u64) -> sled::Result<bool> {
    let mut bytes = 0;
    for name in db.tree_names() {
        for row in cache::scan(&db.open_tree(name)?, &[]) {
            let (key, value) = row?;
            bytes += (key.len() + value.len()) as u64;
            if bytes >= limit {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use levada_types::PartitionId;

    use super::*;
    use crate::checkpoint::CheckpointMeta;

    #[test]
    fn reclaim_releases_unused_space_of_an_open_store() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("checkpoints");
        let store = CheckpointStore::open(&dir).unwrap();
        let save = |applied_index| {
            let opaque = Bytes::new();
            let meta = CheckpointMeta {
                applied_index,
                opaque,
            };
            let rows = [("key".into(), "value".into())];
            store.save(PartitionId(1), meta, &rows).unwrap();
        };
        let loaded = || {
            store
                .load(PartitionId(1))
                .unwrap()
                .unwrap()
                .meta
                .applied_index
        };
        save(1);
        let orphan = dir.join("blobs/1");
        fs::File::create(&orphan)
            .unwrap()
            .set_len(64 << 20)
            .unwrap();
        store.reclaim().unwrap();
        assert!(!orphan.exists() && !scratch_dir(&dir).exists());
        assert_eq!(loaded(), 1);
        save(2);
        assert_eq!(loaded(), 2);
    }

    #[test]
    fn open_and_reclaim_removes_orphaned_blob_files() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("checkpoints");
        let rows: Vec<_> = (0..40_u8)
            .map(|n| (Bytes::from(vec![n]), Bytes::from(vec![n; 30_000])))
            .collect();
        let meta = CheckpointMeta {
            applied_index: 7,
            opaque: Bytes::new(),
        };
        CheckpointStore::open(&dir)
            .unwrap()
            .save(PartitionId(1), meta, &rows)
            .unwrap();
        let orphan = dir.join("blobs/1");
        fs::write(&orphan, vec![0; 16 << 20]).unwrap();
        drop(CheckpointStore::open(&dir).unwrap());
        assert!(orphan.exists());

        let store = CheckpointStore::open_and_reclaim(&dir).unwrap();
        assert!(!orphan.exists() && !dir.with_extension("rewrite").exists());
        assert_eq!(store.load(PartitionId(1)).unwrap().unwrap().rows, rows);
    }
}
