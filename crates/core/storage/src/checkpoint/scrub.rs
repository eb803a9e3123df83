//! Verifies the checkpoint database of a running node, and replaces it if it is damaged (ADR 85).
//!
//! sled serves reads from its cache, and reads its recovery data only when it opens. A verification therefore opens a copy
//! of the files, as a restart would. It never calls the live database, so its errors cannot close the store.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use levada_types::PartitionId;
use sled::Db;

use super::difference::Row;
use super::rewrite::{scratch_dir, swap_databases};
use super::row::{MANIFEST_KEY, Manifest};
use super::sync::if_exists;
use super::{
    CheckpointMeta, CheckpointStore, CheckpointVersion, GENERATIONS, tree_name, visit_rows,
};
use crate::Space;
use crate::disk::{Disk as _, RealDisk, remove_dir};
use crate::fatal::panic_text;

/// Bytes copied per [`Throttle`] call and per sync. Larger syncs would delay those of the Raft log.
const CHUNK_BYTES: usize = 256 << 10;
/// Size of sled's cache for the temporary copy. It is small, because each page is read only once.
const COPY_CACHE_BYTES: u64 = 1 << 20;

/// Called with the number of bytes read. It may sleep, and cancels the verification by returning an error.
pub type Throttle<'a> = dyn Fn(u64) -> io::Result<()> + 'a;
/// A callback that creates a checkpoint from a partition's current in-memory state.
pub type Capture<'a> = dyn Fn(PartitionId) -> io::Result<(CheckpointMeta, Vec<Row>)> + 'a;

impl CheckpointStore {
    /// Rereads the database from the disk, and describes its damage, if any. An error does not imply damage.
    ///
    /// Fails if a temporary copy would leave less than `reserve_bytes` free.
    pub fn verify(
        &self,
        reserve_bytes: u64,
        throttle: &Throttle<'_>,
    ) -> io::Result<Option<String>> {
        self.with_scratch_dir(reserve_bytes, |copy| {
            let drop_page_cache = |path: &Path| {
                RealDisk
                    .open(path, false)
                    .map(|file| file.drop_page_cache())
            };
            let files = self.files_to_copy()?;
            fs::create_dir(copy.join("blobs"))?;
            for name in &files {
                if_exists(drop_page_cache(&self.path.join(name)))?;
                update_copy(&self.path.join(name), &copy.join(name), throttle)?;
            }
            // Copy again with checkpoint writes blocked, for a consistent result. This is brief, because the
            // files are in the page cache and only changed chunks are written.
            let expected = {
                let _saving = self
                    .save_lock
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner);
                for name in self.files_to_copy()? {
                    update_copy(&self.path.join(&name), &copy.join(&name), &|_| Ok(()))?;
                }
                self.newest().clone()
            };
            for name in &files {
                if_exists(drop_page_cache(&self.path.join(name)))?;
            }
            find_damage(copy, &expected, throttle)
        })
    }

    /// Replaces the database with a new one, in which both checkpoints of each partition come from `capture`.
    /// [`Self::save`] blocks until it finishes.
    ///
    /// The whole database is replaced, because sled cannot overwrite a corrupt page. If the new database cannot be
    /// written, the old one stays in use.
    pub fn replace(&self, reserve_bytes: u64, capture: &Capture<'_>) -> io::Result<()> {
        self.with_scratch_dir(reserve_bytes, |scratch| {
            if fs::metadata(scratch)?.dev() != fs::metadata(&self.path)?.dev() {
                let reason = "the directory is a mount point; replace this node";
                return Err(io::Error::new(ErrorKind::CrossesDevices, reason));
            }
            let _saving = self
                .save_lock
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            let new = Self::open(scratch).map_err(io::Error::other)?;
            let new = new.with_cipher(self.cipher.clone());
            let stored = self.newest().clone();
            for (partition, checkpoint_version) in stored {
                let (meta, rows) = capture(partition)?;
                // An older checkpoint would leave a gap, because the Raft log may be purged up to the stored one.
                if meta.applied_index < checkpoint_version.applied_index {
                    let reason = format!("{partition} is installing a snapshot");
                    return Err(io::Error::other(reason));
                }
                for _ in GENERATIONS {
                    new.save(partition, meta.clone(), &rows)
                        .map_err(io::Error::other)?;
                }
            }
            let newest = new.newest().clone();
            drop(new);
            self.switch_database(scratch, newest)
        })
    }

    pub(super) fn switch_database(
        &self,
        scratch: &Path,
        newest: BTreeMap<PartitionId, CheckpointVersion>,
    ) -> io::Result<()> {
        let mut db = self.db.write().unwrap_or_else(PoisonError::into_inner);
        super::close(db.take());
        let exchanged = swap_databases(&self.path, scratch);
        if exchanged.is_ok() {
            *self.newest() = newest;
            self.damaged().clear();
        }
        let reopened = Self::open(&self.path).map_err(|error| {
            *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = error.clone();
            io::Error::other(error)
        })?;
        let opened = reopened.db.write();
        *db = opened.unwrap_or_else(PoisonError::into_inner).take();
        self.files
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .reset();
        exchanged
    }

    /// Runs `work` with an empty directory that has space for a copy of the database, and removes the directory.
    fn with_scratch_dir<T>(
        &self,
        reserve_bytes: u64,
        work: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<T> {
        let _scratch = self.scratch.lock().unwrap_or_else(PoisonError::into_inner);
        let scratch = scratch_dir(&self.path);
        remove_dir(&scratch)?;
        let mut needed = reserve_bytes;
        for name in self.files_to_copy()? {
            let file = if_exists(fs::metadata(self.path.join(name)))?;
            needed = needed.saturating_add(file.map_or(0, |file| file.len()));
        }
        if Space::for_path(scratch.parent().unwrap_or(&self.path))?.free_bytes < needed {
            let reason = format!(
                "a temporary copy of the checkpoints requires {} MiB of free disk space; free up disk space",
                needed >> 20
            );
            return Err(io::Error::new(ErrorKind::StorageFull, reason));
        }
        let permissions = fs::metadata(&self.path)?.permissions();
        fs::create_dir(&scratch)?;
        let result = fs::set_permissions(&scratch, permissions).and_then(|()| work(&scratch));
        if let Err(error) = remove_dir(&scratch) {
            tracing::warn!(%error, path = %scratch.display(), "failed to remove a temporary copy of the checkpoints");
        }
        result
    }

    /// The relative paths of the database's files.
    fn files_to_copy(&self) -> io::Result<Vec<PathBuf>> {
        let mut names = Vec::new();
        for dir in ["", "blobs"].map(Path::new) {
            for entry in fs::read_dir(self.path.join(dir))? {
                let entry = entry?;
                if if_exists(entry.file_type())?.is_some_and(|kind| kind.is_file()) {
                    names.push(dir.join(entry.file_name()));
                }
            }
        }
        Ok(names)
    }
}

/// Makes `to` equal to `from` by writing the chunks that differ. A missing `from` is ignored, because sled removes
/// obsolete files in the background.
fn update_copy(from: &Path, to: &Path, throttle: &Throttle<'_>) -> io::Result<()> {
    let Some(source) = if_exists(RealDisk.open(from, false))? else {
        return Ok(());
    };
    let copy = RealDisk.create(to)?;
    let (mut chunk, mut copied) = (vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]);
    let mut offset = 0;
    loop {
        let len = source.read_at(&mut chunk, offset)?;
        if len == 0 {
            return copy.truncate(offset);
        }
        let copied_len = copy.read_at(&mut copied[..len], offset)?;
        if chunk[..len] != copied[..copied_len] {
            copy.write_at(&chunk[..len], offset)?;
            copy.sync()?;
        }
        offset += len as u64;
        throttle(len as u64)?;
    }
}

fn find_damage(
    copy: &Path,
    expected: &BTreeMap<PartitionId, CheckpointVersion>,
    throttle: &Throttle<'_>,
) -> io::Result<Option<String>> {
    let config = sled::Config::new()
        .path(copy)
        .cache_capacity(COPY_CACHE_BYTES)
        .flush_every_ms(None);
    let check = || check_generations(&config.open()?, expected, throttle);
    let is_invalid = |error: &io::Error| {
        [ErrorKind::InvalidData, ErrorKind::UnexpectedEof].contains(&error.kind())
    };
    let damage = match catch_unwind(AssertUnwindSafe(check)) {
        Ok(Ok(result)) => result.err(),
        Ok(Err(sled::Error::Io(error))) if !is_invalid(&error) => return Err(error),
        Ok(Err(error)) => Some(error.to_string()),
        Err(panic) => Some(panic_text(&*panic)),
    };
    // sled's recovery treats a file that it cannot open as the end of its data, so rule out a lack of descriptors.
    if damage.is_some() {
        let _files = [File::open(copy)?, File::open(copy)?];
    }
    Ok(damage)
}

fn check_generations(
    db: &Db,
    expected: &BTreeMap<PartitionId, CheckpointVersion>,
    throttle: &Throttle<'_>,
) -> sled::Result<Result<(), String>> {
    let mut unthrottled_bytes = 0;
    let mut count_row = |(key, value): Row| {
        unthrottled_bytes += key.len() + value.len();
        match unthrottled_bytes >= CHUNK_BYTES {
            true => throttle(std::mem::take(&mut unthrottled_bytes) as u64),
            false => Ok(()),
        }
    };
    for (&partition, &expected) in expected {
        let mut newest = None;
        for generation in GENERATIONS {
            let tree = db.open_tree(tree_name(partition, generation))?;
            let Some(manifest) = tree.get(MANIFEST_KEY)? else {
                continue;
            };
            let checked = match Manifest::decode(&manifest) {
                Ok(manifest) => visit_rows(&tree, &manifest, &mut count_row)?.map(|()| manifest),
                Err(reason) => Err(reason),
            };
            match checked {
                Ok(manifest) => {
                    newest = newest.max(Some(CheckpointVersion::from_manifest(&manifest)))
                }
                Err(reason) => return Ok(Err(format!("{partition}: {reason}"))),
            }
        }
        // After damage, sled can silently open with an older state.
        if newest < Some(expected) {
            return Ok(Err(format!(
                "the latest checkpoint of {partition} is unreadable"
            )));
        }
    }
    Ok(Ok(()))
}
