//! A backup set in a directory. A file is synced under a temporary name and then renamed, or hard-linked if it
//! must not replace another.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::PathBuf;

use bytes::Bytes;
use levada_storage::disk::sync_dir;
use levada_storage::private;

use super::set::{Store, TEMPORARY_SUFFIX};

impl Store for PathBuf {
    fn list(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let mut found = BTreeMap::new();
        for entry in ignore_not_found(fs::read_dir(self.join(folder)))?
            .into_iter()
            .flatten()
        {
            let entry = entry?;
            if let Some(metadata) = ignore_not_found(entry.metadata())? {
                found.insert(
                    entry.file_name().to_string_lossy().into_owned(),
                    metadata.len(),
                );
            }
        }
        Ok(found)
    }

    fn read_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let mut file = File::open(self.join(name))?;
        file.seek(SeekFrom::Start(range.start))?;
        let mut bytes = Vec::new();
        file.take(range.end - range.start).read_to_end(&mut bytes)?;
        Ok(bytes.into())
    }

    fn write(&self, name: &str, bytes: Bytes, may_replace: bool) -> io::Result<()> {
        let path = self.join(name);
        let folder = path.parent().unwrap_or(self);
        if !folder.exists() {
            private::create_dir_all(self)?;
            // The folder inherits the permissions of the backup set's directory, because `new_file` derives a file's
            // group access from its folder.
            let mode = fs::metadata(self)?.mode();
            DirBuilder::new()
                .recursive(true)
                .mode(mode)
                .create(folder)?;
            sync_dir(&folder.join(".."))?;
        }
        let temporary = self.join(format!(
            "{name}.{:016x}{TEMPORARY_SUFFIX}",
            rand::random::<u64>()
        ));
        let mut file = private::new_file(&temporary)
            .create_new(true)
            .open(&temporary)?;
        let linked = file
            .write_all(&bytes)
            .and_then(|()| file.sync_all())
            .and_then(|()| {
                if may_replace {
                    fs::rename(&temporary, &path)
                } else {
                    fs::hard_link(&temporary, &path)
                }
            });
        ignore_not_found(fs::remove_file(&temporary))?;
        sync_dir(folder)?;
        linked
    }

    fn delete_object(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.join(name))
    }
}

fn ignore_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
