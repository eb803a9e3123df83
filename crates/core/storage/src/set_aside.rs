//! Quarantines the contents of a damaged data directory by moving them into a subdirectory. The directory itself is not
//! renamed, because it may be a mount point, and its parent may not be writable.
//!
//! ```text
//! set-aside/    while the contents are being moved
//! damaged-N/    after the move has finished
//! ```
//!
//! The node's identity file is moved first, after which the directory belongs to no node. If the move is interrupted,
//! the next start resumes it. Used only by `identity`.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};

use crate::disk::sync_dir;
use crate::private;

const IN_PROGRESS_DIR: &str = "set-aside";
const DAMAGED_DIR_PREFIX: &str = "damaged-";
/// Maximum number of `damaged-N` subdirectories. The operator must delete them.
const DAMAGED_DIRS_MAX: u32 = 100;

/// Whether an entry of a data directory is `set-aside` or `damaged-N`.
pub(crate) fn is_quarantine_dir(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name == IN_PROGRESS_DIR || name.starts_with(DAMAGED_DIR_PREFIX)
}

/// Starts the quarantine by moving `first`, the node's identity file.
pub(crate) fn start(dir: &Path, first: &str) -> io::Result<()> {
    next_damaged_dir(dir)?;
    private::create_dir_within(dir, IN_PROGRESS_DIR)?;
    let in_progress = dir.join(IN_PROGRESS_DIR);
    std::fs::rename(dir.join(first), in_progress.join(first))?;
    sync_dir(&in_progress)?;
    sync_dir(dir)
}

/// Whether a quarantine was started and has not finished.
pub(crate) fn is_in_progress(dir: &Path, first: &str) -> io::Result<bool> {
    dir.join(IN_PROGRESS_DIR).join(first).try_exists()
}

/// Moves all entries into the quarantine directory, except those for which `stays` returns true.
pub(crate) fn move_all(dir: &Path, stays: &dyn Fn(&OsStr) -> bool) -> io::Result<()> {
    let in_progress = dir.join(IN_PROGRESS_DIR);
    for name in entries_to_move(dir, stays)? {
        let from = dir.join(&name);
        match std::fs::rename(&from, in_progress.join(&name)) {
            Err(e) if is_mount_point_error(&e) => quarantine_mount_point(&from, stays)?,
            moved => moved?,
        }
    }
    sync_dir(&in_progress)?;
    sync_dir(dir)
}

/// Finishes the quarantine. Returns the `damaged-N` subdirectory that holds the contents.
pub(crate) fn end(dir: &Path) -> io::Result<PathBuf> {
    let done = next_damaged_dir(dir)?;
    std::fs::rename(dir.join(IN_PROGRESS_DIR), &done)?;
    sync_dir(dir)?;
    Ok(done)
}

/// Handles an entry that is itself a mount point: it stays, and its contents are moved into a subdirectory of it.
fn quarantine_mount_point(dir: &Path, stays: &dyn Fn(&OsStr) -> bool) -> io::Result<()> {
    // Leave a mounted file alone, because the node did not create it. An empty directory has nothing to move.
    if !dir.is_dir()
        || entries_to_move(dir, stays)?.is_empty() && !dir.join(IN_PROGRESS_DIR).try_exists()?
    {
        return Ok(());
    }
    private::create_dir_within(dir, IN_PROGRESS_DIR)?;
    move_all(dir, stays)?;
    end(dir).map(drop)
}

fn is_mount_point_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ResourceBusy | io::ErrorKind::CrossesDevices
    )
}

fn entries_to_move(dir: &Path, stays: &dyn Fn(&OsStr) -> bool) -> io::Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name();
        if !stays(&name) && !is_quarantine_dir(&name) {
            names.push(name);
        }
    }
    Ok(names)
}

fn next_damaged_dir(dir: &Path) -> io::Result<PathBuf> {
    for n in 1..=DAMAGED_DIRS_MAX {
        let path = dir.join(format!("{DAMAGED_DIR_PREFIX}{n}"));
        if !path.try_exists()? {
            return Ok(path);
        }
    }
    Err(io::Error::other(format!(
        "the data directory already contains {DAMAGED_DIRS_MAX} damaged-* directories from earlier recoveries; delete those you no longer need"
    )))
}
