//! Checkpoints: each partition's state at one log entry, as immutable pages (ADR 93).
//!
//! - `page`, `pages`: how rows are divided into pages, and how changes are merged into them;
//! - `directory`, `file`, `manifest`: the files;
//! - `writer`, `reclaim`: committing a checkpoint, and releasing unused space;
//! - `index`: the location of a page by its ID;
//! - `legacy`: the store of releases up to 0.4.0, for their migration and for a rollback.
//!
//! No error ends the process or affects the previous checkpoint. Methods block the thread unless they say otherwise.

mod directory;
mod error;
mod file;
mod index;
mod legacy;
mod manifest;
mod page;
mod pages;
mod reclaim;
mod writer;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use levada_types::PartitionId;
use levada_types::rows::Changes;

pub use error::CheckpointError;
pub use manifest::{Checkpoint, CheckpointMeta};
pub use page::{Page, PageId};
pub use pages::Pages;

use directory::{Directory, INDEX_DIR, PAGES_DIR};
use file::PageFile;
use index::PageIndex;
use legacy::LegacyStore;
use manifest::Manifest;
use pages::Location;
use writer::Writer;

use crate::disk::{Disk, RealDisk};
use crate::system_error::lock_file;
use crate::{Cipher, private};

/// The settings of a [`CheckpointStore`].
#[derive(Clone)]
pub struct CheckpointOptions {
    /// The file system.
    pub disk: Arc<dyn Disk>,
    /// The cipher for pages, if encryption is enabled.
    pub cipher: Option<Arc<Cipher>>,
    /// A deliberate bug for the simulator to find: each checkpoint omits one changed page.
    #[cfg(feature = "fault")]
    pub omits_changed_page: bool,
}

impl CheckpointOptions {
    /// The real disk, with the given cipher.
    pub fn with_cipher(cipher: Option<Arc<Cipher>>) -> Self {
        Self {
            disk: Arc::new(RealDisk),
            cipher,
            #[cfg(feature = "fault")]
            omits_changed_page: false,
        }
    }
}

impl Default for CheckpointOptions {
    fn default() -> Self {
        Self::with_cipher(None)
    }
}

/// The checkpoints of all partitions of a node.
pub struct CheckpointStore {
    /// Each partition's checkpoint, or why it cannot be read. Never locked during I/O.
    current: Mutex<BTreeMap<PartitionId, Result<Arc<Checkpoint>, CheckpointError>>>,
    writer: Mutex<Writer>,
    /// Locked before `writer`.
    legacy: Mutex<LegacyStore>,
    #[cfg(feature = "fault")]
    omits_changed_page: bool,
    /// Makes a restart within one process wait for a save that is still running.
    _lock: std::fs::File,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CheckpointStore {
    /// Opens the checkpoints in `dir`, creating it if necessary. Damage is reported for each partition by [`Self::get`].
    pub fn open(dir: &Path, options: CheckpointOptions) -> Result<Self, CheckpointError> {
        let failed = CheckpointError::system(dir);
        let directory = Arc::new(Directory {
            path: dir.join(PAGES_DIR),
            disk: options.disk,
            cipher: options.cipher,
        });
        private::create_dir(dir)
            .and_then(|()| private::create_dir(&directory.path))
            .map_err(&failed)?;
        private::restrict_entries(dir);
        let directory_lock = lock_file(&directory.path).map_err(&failed)?;
        // The previous process may have ended before it synced its last rename.
        directory
            .disk
            .sync_dir(dir)
            .and_then(|()| directory.sync())
            .map_err(&failed)?;
        let mut writer = Writer {
            directory: directory.clone(),
            index: PageIndex::new(dir.join(INDEX_DIR), directory.cipher.clone()),
            last_file_number: 0,
            unclaimed: BTreeMap::new(),
            garbage: Vec::new(),
        };
        let mut current = BTreeMap::new();
        for (partition, mut listing) in directory::list(&directory.path).map_err(&failed)? {
            writer.last_file_number = listing
                .page_files
                .iter()
                .copied()
                .fold(writer.last_file_number, u64::max);
            let read = listing
                .has_manifest
                .then(|| Checkpoint::read(&directory, partition));
            let unused = match &read {
                Some(Err(error)) if !error.is_damage() => return Err(error.clone()),
                Some(Ok(checkpoint)) => {
                    listing
                        .page_files
                        .retain(|number| !checkpoint.files.contains_key(number));
                    &mut writer.garbage
                }
                _ => writer.unclaimed.entry(partition).or_default(),
            };
            unused.extend(
                listing
                    .page_files
                    .iter()
                    .map(|number| PageFile::new(&directory, partition, *number)),
            );
            current.extend(read.map(|read| (partition, read.map(Arc::new))));
        }
        writer.delete_garbage().map_err(&failed)?;
        let store = Self {
            current: Mutex::new(current),
            writer: Mutex::new(writer),
            legacy: Mutex::new(LegacyStore::new(dir, directory.cipher.clone())),
            #[cfg(feature = "fault")]
            omits_changed_page: options.omits_changed_page,
            _lock: directory_lock,
        };
        store.import_legacy_checkpoints()?;
        Ok(store)
    }

    /// Whether `dir` contains any checkpoint.
    pub fn exists(dir: &Path) -> io::Result<bool> {
        let partitions = directory::list(&dir.join(PAGES_DIR))?;
        Ok(partitions.values().any(|listing| listing.has_manifest) || legacy::exists(dir)?)
    }

    /// The partitions that have a checkpoint, intact or not. Does not block.
    pub fn partitions(&self) -> Vec<PartitionId> {
        lock(&self.current).keys().copied().collect()
    }

    /// The size of the checkpoints' page files. Does not block.
    pub fn disk_bytes(&self) -> u64 {
        let current = lock(&self.current);
        let files = current
            .values()
            .flatten()
            .flat_map(|checkpoint| checkpoint.files.values());
        files
            .map(|usage| u64::from(usage.table.offset) + u64::from(usage.table.length))
            .sum()
    }

    /// A partition's checkpoint, if it has one. Does not block.
    pub fn get(&self, partition: PartitionId) -> Result<Option<Arc<Checkpoint>>, CheckpointError> {
        lock(&self.current).get(&partition).cloned().transpose()
    }

    /// Like [`Self::get`], but fails if entries are missing between the checkpoint and `floor`, the start of the log.
    pub fn get_for_log(
        &self,
        partition: PartitionId,
        floor: u64,
    ) -> Result<Option<Arc<Checkpoint>>, CheckpointError> {
        let found = self.get(partition)?;
        let applied_index = found.as_ref().map_or(0, |found| found.meta.applied_index);
        if applied_index.saturating_add(1) < floor {
            return Err(CheckpointError::Behind {
                partition,
                applied_index,
                floor,
            });
        }
        Ok(found)
    }

    /// The checkpoint that the next changes apply to. It is empty if the partition has no readable one. Does not block.
    pub fn base(&self, partition: PartitionId) -> Arc<Checkpoint> {
        self.get(partition).ok().flatten().unwrap_or_default()
    }

    /// Reads the page with this ID, if the partition's checkpoint has an intact one.
    pub fn find_page(&self, partition: PartitionId, id: &PageId) -> Option<Page> {
        let mut writer = lock(&self.writer);
        let (_, page) = writer.index.find(partition, &self.base(partition), id)?;
        Some(page)
    }

    /// Applies changes to a partition's checkpoint, and commits the result durably. Returns the size of the new pages.
    /// Writes nothing if they would exceed `spare_bytes`.
    pub fn save(
        &self,
        partition: PartitionId,
        meta: CheckpointMeta,
        changes: &Changes,
        spare_bytes: u64,
    ) -> Result<u64, CheckpointError> {
        let mut legacy = lock(&self.legacy);
        let bytes = self.save_pages(partition, meta, changes, spare_bytes)?;
        legacy.follow(self, partition).map(|()| bytes)
    }

    fn save_pages(
        &self,
        partition: PartitionId,
        meta: CheckpointMeta,
        changes: &Changes,
        spare_bytes: u64,
    ) -> Result<u64, CheckpointError> {
        let mut bytes = 0;
        self.replace(partition, |writer, old| {
            if old.pages.merge_bytes_max(changes) > spare_bytes {
                check_space(&mut writer.index, (partition, old), changes, spare_bytes)?;
            }
            writer.commit(partition, (old, meta), &mut |index, files| {
                let pages = old.pages.merge(changes, &mut |new| match index
                    .find(partition, old, &new.id)
                {
                    Some((location, _)) => Ok(location),
                    None => files
                        .append(new)
                        .inspect(|_| bytes += new.page.0.len() as u64),
                })?;
                #[cfg(feature = "fault")]
                let pages = if self.omits_changed_page {
                    pages.with_one_page_of(&old.pages)
                } else {
                    pages
                };
                Ok(pages)
            })
        })?;
        Ok(bytes)
    }

    /// Makes the result of `commit` the partition's checkpoint, and deletes the files that have become unused.
    fn replace(
        &self,
        partition: PartitionId,
        commit: impl FnOnce(&mut Writer, &Checkpoint) -> Result<Checkpoint, CheckpointError>,
    ) -> Result<(), CheckpointError> {
        let mut writer = lock(&self.writer);
        let committed = commit(&mut writer, &self.base(partition));
        // The previous checkpoint is dropped outside the lock of `current`.
        let result = committed
            .map(|new| lock(&self.current).insert(partition, Ok(Arc::new(new))))
            .map(drop);
        // `reclaim` retries and reports a failed deletion.
        let _ = writer.delete_garbage();
        result
    }

    /// Takes one step to release unused space, which writes at most `spare_bytes`. Returns whether it moved any pages.
    pub fn reclaim(&self, spare_bytes: u64) -> Result<bool, CheckpointError> {
        {
            let mut writer = lock(&self.writer);
            writer
                .delete_garbage()
                .map_err(CheckpointError::system(&writer.directory.path))?;
        }
        let is_due = |partition: &PartitionId| {
            let checkpoint = self.base(*partition);
            !checkpoint.is_damaged()
                && !reclaim::files_to_empty(&checkpoint, spare_bytes).is_empty()
        };
        // Prevents the partition's removal until the step is committed.
        let _legacy = lock(&self.legacy);
        let Some(partition) = self.partitions().into_iter().find(is_due) else {
            return Ok(false);
        };
        self.replace(partition, |writer, old| {
            let from = reclaim::files_to_empty(old, spare_bytes);
            writer.commit(partition, (old, old.meta.clone()), &mut |_, files| {
                reclaim::move_pages(&old.pages, &from, files)
            })
        })?;
        Ok(true)
    }

    /// Rereads a partition's checkpoint from the disk. After an error, [`Checkpoint::is_damaged`] is true. `proceed` is
    /// called with the size of each page. It may sleep, and ends the verification by returning false.
    pub fn verify(
        &self,
        partition: PartitionId,
        proceed: &dyn Fn(u64) -> bool,
    ) -> Result<(), CheckpointError> {
        let writer = lock(&self.writer);
        let Some(checkpoint) = self.get(partition)? else {
            return Ok(());
        };
        if let Err(error) = Manifest::read(&writer.directory, partition) {
            checkpoint
                .is_manifest_damaged
                .store(true, Ordering::Relaxed);
            return Err(error);
        }
        drop(writer);
        let drop_page_cache = || {
            checkpoint
                .files
                .values()
                .for_each(|usage| usage.file.drop_page_cache())
        };
        drop_page_cache();
        // Continue after an error, so that one repair replaces all damaged files.
        let mut result = Ok(());
        for usage in checkpoint.files.values() {
            result = result.and(usage.file.read_table(usage.table).map(drop));
        }
        for (file, extent) in checkpoint
            .pages
            .0
            .iter()
            .filter_map(|page| page.stored_at())
        {
            if !proceed(extent.length.into()) {
                break;
            }
            result = result.and(file.read(extent).map(drop));
        }
        drop_page_cache();
        result
    }

    /// Removes a partition's checkpoint, intact or not, and any files that an interrupted save has left.
    pub fn remove(&self, partition: PartitionId) -> Result<(), CheckpointError> {
        let mut legacy = lock(&self.legacy);
        legacy.remove(partition)?;
        let mut writer = lock(&self.writer);
        let directory = writer.directory.clone();
        writer
            .remove(partition, &self.base(partition))
            .map_err(CheckpointError::system(&directory.path))?;
        lock(&self.current).remove(&partition);
        writer
            .delete_garbage()
            .map_err(CheckpointError::system(&directory.path))
    }
}

/// Fails if saving the changes would write more than `spare_bytes`.
fn check_space(
    index: &mut PageIndex,
    (partition, old): (PartitionId, &Checkpoint),
    changes: &Changes,
    spare_bytes: u64,
) -> Result<(), CheckpointError> {
    let mut bytes = 0;
    let counted = old.pages.merge(changes, &mut |new| {
        if index.find(partition, old, &new.id).is_none() {
            bytes += new.page.0.len() as u64;
        }
        if bytes > spare_bytes {
            return Err(CheckpointError::NoSpace { spare_bytes });
        }
        Ok(Location::Memory(Page(bytes::Bytes::new())))
    });
    counted.map(drop)
}

#[cfg(test)]
mod tests;
