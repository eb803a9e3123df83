//! Spare log files. Overwriting a file syncs faster than extending one, so purged files are reused.
//!
//! raft-engine can recycle files too, but holds its spares open, so their space could not be released when the disk is
//! full. The spares use raft-engine's file names, numbered from 1 without gaps, so that older versions reuse or delete
//! them.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::appender::Appender;
use super::{files, tail};
use crate::disk::Disk;
use crate::space::{LOW_SPACE_BYTES, Space};

/// The size of one write of zeros.
const PREFILL_CHUNK_BYTES: u64 = 1 << 20;

/// A stack of unused log files that are retained for reuse.
pub(super) struct Spares {
    dir: PathBuf,
    disk: Arc<dyn Disk>,
    count: Mutex<u64>,
    count_max: u64,
}

impl Spares {
    /// Creates an empty stack. [`Self::load`] adds the existing spare files.
    pub(super) fn new(dir: &Path, disk: Arc<dyn Disk>, count_max: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            disk,
            count: Mutex::new(0),
            count_max,
        }
    }

    fn lock(&self) -> MutexGuard<'_, u64> {
        self.count.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, number: u64) -> PathBuf {
        self.dir
            .join(format!("{number:016}{}", files::SPARE_SUFFIX))
    }

    pub(super) fn count(&self) -> u64 {
        *self.lock()
    }

    /// Adopts the spares in the directory. Adds zero-filled ones up to `prefill_bytes`, unless disk space is low.
    pub(super) fn load(&self, prefill_bytes: u64, file_bytes: u64) -> io::Result<()> {
        let mut count = self.lock();
        for path in files::list_with_suffix(&self.dir, files::SPARE_SUFFIX)?.into_values() {
            *count += 1;
            if path != self.path(*count) {
                self.disk.rename(&path, &self.path(*count))?;
            }
        }
        let target = (prefill_bytes / file_bytes).min(self.count_max);
        while *count < target
            && Space::for_path(&self.dir)?.free_bytes >= LOW_SPACE_BYTES + file_bytes
        {
            let path = self.path(*count + 1);
            if let Err(error) = self.fill(&path, file_bytes) {
                tracing::warn!(%error, "failed to preallocate a Raft log file");
                drop(self.disk.delete(&path));
                break;
            }
            *count += 1;
        }
        Ok(())
    }

    fn fill(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let mut appender = Appender::new(&*self.disk, path, self.disk.create(path)?);
        let zeros = vec![0; PREFILL_CHUNK_BYTES.min(bytes) as usize];
        (0..bytes)
            .step_by(zeros.len())
            .try_for_each(|offset| appender.write_at(&zeros, offset))
    }

    /// Retains a purged file as a spare. Returns false if the caller must delete it.
    pub(super) fn push(&self, path: &Path) -> bool {
        // Reuse only a file whose checksums include its file number. In any other file, old entries would appear valid
        // after a crash during reuse.
        let signed = tail::file_header(tail::VERSION_NUMBERED_CRC);
        let mut header = [0; tail::FILE_HEADER_LEN];
        let read = self.disk.open(path, false);
        if read.and_then(|file| file.read_at(&mut header, 0)).is_err() || *signed != header {
            return false;
        }
        let mut count = self.lock();
        let is_retained =
            *count < self.count_max && self.disk.rename(path, &self.path(*count + 1)).is_ok();
        *count += u64::from(is_retained);
        is_retained
    }

    /// Renames a spare to `path`, if there is one.
    pub(super) fn rename_spare_to(&self, path: &Path) {
        self.pop(|spare| self.disk.rename(spare, path));
    }

    /// Deletes all spares.
    pub(super) fn clear(&self) {
        while self.pop(|spare| self.disk.delete(spare)) {}
    }

    fn pop(&self, take: impl FnOnce(&Path) -> io::Result<()>) -> bool {
        let mut count = self.lock();
        if *count == 0 {
            return false;
        }
        if let Err(error) = take(&self.path(*count)) {
            tracing::warn!(%error, "failed to rename or delete a spare Raft log file");
        }
        *count -= 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::super::tests::{P0, entry, options};
    use super::super::{LogOptions, LogStore};
    use super::*;
    use crate::WorkMode;

    fn inodes(dir: &Path, suffix: &str) -> Vec<u64> {
        let paths = files::list_with_suffix(dir, suffix).unwrap().into_values();
        paths.map(|path| path.metadata().unwrap().ino()).collect()
    }

    #[test]
    fn purged_files_are_reused_until_shrink_deletes_them() {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions {
            work: WorkMode::Manual,
            prefill_bytes: 0,
            ..options()
        };
        let open = || LogStore::open(dir.path(), options.clone()).unwrap();
        let fill_file = |log: &LogStore, index| {
            let entries = vec![entry(index, options.file_bytes as usize)];
            log.append(P0, entries, Box::new(drop));
            log.work();
        };
        let log = open();
        (1..=12).for_each(|index| fill_file(&log, index));
        log.purge_through(P0, 11);
        log.work();
        let spares = inodes(dir.path(), files::SPARE_SUFFIX);
        assert!(spares.len() > 1);
        drop(log);

        let log = open();
        assert_eq!(inodes(dir.path(), files::SPARE_SUFFIX), spares);
        (13..=14).for_each(|index| fill_file(&log, index));
        assert_eq!(
            inodes(dir.path(), files::APPEND_SUFFIX).last(),
            spares.last()
        );
        log.purge_through(P0, 13);
        log.shrink();
        log.work();
        assert_eq!(inodes(dir.path(), files::SPARE_SUFFIX), [0; 0]);
        assert_eq!(inodes(dir.path(), files::APPEND_SUFFIX).len(), 1);
        drop(log);
        assert_eq!(open().bounds(P0), Some((14, 14)));
    }
}
