//! The names of the checkpoint files.
//!
//! ```text
//! pages/<partition>.manifest          the partition's checkpoint; replaced atomically
//! pages/<partition>-<number>.pages    immutable
//! index/                              sled; can be deleted at any time
//! ```

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use levada_types::PartitionId;

use crate::Cipher;
use crate::disk::Disk;

pub(super) const PAGES_DIR: &str = "pages";
pub(super) const INDEX_DIR: &str = "index";

/// The directory of the page files and manifests.
pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) cipher: Option<Arc<Cipher>>,
}

/// The files that one partition has in the directory.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) has_manifest: bool,
    pub(super) page_files: Vec<u64>,
}

impl Directory {
    pub(super) fn manifest_path(&self, partition: PartitionId) -> PathBuf {
        self.path.join(format!("{}.manifest", partition.0))
    }

    pub(super) fn page_file_path(&self, partition: PartitionId, number: u64) -> PathBuf {
        self.path
            .join(format!("{}-{number:010}.pages", partition.0))
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.disk.sync_dir(&self.path)
    }

    pub(super) fn delete(&self, path: &Path) -> io::Result<()> {
        if_exists(self.disk.delete(path)).map(drop)
    }
}

/// Lists the files in `path` by partition. A missing directory is empty.
pub(super) fn list(path: &Path) -> io::Result<BTreeMap<PartitionId, Listing>> {
    let mut found = BTreeMap::<_, Listing>::new();
    for entry in if_exists(std::fs::read_dir(path))?.into_iter().flatten() {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        if let Some(Ok(partition)) = name.strip_suffix(".manifest").map(str::parse) {
            found
                .entry(PartitionId(partition))
                .or_default()
                .has_manifest = true;
        } else if let Some((partition, number)) = name
            .strip_suffix(".pages")
            .and_then(|stem| stem.split_once('-'))
            && let (Ok(partition), Ok(number)) = (partition.parse(), number.parse())
        {
            found
                .entry(PartitionId(partition))
                .or_default()
                .page_files
                .push(number);
        }
    }
    Ok(found)
}

pub(super) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
