//! Detects files and synced batches that are missing from raft-engine's append queue.
//!
//! raft-engine accepts a log that ends early, and ignores the files before a gap in the numbers. `append.synced`
//! therefore records the oldest file that is needed, and where the synced data ends.
//!
//! ```text
//! append.synced    first file u64, last file u64, length u64, CRC32; little endian, overwritten within one sector
//! ```
//!
//! The end is written after each sync of the log, and is not synced itself. After a power failure, or after an older
//! release has used the directory, it is outdated but still a lower bound. The first file is synced before a file is
//! deleted. Older releases delete files without updating it, so it applies only if the log ends at the recorded end.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use super::files::{self, APPEND_SUFFIX, Position};
use super::{LogOpenError, tail};
use crate::disk::{Disk, DiskFile, sync_dir};

const RECORD_FILE: &str = "append.synced";
const RECORD_LEN: usize = 28;

/// The part of the append queue that must exist.
#[derive(Clone, Copy, Default)]
struct Extent {
    first_file: u64,
    end: Position,
}

impl Extent {
    /// The default extent, which requires nothing, if the file is missing or invalid.
    fn read(dir: &Path, disk: &dyn Disk) -> io::Result<Self> {
        let mut bytes = [0; RECORD_LEN];
        match disk.open(&dir.join(RECORD_FILE), false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            opened => opened?.read_at(&mut bytes, 0)?,
        };
        if !tail::crc_matches(&bytes, 0) {
            return Ok(Self::default());
        }
        let (numbers, _) = bytes.as_chunks();
        let [first_file, file, len] = [numbers[0], numbers[1], numbers[2]].map(u64::from_le_bytes);
        let end = Position { file, len };
        Ok(Self { first_file, end })
    }

    fn write(self, record: &dyn DiskFile) -> io::Result<()> {
        let numbers = [self.first_file, self.end.file, self.end.len].map(u64::to_le_bytes);
        let (mut bytes, content) = ([0; RECORD_LEN], numbers.as_flattened());
        bytes[..content.len()].copy_from_slice(content);
        bytes[content.len()..].copy_from_slice(&crc32fast::hash(content).to_le_bytes());
        record.write_at(&bytes, 0)
    }
}

/// Maintains `append.synced`.
pub(super) struct SyncedExtent {
    /// Set once the log is recovered, so that a failed open leaves the file unchanged.
    record: OnceLock<Arc<dyn DiskFile>>,
    extent: Mutex<Extent>,
}

impl SyncedExtent {
    /// Compares the log in `dir`, whose valid batches end at `end`, with its record. Changes no file.
    pub(super) fn verify(dir: &Path, disk: &dyn Disk, end: Position) -> Result<Self, LogOpenError> {
        let io = |source| LogOpenError::Io {
            path: dir.to_owned(),
            source,
        };
        let incomplete = |reason| LogOpenError::Incomplete {
            path: dir.to_owned(),
            reason,
        };
        let extent = Extent::read(dir, disk).map_err(io)?;
        let synced = extent.end;
        if end.file == synced.file && end.len < synced.len {
            return Err(incomplete(format!(
                "the valid data of {:016}{APPEND_SUFFIX} ends at byte {}, but {} bytes were synced",
                end.file, end.len, synced.len
            )));
        }
        let present = files::list_append_files(dir).map_err(io)?;
        let missing = if end == synced && synced.file > 0 {
            (extent.first_file..synced.file).find(|number| !present.contains_key(number))
        } else {
            (end.file < synced.file).then_some(synced.file)
        };
        if let Some(number) = missing {
            let reason = format!("the file {number:016}{APPEND_SUFFIX} is missing");
            return Err(incomplete(reason));
        }
        Ok(Self {
            record: OnceLock::new(),
            extent: Mutex::new(extent),
        })
    }

    /// Starts recording, for a recovered log whose oldest file is `first_file`.
    pub(super) fn start(&self, dir: &Path, disk: &dyn Disk, first_file: u64) -> io::Result<()> {
        let record = disk.create(&dir.join(RECORD_FILE))?;
        // The record must not name a file that a power failure can lose, and raft-engine does not sync the directory
        // after it creates its first file.
        sync_dir(dir)?;
        self.extent().first_file = first_file;
        self.record.get_or_init(|| record);
        Ok(())
    }

    fn extent(&self) -> MutexGuard<'_, Extent> {
        self.extent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the log has been synced up to `end`.
    pub(super) fn advance(&self, end: Position) -> io::Result<()> {
        let mut extent = self.extent();
        match self.record.get() {
            Some(record) if end > extent.end && end.has_batches() => {
                extent.end = end;
                extent.write(&**record)
            }
            _ => Ok(()),
        }
    }

    /// Records durably that the files up to this number are no longer needed.
    pub(super) fn release_through(&self, file: u64) -> io::Result<()> {
        let Some(record) = self.record.get() else {
            return Ok(());
        };
        let mut extent = self.extent();
        extent.first_file = extent.first_file.max(file + 1);
        extent.write(&**record)?;
        // The writer must not wait for this sync.
        drop(extent);
        record.sync()
    }
}

/// Makes an incomplete log open with the batches that precede the loss. Deletes the files after a missing one, so `dir`
/// must be a copy.
pub(crate) fn accept_loss(dir: &Path, disk: &dyn Disk) -> io::Result<()> {
    let first_file = Extent::read(dir, disk)?.first_file;
    let needed = files::list_append_files(dir)?.split_off(&first_file);
    let first_present = needed.keys().next().copied().unwrap_or(0);
    for (expected, (number, path)) in (first_present..).zip(needed) {
        if number != expected {
            disk.delete(&path)?;
        }
    }
    disk.create(&dir.join(RECORD_FILE))?.truncate(0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::PathBuf;

    use super::super::tests::{P0, entry, options};
    use super::super::{LogOptions, LogStore};
    use super::*;
    use crate::WorkMode;
    use crate::disk::RealDisk;

    fn open(dir: &Path) -> Result<LogStore, LogOpenError> {
        let options = LogOptions {
            work: WorkMode::Manual,
            ..options()
        };
        LogStore::open(dir, options)
    }

    /// Appends each entry to a file of its own.
    fn append(log: &LogStore, indexes: impl Iterator<Item = u64>) {
        for index in indexes {
            let entries = vec![entry(index, options().file_bytes as usize)];
            log.append(P0, entries, Box::new(drop));
            log.work();
        }
    }

    fn log_with_three_files() -> (tempfile::TempDir, Vec<PathBuf>) {
        let dir = tempfile::tempdir().unwrap();
        append(&open(dir.path()).unwrap(), 1..=3);
        let paths = files::list_append_files(dir.path()).unwrap();
        assert_eq!(paths.len(), 3);
        (dir, paths.into_values().collect())
    }

    fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = fs::read_dir(dir).unwrap().map(|e| e.unwrap().path());
        paths.map(|p| (p.clone(), fs::read(p).unwrap())).collect()
    }

    #[track_caller]
    fn assert_rejected_without_changes(dir: &Path) {
        let before = contents(dir);
        let error = open(dir).err();
        let is_incomplete = matches!(error, Some(LogOpenError::Incomplete { .. }));
        assert!(is_incomplete, "{error:?}");
        assert!(contents(dir) == before);
    }

    #[test]
    fn missing_file_or_truncation_is_detected() {
        let (dir, paths) = log_with_three_files();
        for path in &paths {
            let bytes = fs::read(path).unwrap();
            fs::remove_file(path).unwrap();
            assert_rejected_without_changes(dir.path());
            fs::write(path, bytes).unwrap();
        }
        let bytes = fs::read(&paths[2]).unwrap();
        for len in [0, tail::FILE_HEADER_LEN, bytes.len() / 2, bytes.len() - 1] {
            fs::write(&paths[2], &bytes[..len]).unwrap();
            assert_rejected_without_changes(dir.path());
        }
        fs::write(&paths[2], bytes).unwrap();
        assert_eq!(open(dir.path()).unwrap().bounds(P0), Some((1, 3)));
    }

    #[test]
    fn missing_middle_file_is_detected_without_a_record() {
        let (dir, paths) = log_with_three_files();
        fs::remove_file(dir.path().join(RECORD_FILE)).unwrap();
        fs::remove_file(&paths[1]).unwrap();
        assert_rejected_without_changes(dir.path());
    }

    #[test]
    fn record_that_an_older_release_has_not_updated_is_accepted() {
        let (dir, paths) = log_with_three_files();
        let outdated = fs::read(dir.path().join(RECORD_FILE)).unwrap();
        let log = open(dir.path()).unwrap();
        append(&log, 4..=5);
        log.purge_through(P0, 4);
        log.shrink();
        log.work();
        drop(log);
        assert!(!paths[2].exists());
        fs::write(dir.path().join(RECORD_FILE), outdated).unwrap();
        append(&open(dir.path()).unwrap(), 6..=6);
        assert_eq!(open(dir.path()).unwrap().bounds(P0), Some((5, 6)));
    }

    #[test]
    fn accepted_loss_retains_the_entries_before_it() {
        for (missing, bounds) in [(1, (1, 1)), (2, (1, 2))] {
            let (dir, paths) = log_with_three_files();
            fs::remove_file(&paths[missing]).unwrap();
            accept_loss(dir.path(), &RealDisk).unwrap();
            assert_eq!(open(dir.path()).unwrap().bounds(P0), Some(bounds));
        }
    }
}
