//! Reads the signing key's files, and writes them atomically.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Maximum file size. A key has 1.7 KiB and a generated certificate 1 KiB; an operator's file may contain a chain.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// A file that cannot be read or written.
#[derive(Debug, Error)]
#[error("{path}: {error}")]
pub struct FileError {
    /// The file.
    path: PathBuf,
    /// The I/O error.
    error: io::Error,
}

/// Reads a file, or returns `None` if it does not exist.
pub(super) fn read(path: &Path) -> Result<Option<String>, FileError> {
    match File::open(path).and_then(|file| levada_types::read_text_from(file, FILE_BYTES_MAX)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError {
            path: path.to_owned(),
            error,
        }),
    }
}

/// Atomically creates a file unless it exists, and returns its content, which a concurrent process may have written
/// first.
pub(super) fn create_if_missing(path: &Path, text: &str, mode: u32) -> Result<String, FileError> {
    let failed = |error| FileError {
        path: path.to_owned(),
        error,
    };
    let directory = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory).map_err(failed)?;
    let unique = rand::random::<u64>();
    let temporary = path.with_extension(format!("{unique:016x}.tmp"));
    let written = (|| {
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        // The link fails if the file exists, so the first writer wins.
        match std::fs::hard_link(&temporary, path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        File::open(directory)?.sync_all()
    })();
    let removed = std::fs::remove_file(&temporary);
    written.map_err(failed)?;
    removed.map_err(failed)?;
    read(path)?.ok_or_else(|| failed(ErrorKind::NotFound.into()))
}
