//! A full backup: a backup set with one backup, to which nothing is added.
//!
//! Its destination starts empty, so writing it needs no permission to read, no conditional uploads and no hard links.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;

use super::manifest::Manifest;
use super::set::{BackupSet, Store};
use crate::backup::{BackupError, Source};

/// The object that completes a full backup.
pub const FULL_BACKUP_MANIFEST: &str = "manifests/000000000001";
/// The object that marks a full backup with gaps. Retention cannot use the manifest, because it may not read.
pub const INCOMPLETE_FILE: &str = "INCOMPLETE";
const INCOMPLETE_TEXT: &str = "This backup lacks tiered objects that could not be read.\n";

/// The store of a full backup, which creates objects unconditionally.
pub(super) struct FullBackupStore<'a>(pub(super) &'a dyn Store);

impl Source for FullBackupStore<'_> {
    fn location(&self) -> PathBuf {
        self.0.location()
    }

    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>> {
        self.0.open(file)
    }
}

impl Store for FullBackupStore<'_> {
    fn list(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        self.0.list(folder)
    }

    fn read_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        self.0.read_range(name, range)
    }

    fn write(&self, name: &str, bytes: Bytes, _may_replace: bool) -> io::Result<()> {
        self.0.write(name, bytes, true)
    }

    fn delete_object(&self, name: &str) -> io::Result<()> {
        self.0.delete_object(name)
    }
}

/// Writes the objects that precede the manifest of a full backup.
pub(super) fn write_markers(set: BackupSet<'_>, manifest: &Manifest) -> Result<(), BackupError> {
    set.create_marker(manifest.cluster, true)?;
    if manifest.gaps() > 0 {
        set.create(INCOMPLETE_FILE, INCOMPLETE_TEXT.into())?;
    }
    Ok(())
}
