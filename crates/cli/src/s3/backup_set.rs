//! A bucket prefix as the store of a backup set.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use bytes::Bytes;
use levada_server::backup::incremental::Store;
use object_store::{ObjectStoreExt as _, PutMode};

use super::Bucket;

impl Store for Bucket {
    fn list(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let listed = self.wait(self.store.list_with_delimiter(Some(&self.key(folder))))?;
        let folders = listed.common_prefixes.into_iter().map(|key| (key, 0));
        let objects = listed
            .objects
            .into_iter()
            .map(|object| (object.location, object.size));
        // Consoles represent an empty folder as an object with the folder's name.
        let entries = folders
            .chain(objects)
            .filter(|(key, _)| *key != self.prefix);
        Ok(entries
            .filter_map(|(key, size)| Some((key.filename()?.to_owned(), size)))
            .collect())
    }

    fn read_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        self.wait(self.store.get_range(&self.key(name), range))
    }

    fn write(&self, name: &str, bytes: Bytes, may_replace: bool) -> io::Result<()> {
        let key = self.key(name);
        let mode = if may_replace {
            PutMode::Overwrite
        } else {
            PutMode::Create
        };
        self.wait(self.store.put_opts(&key, bytes.into(), mode.into()))
            .map(drop)
    }

    fn delete_object(&self, name: &str) -> io::Result<()> {
        self.wait(self.store.delete(&self.key(name)))
    }
}

impl Bucket {
    fn wait<T>(&self, request: impl Future<Output = object_store::Result<T>>) -> io::Result<T> {
        self.runtime
            .block_on(request)
            .map_err(|error| self.location.io_error(&error))
    }
}
