//! Where a backup is read from.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

/// A directory or object store from which a backup is read.
pub trait Source: Send + Sync {
    /// The path or URL for messages. File names are appended to it.
    fn location(&self) -> PathBuf;

    /// Opens a file for reading. May block the thread.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] if the file does not exist; otherwise the error of the file system or object store.
    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>>;
}

impl Source for PathBuf {
    fn location(&self) -> PathBuf {
        self.clone()
    }

    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(File::open(self.join(file))?))
    }
}
