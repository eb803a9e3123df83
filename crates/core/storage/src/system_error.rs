//! Distinguishes errors of the operating system from damage, without reading error messages.
//!
//! Only stored bytes that are missing or fail validation are damage. A node quarantines damaged data, so a lack of space,
//! descriptors or permissions must never count as damage.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use crate::disk::sync_dir;

/// How long to wait for a store's lock. The threads and tasks of a closed store release it when they end.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
/// There is no notification when a file lock is released, so it is polled at this interval.
pub(crate) const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Whether an error of reading stored data means that the data is corrupt, truncated or missing.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound
    )
}

/// Checks that the process can open files, start a thread, and write to `dir` durably.
///
/// sled and raft-engine panic on corrupt files, but also when one of these operations fails. A panic has no type, so it
/// counts as damage only if this check passes.
pub(crate) fn check_system(dir: &Path) -> io::Result<()> {
    levada_descriptors::check_available()?;
    std::thread::Builder::new().spawn(|| ())?;
    let path = dir.join("write-check");
    let mut file = File::create(&path)?;
    let written = file.write_all(b"\n").and_then(|()| file.sync_all());
    written.and(fs::remove_file(path))?;
    sync_dir(dir)
}

/// Waits until a store's lock file is free. sled and raft-engine report a held lock only as text.
pub(crate) fn wait_until_unlocked(path: &Path) -> io::Result<()> {
    match lock_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        // Unlock explicitly, because a child process that is starting may share the descriptor.
        file => file?.unlock(),
    }
}

/// Locks a file or a directory, after waiting briefly for its previous owner.
pub(crate) fn lock_file(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                std::thread::sleep(LOCK_POLL_INTERVAL);
            }
            Err(TryLockError::WouldBlock) => {
                let message = "the directory is in use by another process; stop that process first";
                return Err(io::Error::new(ErrorKind::ResourceBusy, message));
            }
        }
    }
}
