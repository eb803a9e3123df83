//! Where large entries are on disk, so that blocks can refer to their payloads instead of copying them (ADR 75).
//!
//! The block store retains a log file by creating a hard link to it. The log never recycles a file that has such a link.

use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;

use super::spares::Spares;
use crate::disk::Disk;

/// Minimum size of an entry whose location is tracked. Linking to smaller entries would need too many disk reads per
/// block.
const TRACKED_ENTRY_BYTES_MIN: usize = 8 << 10;
/// The share of a file, in percent, that payloads must fill for the file to be worth retaining.
const PAYLOAD_PERCENT_MIN: u64 = 75;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Tracks the files of raft-engine's append queue, and the spare files that are retained for reuse.
pub(super) struct LogFiles {
    file_bytes: u64,
    pub(super) spares: Spares,
    /// The number of log files in use, excluding spare files.
    pub(super) count: AtomicU64,
    /// Serializes hard-linking a file with recycling it, so that a linked file is never overwritten.
    link_lock: Arc<Mutex<()>>,
    last_write: Mutex<Option<(Arc<LogFile>, Range<u64>)>>,
}

impl LogFiles {
    pub(super) fn new(file_bytes: u64, spares: Spares) -> Self {
        Self {
            file_bytes,
            spares,
            count: AtomicU64::new(0),
            link_lock: Arc::default(),
            last_write: Mutex::default(),
        }
    }

    /// Describes a file that was opened for writing.
    pub(super) fn track_opened_file(&self, path: &Path) -> Arc<LogFile> {
        Arc::new(LogFile {
            id: rand::random(),
            target_bytes: self.file_bytes,
            path: path.to_owned(),
            link_lock: self.link_lock.clone(),
            payload_bytes: AtomicU64::new(0),
        })
    }

    pub(super) fn record_write(&self, file: &Arc<LogFile>, range: Range<u64>) {
        *lock(&self.last_write) = Some((file.clone(), range));
    }

    /// The file and offset of the last write, provided that it was `len` bytes long.
    pub(super) fn last_write(&self, len: usize) -> Option<(Arc<LogFile>, u64)> {
        let (file, range) = lock(&self.last_write).take()?;
        (range.end - range.start == len as u64).then_some((file, range.start))
    }

    /// The total size of the log files, counting each at its target size.
    pub(super) fn bytes(&self) -> u64 {
        self.count.load(Relaxed).saturating_mul(self.file_bytes)
    }

    /// Counts a new log file, and renames a spare file to its path if there is one.
    pub(super) fn add(&self, path: &Path) {
        self.spares.rename_spare_to(path);
        self.count.fetch_add(1, Relaxed);
    }

    /// Removes a purged file. It becomes a spare unless blocks refer to it.
    pub(super) fn remove(&self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        let _guard = lock(&self.link_lock);
        self.count.fetch_sub(1, Relaxed);
        if !has_hard_link(path)? && self.spares.push(path) {
            return Ok(());
        }
        disk.delete(path)
    }
}

/// Whether the file has hard links from both the log and the block store.
pub(crate) fn has_hard_link(path: &Path) -> io::Result<bool> {
    Ok(std::fs::metadata(path)?.nlink() > 1)
}

/// A Raft log file that this process has appended to.
#[derive(Debug)]
pub(crate) struct LogFile {
    pub(crate) id: u64,
    /// The size at which the log moves on to the next file.
    pub(crate) target_bytes: u64,
    path: PathBuf,
    link_lock: Arc<Mutex<()>>,
    /// Total size of the record payloads in this file that blocks can refer to (those with an [`Origin`]).
    payload_bytes: AtomicU64,
}

impl LogFile {
    /// Whether payloads fill most of the file's first `len` bytes.
    pub(crate) fn is_mostly_payloads(&self, len: u64) -> bool {
        self.payload_bytes.load(Relaxed) * 100 >= len * PAYLOAD_PERCENT_MIN
    }

    /// Creates a hard link. Fails with `NotFound` if the file has been purged.
    pub(crate) fn link(&self, disk: &dyn Disk, to: &Path) -> io::Result<()> {
        let _guard = lock(&self.link_lock);
        disk.link(&self.path, to)?;
        if has_hard_link(&self.path).unwrap_or(false) {
            return Ok(());
        }
        disk.delete(to)?;
        Err(io::Error::other(
            "the file system does not report the number of hard links",
        ))
    }
}

/// Where an entry's stored bytes are. They are encrypted if the log is.
#[derive(Clone, Debug)]
pub(crate) struct Location {
    pub(crate) file: Arc<LogFile>,
    pub(crate) offset: u64,
    pub(crate) len: u32,
    pub(crate) index: u64,
}

/// A large entry whose location on disk is tracked. The location is known once the entry is synced, which can be after
/// it is applied.
#[derive(Debug, Default)]
pub(crate) struct TrackedEntry {
    state: Mutex<EntryState>,
    synced: Condvar,
}

#[derive(Debug, Default)]
struct EntryState {
    location: Option<Location>,
    payload_bytes: u64,
}

impl TrackedEntry {
    pub(super) fn for_large_entry(bytes: &Bytes) -> Option<Arc<Self>> {
        (bytes.len() >= TRACKED_ENTRY_BYTES_MIN).then(Arc::default)
    }

    pub(super) fn set_location(&self, location: Location) {
        let mut state = lock(&self.state);
        location
            .file
            .payload_bytes
            .fetch_add(state.payload_bytes, Relaxed);
        state.location = Some(location);
        self.synced.notify_all();
    }

    /// Blocks the thread until the entry is synced, or for `timeout`.
    pub(crate) fn location(&self, timeout: Duration) -> Option<Location> {
        let waited = self
            .synced
            .wait_timeout_while(lock(&self.state), timeout, |state| {
                state.location.is_none() && !timeout.is_zero()
            });
        waited
            .unwrap_or_else(PoisonError::into_inner)
            .0
            .location
            .clone()
    }

    fn count_payload(&self, bytes: u64) {
        let mut state = lock(&self.state);
        state.payload_bytes += bytes;
        if let Some(location) = &state.location {
            location.file.payload_bytes.fetch_add(bytes, Relaxed);
        }
    }
}

/// A large entry that is still in memory.
pub struct CachedEntry {
    pub(super) bytes: Bytes,
    pub(super) tracked: Arc<TrackedEntry>,
}

impl CachedEntry {
    /// Locates `payload`, which must be the last field of the record at `position`, within this entry. Returns `None`
    /// unless `payload` is a slice of this entry's own buffer.
    pub fn origin(&self, position: u64, payload: &[u8]) -> Option<Origin> {
        let start = payload
            .as_ptr()
            .addr()
            .checked_sub(self.bytes.as_ptr().addr())?;
        let end = start
            .checked_add(payload.len())
            .filter(|end| *end <= self.bytes.len())?;
        let range = start.try_into().ok()?..end.try_into().ok()?;
        self.tracked.count_payload(payload.len() as u64);
        Some(Origin {
            position,
            entry: self.tracked.clone(),
            range,
        })
    }
}

/// The byte range of a Raft log entry that holds a record's payload. The payload is the last field of the record.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The record's position.
    pub position: u64,
    pub(crate) entry: Arc<TrackedEntry>,
    pub(crate) range: Range<u32>,
}
