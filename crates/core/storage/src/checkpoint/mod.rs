//! Checkpoints: the last two consistent sets of metadata rows of each partition, in sled.
//!
//! Each of the two is called a *generation*, and has its own sled tree. Saving a checkpoint overwrites the older
//! generation, writes a manifest last, and flushes before it returns.
//! The changed rows are written as one atomic batch, unless there are too many. A load uses the newest generation if
//! all its checksums match, and otherwise the previous one. A crash during a save, or one corrupt row, therefore costs
//! only a longer log replay. The newest generation is the one with the highest applied index, not the one saved last,
//! because a checkpoint captured earlier may be saved later.
//!
//! sled is beta software, so everything that it returns is verified, and a panic in any call is caught. After a panic
//! the store reports that it is unusable, and the node can quarantine its data and replicate from its peers (ADR 3).
//! All methods block the thread, so async callers must run them on a blocking thread.

mod cache;
mod difference;
mod leftovers;
mod rewrite;
mod row;
mod scan;
mod scrub;
mod sync;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use levada_types::PartitionId;
use sled::{Db, IVec, Tree};

pub(crate) use rewrite::scratch_dir;
pub use scrub::{Capture, Throttle};

use difference::{Difference, Row, sort_rows};
use row::{MANIFEST_KEY, Manifest, ROW_PREFIX, RowsCrc};
use sync::DirectorySync;

use crate::cipher::{Cipher, CipherError};
use crate::system_error::{check_system, is_damage, wait_until_unlocked};

/// Size of sled's page cache. It is small, because client requests never read checkpoints.
const SLED_CACHE_BYTES: u64 = 32 << 20;
const GENERATIONS: [u8; 2] = *b"AB";
const TREE_PREFIX: u8 = b'p';

/// Waits until the store in `dir` is closed. sled's background threads finish their writes after the close returns.
fn wait_until_closed(dir: &Path) -> io::Result<()> {
    wait_until_unlocked(&dir.join("db"))
}

/// The metadata of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointMeta {
    /// Index of the last log entry that the rows include.
    pub applied_index: u64,
    /// Additional metadata, in a format chosen by the caller.
    pub opaque: Bytes,
}

/// Which of a partition's two stored checkpoints was loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Generation {
    /// The newer checkpoint was loaded.
    Newest,
    /// The older checkpoint was loaded, because the newer one is damaged.
    Previous {
        /// Why the newer checkpoint was rejected.
        reason: String,
    },
}

/// A checkpoint that was verified completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The checkpoint's metadata.
    pub meta: CheckpointMeta,
    /// The checkpoint's rows, sorted by key.
    pub rows: Vec<(Bytes, Bytes)>,
    /// Whether this is the partition's newest checkpoint, or the previous one as a fallback.
    pub generation: Generation,
}

/// The numbers of rows that [`CheckpointStore::save`] wrote, left unchanged and deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckpointWriteStats {
    /// Rows that were missing from, or different in, the checkpoint that was overwritten.
    pub written: usize,
    /// Rows that were unchanged.
    pub unchanged: usize,
    /// Rows that were deleted.
    pub removed: usize,
}

/// Why a checkpoint can't be saved or loaded. Each message says what to do.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CheckpointError {
    /// sled can't be opened, has reported corruption, or has panicked.
    #[error(
        "the checkpoints in {path} are unusable ({reason}); in a cluster, move the data directory aside and restart to replicate from the other nodes; restore a single node from a backup"
    )]
    Unusable {
        /// The directory.
        path: PathBuf,
        /// sled's error message.
        reason: String,
    },
    /// The operating system has reported an error. The stored data may be intact.
    #[error("failed to access the checkpoints in {path}: {reason}")]
    System {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        reason: String,
    },
    /// There is a gap between the newest checkpoint and the start of the log.
    #[error(
        "the latest checkpoint of partition {partition} is missing: the stored checkpoint ends at entry {applied_index}, but the Raft log starts at entry {floor}; the partition must be replicated from another node or restored from a backup"
    )]
    Behind {
        /// The partition.
        partition: PartitionId,
        /// The last entry that the checkpoint contains, zero if there is none.
        applied_index: u64,
        /// The lowest index that the Raft log can hold. Earlier entries were purged.
        floor: u64,
    },
    /// The partition has checkpoints, but none is intact.
    #[error(
        "partition {partition} has no intact checkpoint ({reason}); the partition must be replicated from another node or restored from a backup"
    )]
    Damaged {
        /// The partition.
        partition: PartitionId,
        /// Why each of the partition's stored checkpoints was rejected.
        reason: String,
    },
}

impl CheckpointError {
    fn new(path: &Path, is_damage: bool, reason: String) -> Self {
        let path = path.to_owned();
        match is_damage {
            true => Self::Unusable { path, reason },
            false => Self::System { path, reason },
        }
    }

    /// Whether the error means that stored data is damaged, as opposed to an operating system error.
    pub fn is_damage(&self) -> bool {
        !matches!(self, Self::System { .. })
    }
}

/// Runs calls to the database in `dir`, and classifies their error or panic.
fn call_sled<T>(dir: &Path, call: impl FnOnce() -> sled::Result<T>) -> Result<T, CheckpointError> {
    let after_panic = |reason| match check_system(dir) {
        Ok(()) => (true, reason),
        Err(error) => (false, error.to_string()),
    };
    let (is_damage, reason) = match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(sled::Error::Io(error))) => (is_damage(&error), error.to_string()),
        // This is also how sled reports a panic of its own threads.
        Ok(Err(error @ sled::Error::ReportableBug(_))) => after_panic(error.to_string()),
        Ok(Err(error)) => (true, error.to_string()),
        Err(panic) => after_panic(crate::fatal::panic_text(&*panic)),
    };
    Err(CheckpointError::new(dir, is_damage, reason))
}

/// The checkpoints of all partitions of a node.
pub struct CheckpointStore {
    path: PathBuf,
    /// `None` after sled has failed, because its results can no longer be trusted.
    db: RwLock<Option<Db>>,
    /// Why `db` is `None`.
    failure: Mutex<CheckpointError>,
    /// Serializes checkpoint writes, which share one disk and one database.
    save_lock: Mutex<()>,
    /// Held while the directory for a temporary copy is in use.
    scratch: Mutex<()>,
    files: Mutex<DirectorySync>,
    /// The cipher for rows, if encryption is enabled. Manifests are not encrypted: they hold only numbers and member
    /// addresses.
    cipher: Option<Arc<Cipher>>,
    /// The sled tree names of checkpoints that were found damaged. [`Self::save`] overwrites these before intact ones.
    damaged: Mutex<BTreeSet<IVec>>,
    /// The newest checkpoint that was loaded or saved for each partition. [`Self::verify`] reports damage if the disk
    /// has only an older one.
    newest: Mutex<BTreeMap<PartitionId, CheckpointVersion>>,
}

/// Orders a partition's checkpoints by applied index, then by write order. The newer one compares greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CheckpointVersion {
    applied_index: u64,
    save: u64,
}

impl CheckpointVersion {
    fn from_manifest(manifest: &Manifest) -> Self {
        Self {
            applied_index: manifest.meta.applied_index,
            save: manifest.save,
        }
    }
}

impl CheckpointStore {
    /// Opens the checkpoints in `dir`, creating it if necessary.
    pub fn open(dir: &Path) -> Result<Self, CheckpointError> {
        let config = sled::Config::new()
            .path(dir)
            .cache_capacity(SLED_CACHE_BYTES)
            // Each save flushes explicitly, so no periodic flush is needed.
            .flush_every_ms(None);
        let mut files = DirectorySync::new(dir);
        let db = call_sled(dir, || {
            // Check for free descriptors first, because sled's recovery discards all data after a file that it fails to
            // open.
            levada_descriptors::check_available()?;
            wait_until_closed(dir)?;
            leftovers::delete(dir)?;
            // Sync before opening: sled's recovery records the length of its file, and that length must already be
            // durable.
            files.sync()?;
            config.open()
        })?;
        crate::private::restrict_entries(dir);
        #[cfg(target_os = "linux")]
        sync::write_blobs_synchronously(dir);
        Ok(Self {
            path: dir.to_owned(),
            db: RwLock::new(Some(db)),
            failure: Mutex::new(CheckpointError::new(
                dir,
                false,
                "the database is closed".to_owned(),
            )),
            save_lock: Mutex::new(()),
            scratch: Mutex::new(()),
            files: Mutex::new(files),
            cipher: None,
            damaged: Mutex::default(),
            newest: Mutex::default(),
        })
    }

    /// Whether `dir` contains a database.
    pub fn exists(dir: &Path) -> io::Result<bool> {
        dir.join("db").try_exists()
    }

    /// Sets the cipher for rows. Existing rows must have been encrypted with the same cipher.
    #[must_use]
    pub fn with_cipher(mut self, cipher: Option<Arc<Cipher>>) -> Self {
        self.cipher = cipher;
        self
    }

    /// Encrypts the rows, if encryption is enabled, and sorts them by stored key.
    fn encode_rows<'a>(&self, partition: PartitionId, rows: &'a [Row]) -> Cow<'a, [Row]> {
        let Some(cipher) = &self.cipher else {
            return sort_rows(rows);
        };
        let encrypt_row = |(key, value): &Row| cipher.encrypt_row(partition.0, (key, value));
        let encrypted: Vec<Row> = rows.iter().map(encrypt_row).collect();
        Cow::Owned(sort_rows(&encrypted).into_owned())
    }

    /// Decrypts stored rows, if encryption is enabled. The result is sorted by key.
    fn decode_rows(&self, partition: PartitionId, rows: Vec<Row>) -> Result<Vec<Row>, CipherError> {
        let Some(cipher) = &self.cipher else {
            return Ok(rows);
        };
        let decrypt_row = |(key, value): Row| cipher.decrypt_row(partition.0, (&key, &value));
        let decrypted: Result<Vec<Row>, _> = rows.into_iter().map(decrypt_row).collect();
        let mut rows = decrypted?;
        rows.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Ok(rows)
    }

    /// Saves a checkpoint durably, unless a newer one exists. `rows` is the complete content; for a duplicate key, the
    /// later row wins. Values should not exceed 7 KiB, because sled may never evict larger ones from its cache.
    pub fn save(
        &self,
        partition: PartitionId,
        meta: CheckpointMeta,
        rows: &[(Bytes, Bytes)],
    ) -> Result<CheckpointWriteStats, CheckpointError> {
        let _saving = self
            .save_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let rows = self.encode_rows(partition, rows);
        levada_descriptors::wait_until_available();
        self.with_db(|db| {
            let trees = open_trees(db, partition)?;
            let versions = [
                self.checkpoint_version(&trees[0])?,
                self.checkpoint_version(&trees[1])?,
            ];
            let saved = || versions.iter().flatten();
            if saved()
                .any(|checkpoint_version| checkpoint_version.applied_index > meta.applied_index)
            {
                return Ok(CheckpointWriteStats::default());
            }
            let older = &trees[usize::from(versions[1] < versions[0])];
            let difference = Difference::between(older, &rows)?;
            let mut crc = RowsCrc::default();
            rows.iter().for_each(|(key, value)| crc.add(key, value));
            let manifest = Manifest {
                save: saved()
                    .map(|checkpoint_version| checkpoint_version.save)
                    .max()
                    .unwrap_or(0)
                    + 1,
                meta,
                count: rows.len() as u64,
                rows_crc: crc.value(),
            };
            let mut last = difference.write(db, older, &rows)?;
            last.insert(MANIFEST_KEY, manifest.encode());
            older.apply_batch(last)?;
            self.flush(db)?;
            self.damaged().remove(&older.name());
            self.newest()
                .insert(partition, CheckpointVersion::from_manifest(&manifest));
            Ok(difference.report())
        })
    }

    /// Loads the newest intact checkpoint. Returns `None` if the partition has no checkpoint.
    pub fn load(&self, partition: PartitionId) -> Result<Option<Checkpoint>, CheckpointError> {
        // The lock prevents the database from being replaced while its trees are in use.
        let _saving = self
            .save_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let generations = self.with_db(|db| {
            let known: BTreeSet<_> = db.tree_names().into_iter().collect();
            let mut generations = Vec::new();
            for name in GENERATIONS.map(|g| tree_name(partition, g)) {
                if known.contains(&IVec::from(&name[..])) {
                    let tree = db.open_tree(name)?;
                    if let Some(bytes) = tree.get(MANIFEST_KEY)? {
                        generations.push((Manifest::decode(&bytes), tree));
                    }
                }
            }
            Ok(generations)
        })?;
        let (mut intact, mut reasons) = (Vec::new(), Vec::new());
        for (manifest, tree) in generations {
            match manifest {
                Ok(manifest) => intact.push((manifest, tree)),
                Err(reason) => reasons.push(reason),
            }
        }
        intact.sort_by_key(|(manifest, _)| {
            std::cmp::Reverse(CheckpointVersion::from_manifest(manifest))
        });
        for (manifest, tree) in intact {
            let read = self.with_db(|_| read_rows(&tree, &manifest))?;
            let restored = |rows| {
                let rows = self.decode_rows(partition, rows);
                rows.map_err(|e| e.to_string())
            };
            match read.and_then(restored) {
                Ok(rows) => {
                    self.newest()
                        .insert(partition, CheckpointVersion::from_manifest(&manifest));
                    let generation = match reasons.is_empty() {
                        true => Generation::Newest,
                        false => Generation::Previous {
                            reason: reasons.join("; "),
                        },
                    };
                    return Ok(Some(Checkpoint {
                        meta: manifest.meta,
                        rows,
                        generation,
                    }));
                }
                Err(reason) => {
                    self.damaged().insert(tree.name());
                    reasons.push(reason);
                }
            }
        }
        if reasons.is_empty() {
            return Ok(None);
        }
        Err(CheckpointError::Damaged {
            partition,
            reason: reasons.join("; "),
        })
    }

    /// Like [`Self::load`], but fails if entries are missing between the checkpoint and `floor`, the start of the Raft
    /// log. Such a gap can occur because sled may silently revert to an older state after damage (ADR 3).
    pub fn load_for_log(
        &self,
        partition: PartitionId,
        floor: u64,
    ) -> Result<Option<Checkpoint>, CheckpointError> {
        let found = self.load(partition)?;
        let applied_index = found.as_ref().map_or(0, |found| found.meta.applied_index);
        if applied_index.saturating_add(1) < floor {
            return Err(CheckpointError::Behind {
                partition,
                applied_index,
                floor,
            });
        }
        Ok(found)
    }

    /// Removes both stored checkpoints of a partition.
    pub fn remove(&self, partition: PartitionId) -> Result<(), CheckpointError> {
        let _saving = self
            .save_lock
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        levada_descriptors::wait_until_available();
        self.with_db(|db| {
            for generation in GENERATIONS {
                db.drop_tree(tree_name(partition, generation))?;
            }
            self.newest().remove(&partition);
            self.flush(db)?;
            Ok(())
        })
    }

    /// The partitions that have a checkpoint, intact or not.
    pub fn partitions(&self) -> Result<Vec<PartitionId>, CheckpointError> {
        self.with_db(|db| {
            let mut partitions = BTreeSet::new();
            for name in db.tree_names() {
                if let [TREE_PREFIX, number @ .., _] = &*name
                    && let Ok(number) = number.try_into()
                    && db.open_tree(&name)?.contains_key(MANIFEST_KEY)?
                {
                    partitions.insert(PartitionId(u32::from_be_bytes(number)));
                }
            }
            Ok(partitions.into_iter().collect())
        })
    }

    /// The size of the directory in bytes.
    pub fn disk_bytes(&self) -> Result<u64, CheckpointError> {
        self.with_db(Db::size_on_disk)
    }

    fn damaged(&self) -> MutexGuard<'_, BTreeSet<IVec>> {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn newest(&self) -> MutexGuard<'_, BTreeMap<PartitionId, CheckpointVersion>> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The version of the checkpoint in `tree`. `None` if it is missing or damaged, so that it is overwritten first.
    fn checkpoint_version(&self, tree: &Tree) -> sled::Result<Option<CheckpointVersion>> {
        if self.damaged().contains(&tree.name()) {
            return Ok(None);
        }
        let manifest = tree.get(MANIFEST_KEY)?;
        let manifest = manifest.and_then(|bytes| Manifest::decode(&bytes).ok());
        Ok(manifest.as_ref().map(CheckpointVersion::from_manifest))
    }

    /// Flushes sled and then syncs its files, because sled's own flush does not make everything durable.
    fn flush(&self, db: &Db) -> sled::Result<()> {
        db.flush()?;
        let mut files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        files.sync()?;
        Ok(())
    }

    /// Runs `call` on the sled database. An error or a panic closes the store permanently.
    fn with_db<T>(&self, call: impl FnOnce(&Db) -> sled::Result<T>) -> Result<T, CheckpointError> {
        let failure = || self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        let error = match &*self.db.read().unwrap_or_else(PoisonError::into_inner) {
            None => return Err(failure().clone()),
            Some(db) => match call_sled(&self.path, || call(db)) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            },
        };
        tracing::error!(
            reason = %error,
            "the checkpoint database (sled) failed; checkpoints can no longer be read or written"
        );
        *failure() = error.clone();
        self.close();
        Err(error)
    }

    fn close(&self) {
        let db = self
            .db
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        close(db);
    }
}

fn close(db: Option<Db>) {
    // Dropping the last handle flushes, which may panic if files are damaged.
    if catch_unwind(AssertUnwindSafe(|| drop(db))).is_err() {
        tracing::error!("the checkpoint database (sled) panicked while closing");
    }
}

impl Drop for CheckpointStore {
    fn drop(&mut self) {
        self.close();
    }
}

fn tree_name(partition: PartitionId, generation: u8) -> [u8; 6] {
    let [a, b, c, d] = partition.0.to_be_bytes();
    [TREE_PREFIX, a, b, c, d, generation]
}

fn open_trees(db: &Db, partition: PartitionId) -> sled::Result<[Tree; 2]> {
    let open = |generation| db.open_tree(tree_name(partition, generation));
    Ok([open(GENERATIONS[0])?, open(GENERATIONS[1])?])
}

/// Reads all rows of the checkpoint in `tree`. The inner error describes any corruption.
fn read_rows(tree: &Tree, manifest: &Manifest) -> sled::Result<Result<Vec<Row>, String>> {
    let mut rows = Vec::new();
    let checked = visit_rows(tree, manifest, &mut |row| {
        rows.push(row);
        Ok(())
    })?;
    Ok(checked.map(|()| rows))
}

/// Passes each row of the checkpoint in `tree` to `visit`, and checks the rows against the manifest.
fn visit_rows(
    tree: &Tree,
    manifest: &Manifest,
    visit: &mut dyn FnMut(Row) -> io::Result<()>,
) -> sled::Result<Result<(), String>> {
    let (mut count, mut crc) = (0, RowsCrc::default());
    for stored in cache::scan(tree, ROW_PREFIX) {
        let (key, value) = stored?;
        match row::decode(&key, &value) {
            Ok((key, value)) => {
                crc.add(&key, &value);
                count += 1;
                visit((key, value))?;
            }
            Err(reason) => return Ok(Err(reason)),
        }
    }
    if count != manifest.count {
        return Ok(Err(format!(
            "found {count} of {} checkpoint rows",
            manifest.count
        )));
    }
    if crc.value() != manifest.rows_crc {
        return Ok(Err(
            "the checkpoint rows do not match the checksum in the manifest".to_owned(),
        ));
    }
    Ok(Ok(()))
}

#[cfg(test)]
mod tests;
