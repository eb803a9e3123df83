//! Makes sled's files durable.
//!
//! sled's flush does not sync the size and extents of `db`. It never syncs its configuration, or the files in `blobs`
//! that hold large pages. Its recovery discards everything that was written after a lost blob.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::checkpoint::directory::if_exists;

/// Syncs a sled directory.
pub(super) struct DirectorySync {
    dir: PathBuf,
    /// The size and modification time of each existing blob when it was synced. A concurrent write changes them.
    synced_blobs: BTreeMap<OsString, (u64, SystemTime)>,
}

impl DirectorySync {
    pub(super) fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            synced_blobs: BTreeMap::new(),
        }
    }

    /// Syncs everything that sled has written. Blobs come first, because `db` refers to them.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.sync_blobs()?;
        ["blobs", "conf", "db", ""]
            .into_iter()
            .try_for_each(|name| sync_path(&self.dir.join(name)))
    }

    fn sync_blobs(&mut self) -> io::Result<()> {
        let Some(entries) = if_exists(fs::read_dir(self.dir.join("blobs")))? else {
            return Ok(());
        };
        let mut synced = BTreeMap::new();
        for entry in entries {
            let entry = entry?;
            // sled removes obsolete blobs in the background.
            let Some(metadata) = if_exists(entry.metadata())? else {
                continue;
            };
            let (name, version) = (entry.file_name(), (metadata.len(), metadata.modified()?));
            if self.synced_blobs.get(&name) != Some(&version) {
                // sled creates its files with the process's umask.
                crate::private::restrict_permissions(&self.dir.join("blobs"), &[&name]);
                sync_path(&entry.path())?;
            }
            synced.insert(name, version);
        }
        self.synced_blobs = synced;
        Ok(())
    }
}

/// Makes writes to new blobs synchronous, like `chattr +S`, if the file system supports it.
///
/// sled can delete a page's old blob while a checkpoint is being written, so the new blob must be durable by then.
#[cfg(target_os = "linux")]
pub(super) fn write_blobs_synchronously(dir: &Path) {
    use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

    let set_flag = || -> io::Result<()> {
        let blobs = File::open(dir.join("blobs"))?;
        Ok(ioctl_setflags(
            &blobs,
            ioctl_getflags(&blobs)? | IFlags::SYNC,
        )?)
    };
    if let Err(error) = set_flag() {
        tracing::info!(%error, "failed to enable synchronous writes for large checkpoint pages of the rollback copy");
    }
}

fn sync_path(path: &Path) -> io::Result<()> {
    if_exists(File::open(path))?.map_or(Ok(()), |file| file.sync_all())
}
