//! The index that finds a page of a partition's checkpoint by its ID, in sled (ADR 3).
//!
//! It lets a checkpoint and an incoming snapshot reuse the pages that are already on the disk. It is derived from the
//! page files: built when a partition first needs it, and built again after any error. Every page that it finds is read
//! and verified, so a wrong or missing entry costs only a copy of that page.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;

use levada_types::PartitionId;
use prost::Message;

use super::file::Extent;
use super::manifest::Checkpoint;
use super::page::{Page, PageId};
use super::pages::{Location, PageRef};
use crate::disk::remove_dir;
use crate::{Cipher, private};

#[derive(Message)]
struct Entry {
    #[prost(uint64, tag = "1")]
    file: u64,
    #[prost(message, required, tag = "2")]
    extent: Extent,
}

pub(super) struct PageIndex {
    path: PathBuf,
    cipher: Option<Arc<Cipher>>,
    db: Option<sled::Db>,
    /// The partitions whose pages are in `db`.
    indexed: BTreeSet<PartitionId>,
    /// Set by an error, so that the index is built at most once for each checkpoint.
    has_failed: bool,
}

impl PageIndex {
    pub(super) fn new(path: PathBuf, cipher: Option<Arc<Cipher>>) -> Self {
        Self {
            path,
            cipher,
            db: None,
            indexed: BTreeSet::new(),
            has_failed: false,
        }
    }

    /// Reads the page with this ID, if `checkpoint` has an intact one.
    pub(super) fn find(
        &mut self,
        partition: PartitionId,
        checkpoint: &Checkpoint,
        id: &PageId,
    ) -> Option<(Location, Page)> {
        if checkpoint.files.is_empty() || self.has_failed {
            return None;
        }
        let value = self.call(|index, db| {
            if index.indexed.insert(partition) {
                checkpoint
                    .pages
                    .0
                    .iter()
                    .try_for_each(|page| index.insert(db, partition, page))?;
            }
            db.get(index.key(partition, id))
        })??;
        let Entry { file, extent } = Entry::decode(&value[..]).ok()?;
        let file = &checkpoint
            .files
            .get(&file)
            .filter(|usage| !usage.file.is_damaged())?
            .file;
        let page = Page(file.read(extent).ok()?);
        (page.id() == *id).then(|| (Location::File(file.clone(), extent), page))
    }

    /// Follows the commit of a checkpoint.
    pub(super) fn update(&mut self, partition: PartitionId, old: &Checkpoint, new: &Checkpoint) {
        if self.indexed.contains(&partition) {
            self.call(|index, db| {
                difference(old, new)
                    .try_for_each(|page| db.remove(index.key(partition, &page.id)).map(drop))?;
                difference(new, old).try_for_each(|page| index.insert(db, partition, page))
            });
        }
        self.has_failed = false;
    }

    fn insert(&self, db: &sled::Db, partition: PartitionId, page: &PageRef) -> sled::Result<()> {
        let Some((file, extent)) = page.stored_at() else {
            return Ok(());
        };
        let entry = Entry {
            file: file.number,
            extent,
        };
        db.insert(self.key(partition, &page.id), entry.encode_to_vec())
            .map(drop)
    }

    /// With encryption, the ID is encrypted too, because it could confirm a guess of the page's contents.
    fn key(&self, partition: PartitionId, id: &PageId) -> Vec<u8> {
        let encrypted = self
            .cipher
            .as_ref()
            .map(|cipher| cipher.encrypt_deterministically(b"page ID", id));
        [
            &partition.0.to_be_bytes(),
            encrypted.as_deref().unwrap_or(id),
        ]
        .concat()
    }

    /// Runs `call` on the database, which is created if necessary. An error or a panic discards the database.
    fn call<T>(&mut self, call: impl FnOnce(&mut Self, &sled::Db) -> sled::Result<T>) -> Option<T> {
        let result = catch_unwind(AssertUnwindSafe(|| {
            let db = self.db.take().map_or_else(|| self.create(), Ok)?;
            let result = call(self, &db)?;
            self.db = Some(db);
            sled::Result::Ok(result)
        }));
        let error = match result {
            Ok(Ok(result)) => return Some(result),
            Ok(Err(error)) => error.to_string(),
            Err(panic) => crate::fatal::panic_text(&*panic),
        };
        tracing::warn!(
            error,
            "the index of checkpoint pages failed, and will be rebuilt"
        );
        self.indexed.clear();
        self.has_failed = true;
        None
    }

    fn create(&self) -> sled::Result<sled::Db> {
        remove_dir(&self.path)?;
        private::create_dir(&self.path)?;
        let db = sled::open(&self.path)?;
        private::restrict_entries(&self.path);
        Ok(db)
    }
}

/// The pages of `a` that `b` does not have at the same location.
fn difference<'a>(a: &'a Checkpoint, b: &'a Checkpoint) -> impl Iterator<Item = &'a PageRef> {
    let location = |page: &PageRef| page.stored_at().map(|(file, extent)| (file.number, extent));
    let mut others = b.pages.0.iter().peekable();
    a.pages.0.iter().filter(move |page| {
        while others
            .next_if(|other| other.first_key < page.first_key)
            .is_some()
        {}
        others
            .peek()
            .is_none_or(|other| location(other) != location(page))
    })
}

#[cfg(test)]
impl PageIndex {
    pub(super) fn inject_error(&mut self) {
        self.call(|_, _| Err::<(), _>(sled::Error::Unsupported("injected".to_owned())));
    }
}
