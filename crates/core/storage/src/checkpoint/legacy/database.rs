//! Reads and writes the sled database of releases up to 0.4.0.
//!
//! A partition has two *generations*, each in its own tree. A save overwrites the older one, and writes its manifest last.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use levada_types::PartitionId;
use levada_types::rows::Row;
use sled::{Db, Tree};

use super::difference::Difference;
use super::row::{self, MANIFEST_KEY, Manifest, ROW_PREFIX, RowsCrc};
use super::sync::DirectorySync;
use super::{cache, leftovers};
use crate::Cipher;
use crate::checkpoint::directory::if_exists;
use crate::checkpoint::error::corrupt;
use crate::checkpoint::{CheckpointError, CheckpointMeta};
use crate::disk::{remove_dir, sync_dir};
use crate::system_error::{check_system, wait_until_unlocked};

const CACHE_BYTES: u64 = 32 << 20;
const TREE_PREFIX: u8 = b'p';

pub(super) struct Database {
    dir: PathBuf,
    cipher: Option<Arc<Cipher>>,
    db: Handle,
    files: DirectorySync,
}

/// Dropping the last handle flushes, which may panic if files are damaged.
struct Handle(Option<Db>);

impl Drop for Handle {
    fn drop(&mut self) {
        drop(catch_unwind(AssertUnwindSafe(|| drop(self.0.take()))));
    }
}

/// Runs calls to the database in `dir`, and classifies their error or panic.
fn call_sled<T>(dir: &Path, call: impl FnOnce() -> sled::Result<T>) -> Result<T, CheckpointError> {
    let after_panic = |reason: String| check_system(dir).err().unwrap_or_else(|| corrupt(reason));
    let error = match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(sled::Error::Io(error))) => error,
        // This is also how sled reports a panic of its own threads.
        Ok(Err(error @ sled::Error::ReportableBug(_))) => after_panic(error.to_string()),
        Ok(Err(error)) => corrupt(error.to_string()),
        Err(panic) => after_panic(crate::fatal::panic_text(&*panic)),
    };
    Err(CheckpointError::from_read(&dir.join("db"), &error))
}

/// Deletes the database, starting with the file that marks its existence.
pub(super) fn delete(dir: &Path) -> io::Result<()> {
    wait_until_unlocked(&dir.join("db"))?;
    if if_exists(fs::remove_file(dir.join("db")))?.is_some() {
        sync_dir(dir)?;
    }
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        if name == "conf" || name.to_string_lossy().starts_with("snap.") {
            fs::remove_file(dir.join(name))?;
        }
    }
    remove_dir(&dir.join("blobs"))
}

impl Database {
    pub(super) fn open(dir: &Path, cipher: Option<Arc<Cipher>>) -> Result<Self, CheckpointError> {
        let mut files = DirectorySync::new(dir);
        let db = call_sled(dir, || {
            // sled's recovery discards all data after a file that it fails to open.
            levada_descriptors::check_available()?;
            wait_until_unlocked(&dir.join("db"))?;
            leftovers::delete(dir)?;
            // sled's recovery records the length of its file, so that length must be durable.
            files.sync()?;
            sled::Config::new()
                .path(dir)
                .cache_capacity(CACHE_BYTES)
                .flush_every_ms(None)
                .open()
        })?;
        crate::private::restrict_entries(dir);
        #[cfg(target_os = "linux")]
        super::sync::write_blobs_synchronously(dir);
        Ok(Self {
            dir: dir.to_owned(),
            cipher,
            db: Handle(Some(db)),
            files,
        })
    }

    fn call<T>(&self, call: impl FnOnce(&Db) -> sled::Result<T>) -> Result<T, CheckpointError> {
        call_sled(&self.dir, || {
            call(
                self.db
                    .0
                    .as_ref()
                    .ok_or_else(|| io::Error::other("the database is closed"))?,
            )
        })
    }

    pub(super) fn partitions(&self) -> std::collections::BTreeSet<PartitionId> {
        let names = self.db.0.iter().flat_map(Db::tree_names);
        let partition = |name: sled::IVec| match *name {
            [TREE_PREFIX, a, b, c, d, _] => Some(PartitionId(u32::from_be_bytes([a, b, c, d]))),
            _ => None,
        };
        names.filter_map(partition).collect()
    }

    pub(super) fn disk_bytes(&self) -> Result<u64, CheckpointError> {
        self.call(Db::size_on_disk)
    }

    /// The trees of a partition, the older generation first. One without a readable manifest counts as the older.
    fn generations(
        &self,
        partition: PartitionId,
    ) -> Result<[(Tree, Option<Manifest>); 2], CheckpointError> {
        let [a, b] = tree_names(partition).map(|name| {
            let tree = self.call(|db| db.open_tree(name))?;
            let stored = match self.call(|_| tree.get(MANIFEST_KEY)) {
                Err(error) if error.is_damage() => None,
                stored => stored?,
            };
            Ok::<_, CheckpointError>((tree, stored.and_then(|bytes| Manifest::decode(&bytes).ok())))
        });
        let mut generations = [a?, b?];
        generations
            .sort_by_key(|(_, manifest)| manifest.as_ref().map(|m| (m.meta.applied_index, m.save)));
        Ok(generations)
    }

    /// The applied index of a partition's newest generation; 0 if it has none.
    pub(super) fn applied_index(&self, partition: PartitionId) -> Result<u64, CheckpointError> {
        let [_, (_, newest)] = self.generations(partition)?;
        Ok(newest.map_or(0, |manifest| manifest.meta.applied_index))
    }

    /// Loads the newest intact generation whose applied index exceeds `index`.
    pub(super) fn load_after(
        &self,
        partition: PartitionId,
        index: u64,
    ) -> Result<Option<(CheckpointMeta, Vec<Row>)>, CheckpointError> {
        let mut result = Ok(None);
        for (tree, manifest) in self.generations(partition)?.into_iter().rev() {
            let Some(manifest) = manifest.filter(|manifest| manifest.meta.applied_index > index)
            else {
                continue;
            };
            match self.call(|_| self.read_rows(partition, &tree, &manifest)) {
                Err(error) if error.is_damage() => result = Err(error),
                rows => return Ok(Some((manifest.meta, rows?))),
            }
        }
        result
    }

    fn read_rows(
        &self,
        partition: PartitionId,
        tree: &Tree,
        manifest: &Manifest,
    ) -> sled::Result<Vec<Row>> {
        let (mut rows, mut crc) = (Vec::new(), RowsCrc::default());
        for stored in cache::scan(tree, ROW_PREFIX) {
            let (key, value) = stored?;
            let (key, value) = row::decode(&key, &value).map_err(corrupt)?;
            crc.add(&key, &value);
            rows.push(match &self.cipher {
                Some(cipher) => {
                    row::decrypt(cipher, partition, &key, &value).map_err(io::Error::from)?
                }
                None => (key, value),
            });
        }
        if (rows.len() as u64, crc.value()) != (manifest.count, manifest.rows_crc) {
            return Err(corrupt("the checkpoint's rows do not match its manifest").into());
        }
        Ok(rows)
    }

    pub(super) fn save(
        &mut self,
        partition: PartitionId,
        meta: &CheckpointMeta,
        mut rows: Vec<Row>,
    ) -> Result<(), CheckpointError> {
        if let Some(cipher) = &self.cipher {
            rows.iter_mut()
                .for_each(|row| *row = row::encrypt(cipher, partition, row));
            rows.sort_unstable();
        }
        let mut crc = RowsCrc::default();
        rows.iter().for_each(|(key, value)| crc.add(key, value));
        let [(older, _), (_, newest)] = self.generations(partition)?;
        let manifest = Manifest {
            save: newest.map_or(0, |newest| newest.save) + 1,
            meta: meta.clone(),
            count: rows.len() as u64,
            rows_crc: crc.value(),
        };
        self.call(|db| {
            let mut last = Difference::between(&older, &rows)?.write(db, &older, &rows)?;
            last.insert(MANIFEST_KEY, manifest.encode());
            older.apply_batch(last)
        })?;
        self.flush()
    }

    pub(super) fn remove(&mut self, partition: PartitionId) -> Result<(), CheckpointError> {
        self.call(|db| {
            tree_names(partition)
                .into_iter()
                .try_for_each(|name| db.drop_tree(name).map(drop))
        })?;
        self.flush()
    }

    /// sled's own flush does not make everything durable.
    fn flush(&mut self) -> Result<(), CheckpointError> {
        self.call(|db| db.flush())?;
        self.files
            .sync()
            .map_err(CheckpointError::system(&self.dir))
    }
}

fn tree_names(partition: PartitionId) -> [[u8; 6]; 2] {
    let [a, b, c, d] = partition.0.to_be_bytes();
    b"AB".map(|generation| [TREE_PREFIX, a, b, c, d, generation])
}
