//! The sled store of releases up to 0.4.0: its migration, and the copy that allows a rollback (ADR 3).
//!
//! At startup, every checkpoint in it that is newer than the partition's pages is imported. Until the upgrade is final,
//! each saved checkpoint is also written to it. The copy is derived from the pages, so it is rebuilt after an error, or
//! when sled has made it too large. This module can be deleted once no supported directory has that store.

mod cache;
mod database;
mod difference;
mod leftovers;
mod row;
mod sync;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use levada_types::PartitionId;
use levada_types::rows::{Changes, Row};

use self::database::Database;
use super::{CheckpointError, CheckpointStore, lock};
use crate::Cipher;
use crate::disk::remove_dir;

/// The copy is rebuilt once it has grown by this factor and by [`GROWTH_BYTES_MIN`], relative to the pages.
const SPACE_AMPLIFICATION_MAX: u64 = 8;
const GROWTH_BYTES_MIN: u64 = 128 << 20;

/// Converts a partition's rows to those that version 0.4.0 reads.
type ConvertRows = fn(&mut dyn Iterator<Item = Row>) -> Vec<Row>;

pub(super) fn exists(dir: &Path) -> io::Result<bool> {
    dir.join("db").try_exists()
}

pub(super) struct LegacyStore {
    dir: PathBuf,
    cipher: Option<Arc<Cipher>>,
    /// `None` if there is no database, or it has failed.
    database: Option<Database>,
    /// Set while saved checkpoints are copied.
    convert: Option<ConvertRows>,
}

impl CheckpointStore {
    /// Damage is only logged. If it has cost a checkpoint, [`Self::get_for_log`] finds the gap.
    pub(super) fn import_legacy_checkpoints(&self) -> Result<(), CheckpointError> {
        let mut legacy = lock(&self.legacy);
        match legacy.import(self) {
            Err(error) if error.is_damage() => {
                tracing::warn!(%error, "failed to read the checkpoints of the previous version");
                legacy.database = None;
                Ok(())
            }
            result => result,
        }
    }

    /// Keeps a copy of all checkpoints that version 0.4.0 can open, from now on. A save fails if its copy does.
    pub fn keep_rollback_copy(&self, convert: ConvertRows) -> Result<(), CheckpointError> {
        let mut legacy = lock(&self.legacy);
        legacy.convert = Some(convert);
        self.partitions()
            .into_iter()
            .try_for_each(|partition| legacy.follow(self, partition))
    }

    /// Deletes the store of version 0.4.0, if there is one.
    pub fn delete_rollback_copy(&self) -> Result<(), CheckpointError> {
        let mut legacy = lock(&self.legacy);
        legacy.convert = None;
        legacy.delete()
    }
}

impl LegacyStore {
    pub(super) fn new(dir: &Path, cipher: Option<Arc<Cipher>>) -> Self {
        Self {
            dir: dir.to_owned(),
            cipher,
            database: None,
            convert: None,
        }
    }

    fn import(&mut self, store: &CheckpointStore) -> Result<(), CheckpointError> {
        let failed = CheckpointError::system(&self.dir);
        if !exists(&self.dir).map_err(&failed)? {
            return Ok(());
        }
        // The temporary copy that version 0.4.0 makes to shrink or verify its store.
        remove_dir(&self.dir.with_extension("rewrite")).map_err(&failed)?;
        let database = self
            .database
            .insert(Database::open(&self.dir, self.cipher.clone())?);
        let mut result = Ok(());
        for partition in database.partitions() {
            let imported = store.base(partition).meta.applied_index;
            match database.load_after(partition, imported) {
                Ok(Some((meta, rows))) => {
                    tracing::info!(%partition, "migrating a checkpoint of the previous version");
                    lock(&store.writer).discard_unclaimed(partition);
                    store.save_pages(partition, meta, &Changes::new(rows, Vec::new()), u64::MAX)?;
                }
                Ok(None) => {}
                Err(error) if error.is_damage() => result = Err(error),
                Err(error) => return Err(error),
            }
        }
        result
    }

    /// Brings the copy of a partition's checkpoint up to date.
    pub(super) fn follow(
        &mut self,
        store: &CheckpointStore,
        partition: PartitionId,
    ) -> Result<(), CheckpointError> {
        let Some(convert) = self.convert else {
            return Ok(());
        };
        let copy = |database: &mut Database, partition| {
            let checkpoint = store.base(partition);
            if checkpoint.meta.applied_index > database.applied_index(partition)? {
                database.save(
                    partition,
                    &checkpoint.meta,
                    checkpoint.pages.read_rows(convert)?,
                )?;
            }
            Ok::<_, CheckpointError>(())
        };
        let partitions = store.partitions();
        let page_bytes: u64 = partitions
            .iter()
            .map(|partition| store.base(*partition).live_bytes())
            .sum();
        if let Some(database) = &mut self.database
            && database.disk_bytes()? <= SPACE_AMPLIFICATION_MAX * page_bytes + GROWTH_BYTES_MIN
        {
            // Damage to the pages is not a reason to rebuild the copy from them.
            match copy(database, partition) {
                Err(error) if !store.base(partition).is_damaged() => {
                    tracing::warn!(%error, "failed to update the checkpoints that a rollback needs; rebuilding them");
                }
                result => return result,
            }
        }
        self.delete()?;
        let mut database = Database::open(&self.dir, self.cipher.clone())?;
        partitions
            .into_iter()
            .try_for_each(|partition| copy(&mut database, partition))?;
        self.database = Some(database);
        Ok(())
    }

    /// Removes a partition, so that the next start does not import it.
    pub(super) fn remove(&mut self, partition: PartitionId) -> Result<(), CheckpointError> {
        self.database
            .as_mut()
            .map_or(Ok(()), |database| database.remove(partition))
    }

    fn delete(&mut self) -> Result<(), CheckpointError> {
        self.database = None;
        database::delete(&self.dir).map_err(CheckpointError::system(&self.dir))
    }
}
