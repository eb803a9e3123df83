//! The objects of a backup set, and the rules that make it safe without locks or clocks.
//!
//! ```text
//! backup-set.json            the cluster that owns the set
//! manifests/<backup>         completes a backup
//! packs/<backup>-<random>    data that this backup uploaded
//! ```
//!
//! No object is ever overwritten, so only one writer can complete backup n. That backup may reference only its own
//! packs and those of backup n - 1. A pack of backup n or earlier that n does not reference is therefore never
//! referenced again.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read as _};
use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::manifest::{Manifest, Pack, SET_FORMAT_VERSION};
use crate::backup::new_cluster::failed;
use crate::backup::{BackupError, Source};

const MARKER_FILE: &str = "backup-set.json";
const MANIFESTS_FOLDER: &str = "manifests";
const PACKS_FOLDER: &str = "packs";
/// The suffix of a file that is still being written to a directory.
pub(super) const TEMPORARY_SUFFIX: &str = ".tmp";
/// Maximum size of a manifest, which is enough for two million packs.
const MANIFEST_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of deletions after one backup, so that a backlog of garbage does not delay the next backup.
const DELETIONS_PER_BACKUP_MAX: usize = 1_000;
/// Maximum number of concurrent requests to the store.
const CONCURRENT_REQUESTS_MAX: usize = 8;

/// A directory or bucket prefix. All methods block the thread.
pub trait Store: Source {
    /// The names and sizes of the entries directly in a folder; none if the folder does not exist.
    fn list(&self, folder: &str) -> io::Result<BTreeMap<String, u64>>;
    /// Reads a byte range of an object. Returns fewer bytes if the object ends before the range does.
    fn read_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes>;
    /// Writes an object atomically and durably. Unless `may_replace`, fails with [`ErrorKind::AlreadyExists`] if it exists.
    fn write(&self, name: &str, bytes: Bytes, may_replace: bool) -> io::Result<()>;
    /// Deletes an object.
    fn delete_object(&self, name: &str) -> io::Result<()>;
}

#[derive(Serialize, Deserialize)]
struct OwnerMarker {
    cluster: String,
    #[serde(default)]
    is_full_backup: bool,
}

/// Whether a store holds a backup set.
pub fn is_backup_set(store: &dyn Store) -> Result<bool, BackupError> {
    let entries = BackupSet(store).list("")?;
    Ok([MARKER_FILE, MANIFESTS_FOLDER, PACKS_FOLDER]
        .iter()
        .any(|name| entries.contains_key(*name)))
}

pub(super) fn manifest_name(id: u64) -> String {
    format!("{MANIFESTS_FOLDER}/{id:012}")
}

pub(super) fn pack_name(id: u64, pack: &Pack) -> String {
    format!("{PACKS_FOLDER}/{:012}-{id:016x}", pack.backup)
}

/// Parses the backup ID from the name of a manifest, a pack or a temporary file.
pub(super) fn backup_id_from_name(name: &str) -> Option<u64> {
    name.split_once('/')?.1.get(..12)?.parse().ok()
}

/// Calls `request` for each item, in concurrent batches. Stops after the first batch with an error.
pub(super) fn map_concurrently<T: Sync, R: Send>(
    items: &[T],
    request: impl Fn(&T) -> Result<R, BackupError> + Sync,
) -> Result<Vec<R>, BackupError> {
    let batches = items.chunks(CONCURRENT_REQUESTS_MAX).flat_map(|batch| {
        std::thread::scope(|scope| {
            let threads: Vec<_> = batch
                .iter()
                .map(|item| scope.spawn(|| request(item)))
                .collect();
            let results = threads.into_iter().map(|thread| thread.join());
            results
                .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect::<Vec<_>>()
        })
    });
    batches.collect()
}

#[derive(Clone, Copy)]
pub(super) struct BackupSet<'a>(pub(super) &'a dyn Store);

impl BackupSet<'_> {
    pub(super) fn path(self, name: &str) -> PathBuf {
        self.0.location().join(name)
    }

    pub(super) fn damaged(self, name: &str, reason: &str) -> BackupError {
        BackupError::damaged(&self.path(name), reason)
    }

    pub(super) fn incompatible(self, reason: &str) -> BackupError {
        BackupError::Incompatible(format!("{} {reason}", self.0.location().display()))
    }

    pub(super) fn read_error(self, name: &str, error: io::Error) -> BackupError {
        match error.kind() {
            ErrorKind::NotFound => self.damaged(name, "the backup object is missing"),
            _ => BackupError::io(&self.path(name))(error),
        }
    }

    fn list(self, folder: &str) -> Result<BTreeMap<String, u64>, BackupError> {
        self.0
            .list(folder)
            .map_err(BackupError::io(&self.0.location()))
    }

    fn read(self, name: &str) -> Result<Vec<u8>, BackupError> {
        let mut bytes = Vec::new();
        let read = self
            .0
            .open(name)
            .and_then(|file| file.take(MANIFEST_BYTES_MAX).read_to_end(&mut bytes));
        read.map_err(|error| self.read_error(name, error))?;
        Ok(bytes)
    }

    /// Creates an object; returns false if it exists.
    pub(super) fn create(self, name: &str, bytes: Bytes) -> Result<bool, BackupError> {
        match self.0.write(name, bytes, false) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
            Err(error) => Err(BackupError::io(&self.path(name))(error)),
        }
    }

    /// Creates the object that names the set's cluster; returns false if it exists.
    pub(super) fn create_marker(
        self,
        cluster: u64,
        is_full_backup: bool,
    ) -> Result<bool, BackupError> {
        let marker = OwnerMarker {
            cluster: format!("{cluster:016x}"),
            is_full_backup,
        };
        self.create(
            MARKER_FILE,
            serde_json::to_vec(&marker).map_err(failed)?.into(),
        )
    }

    /// Creates the set, or checks that it belongs to `cluster`. Also checks that the store never overwrites.
    pub(super) fn create_or_check_owner(self, cluster: u64) -> Result<(), BackupError> {
        let entries = self.list("")?;
        if !entries.contains_key(MARKER_FILE) {
            let is_known = |name: &str| {
                [MANIFESTS_FOLDER, PACKS_FOLDER, "lost+found"].contains(&name)
                    || name.ends_with(TEMPORARY_SUFFIX)
            };
            if let Some(name) = entries.keys().find(|name| !is_known(name)) {
                return Err(self.incompatible(&format!(
                    "contains {name} and is not an incremental backup set; specify a new or empty destination"
                )));
            }
            // The marker file is missing, so the newest manifest, if any, must show that this cluster owns the set.
            if let Some(newest) = self.backup_ids()?.last() {
                self.check_owner(self.manifest(*newest)?.cluster, cluster)?;
            }
            self.create_marker(cluster, false)?;
        }
        let owner = serde_json::from_slice::<OwnerMarker>(&self.read(MARKER_FILE)?).ok();
        if owner.as_ref().is_some_and(|marker| marker.is_full_backup) {
            return Err(self.incompatible("contains a full backup and is not an incremental backup set; specify a new or empty destination"));
        }
        let owner = owner.and_then(|marker| u64::from_str_radix(&marker.cluster, 16).ok());
        let corrupt = || {
            self.incompatible(&format!(
                "has a corrupt {MARKER_FILE}; delete that object and try again"
            ))
        };
        self.check_owner(owner.ok_or_else(corrupt)?, cluster)?;
        if self.create_marker(cluster, false)? {
            return Err(self.incompatible(
                "is in a store that ignores If-None-Match, which incremental backups need; upgrade the store, or take full backups",
            ));
        }
        Ok(())
    }

    pub(super) fn check_owner(self, owner: u64, cluster: u64) -> Result<(), BackupError> {
        if owner == cluster {
            return Ok(());
        }
        Err(self.incompatible(&format!(
            "holds the backups of cluster {owner:016x}, but the node belongs to cluster {cluster:016x}; \
             specify a new destination (a restored cluster has a new ID)"
        )))
    }

    fn objects(self, folder: &str) -> Result<BTreeMap<String, u64>, BackupError> {
        let entries = self.list(folder)?.into_iter();
        Ok(entries
            .map(|(name, size)| (format!("{folder}/{name}"), size))
            .collect())
    }

    /// The sizes of the packs in the store, by name.
    pub(super) fn packs(self) -> Result<BTreeMap<String, u64>, BackupError> {
        self.objects(PACKS_FOLDER)
    }

    /// The IDs of all manifests, including expired ones that have not been deleted yet.
    pub(super) fn backup_ids(self) -> Result<BTreeSet<u64>, BackupError> {
        Ok(manifest_ids(&self.objects(MANIFESTS_FOLDER)?))
    }

    pub(super) fn manifest(self, id: u64) -> Result<Manifest, BackupError> {
        let name = manifest_name(id);
        match Manifest::from_bytes(&self.read(&name)?) {
            Some(manifest) if manifest.format > SET_FORMAT_VERSION => {
                Err(self
                    .incompatible("was written by a newer version of levada; upgrade this command"))
            }
            Some(manifest) if manifest.id == id => Ok(manifest),
            _ => Err(self.damaged(&name, "the backup object is truncated or corrupt")),
        }
    }

    /// The ID of the newest backup without gaps, up to the one of `manifest`; 0 if there is none.
    pub(super) fn last_complete(self, manifest: &Manifest) -> Result<u64, BackupError> {
        if let Some(id) = manifest.last_complete {
            return Ok(id);
        }
        for id in (manifest.oldest..=manifest.id).rev() {
            match self.manifest(id) {
                Ok(earlier) if earlier.gaps() == 0 => return Ok(id),
                Ok(_) | Err(BackupError::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(0)
    }

    /// Completes a backup by writing its manifest. Returns false if another writer used the backup's ID first.
    pub(super) fn commit(self, manifest: &Manifest) -> Result<bool, BackupError> {
        let (name, bytes) = (manifest_name(manifest.id), manifest.to_bytes());
        if bytes.len() as u64 > MANIFEST_BYTES_MAX {
            return Err(self.incompatible("cannot store a backup with this many data objects"));
        }
        // A retried request may find the object that its first attempt created.
        if !self.create(&name, bytes.clone())? && self.read(&name)? != bytes {
            return Ok(false);
        }
        // Check that the new manifest has not already expired. If this process was suspended for a long time, another
        // writer may have created a backup with the same ID, and later deleted it as expired.
        match self.backup_ids()?.last() {
            Some(newest) if *newest > manifest.id => {
                Ok(self.manifest(*newest)?.oldest <= manifest.id)
            }
            _ => Ok(true),
        }
    }

    /// Deletes expired backups and those of `packs` that no backup needs. Returns whether more garbage remains.
    pub(super) fn collect_garbage(
        self,
        newest: &Manifest,
        packs: &mut BTreeMap<String, u64>,
    ) -> Result<bool, BackupError> {
        let oldest = self.manifest(newest.oldest)?;
        let manifests = self.objects(MANIFESTS_FOLDER)?;
        // Stop if another writer has added a newer backup. Check this only after reading `oldest`: once the oldest
        // backup has expired, a suspended writer can create a different manifest with its ID.
        if manifest_ids(&manifests).last() != Some(&newest.id) {
            return Ok(false);
        }
        let last_complete = newest
            .last_complete
            .filter(|id| (1..oldest.id).contains(id));
        let last_complete_packs = match last_complete.map(|id| self.manifest(id)) {
            None | Some(Err(BackupError::Damaged { .. })) => BTreeMap::new(),
            Some(manifest) => manifest?.packs,
        };
        let needed: BTreeSet<_> = oldest
            .packs
            .iter()
            .chain(&newest.packs)
            .chain(&last_complete_packs)
            .map(|(id, pack)| pack_name(*id, pack))
            .collect();
        let expired = manifests.keys().filter(|name| {
            backup_id_from_name(name).is_some_and(|id| id < oldest.id && Some(id) != last_complete)
        });
        let unused = packs.keys().filter(|name| {
            backup_id_from_name(name).is_some_and(|id| id <= oldest.id || id == newest.id)
                && !needed.contains(*name)
        });
        let garbage: Vec<_> = expired
            .chain(unused)
            .take(DELETIONS_PER_BACKUP_MAX)
            .cloned()
            .collect();
        map_concurrently(&garbage, |name| match self.0.delete_object(name) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(BackupError::io(&self.path(name))(error))
            }
            _ => Ok(()),
        })?;
        for name in &garbage {
            packs.remove(name);
        }
        Ok(garbage.len() == DELETIONS_PER_BACKUP_MAX)
    }
}

fn manifest_ids(objects: &BTreeMap<String, u64>) -> BTreeSet<u64> {
    objects
        .keys()
        .filter_map(|name| backup_id_from_name(name).filter(|id| manifest_name(*id) == *name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a manifest whose packs are given as (uploading backup, pack ID), and uploads the packs of backup `id`.
    fn prepare_backup(set: BackupSet<'_>, id: u64, oldest: u64, packs: &[(u64, u64)]) -> Manifest {
        let mut manifest = Manifest {
            id,
            oldest,
            ..Manifest::default()
        };
        for &(backup, pack_id) in packs {
            let pack = Pack {
                backup,
                ..Pack::default()
            };
            if backup == id {
                assert!(
                    set.create(&pack_name(pack_id, &pack), Bytes::new())
                        .unwrap()
                );
            }
            manifest.packs.insert(pack_id, pack);
        }
        manifest
    }

    /// Collects garbage, and returns the last digit of each remaining pack's ID.
    fn collect_garbage_and_list(set: BackupSet<'_>, newest: &Manifest) -> String {
        set.collect_garbage(newest, &mut set.packs().unwrap())
            .unwrap();
        set.packs()
            .unwrap()
            .into_keys()
            .filter_map(|mut name| name.pop())
            .collect()
    }

    #[test]
    fn garbage_collection_preserves_retained_backups_and_uploads_in_flight() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().to_owned();
        let set = BackupSet(&store);
        assert!(
            set.commit(&prepare_backup(set, 1, 1, &[(1, 1), (1, 2)]))
                .unwrap()
        );
        assert!(set.commit(&prepare_backup(set, 2, 1, &[(1, 2)])).unwrap());
        assert!(set.commit(&prepare_backup(set, 3, 1, &[(3, 3)])).unwrap());
        let winner = prepare_backup(set, 4, 2, &[(4, 4)]);
        assert!(set.commit(&winner).unwrap());
        assert!(set.commit(&winner).unwrap(), "a retry succeeds");
        assert!(!set.commit(&prepare_backup(set, 4, 2, &[(4, 5)])).unwrap());
        prepare_backup(set, 5, 3, &[(5, 6)]);
        assert_eq!(collect_garbage_and_list(set, &winner), "2346");
        assert_eq!(set.backup_ids().unwrap(), BTreeSet::from([2, 3, 4]));
    }

    #[test]
    fn superseded_writer_cannot_commit_or_delete_packs() {
        let dir = tempfile::tempdir().unwrap();
        let store = dir.path().to_owned();
        let set = BackupSet(&store);
        let suspended = prepare_backup(set, 1, 1, &[(1, 9)]);
        assert!(set.commit(&prepare_backup(set, 1, 1, &[(1, 1)])).unwrap());
        let newest = prepare_backup(set, 2, 2, &[(1, 1), (2, 2)]);
        assert!(set.commit(&newest).unwrap());
        assert_eq!(collect_garbage_and_list(set, &newest), "12");
        assert!(!set.commit(&suspended).unwrap());
        assert_eq!(collect_garbage_and_list(set, &suspended), "12");
    }
}
