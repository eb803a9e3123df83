//! Lists and restores the backups of a set.

use levada_replica::proto::Block;
use levada_types::PartitionId;
use prost::Message as _;
use serde::Serialize;

use super::chain::{self, PartitionState};
use super::manifest::Manifest;
use super::packs::{PACK_BYTES, Packs};
use super::set::{BackupSet, Store, backup_id_from_name, manifest_name, map_concurrently};
use crate::backup::partition_restore::PartitionRestore;
use crate::backup::{BackupError, RestoreSummary, RestoreTarget};

/// A restore downloads payloads in batches of about this size.
const DOWNLOAD_BATCH_BYTES: usize = 2 * PACK_BYTES;
/// Only this many of the newest backup IDs are checked for a missing manifest.
const MISSING_MANIFESTS_MAX: u64 = 1_000;

/// One completed backup in the listing of a backup set.
#[derive(Debug, Default, Serialize)]
pub struct BackupListEntry {
    /// The value for `levada restore --backup`.
    pub id: String,
    /// When the backup started, in milliseconds since the epoch; absent if its manifest is unreadable.
    #[serde(rename = "began_ms")]
    pub started_ms: Option<u64>,
    /// The total size of the stored objects that the backup needs.
    pub bytes: Option<u64>,
    /// The number of tiered objects that the backup lacks.
    pub gaps: u64,
    /// Why the backup cannot be restored, if its manifest or the object listing shows damage.
    pub error: Option<String>,
}

/// The IDs of the backups that have not expired, oldest first, including those whose manifest is missing. A
/// concurrent writer may delete the objects of other backups at any time.
fn retained_backup_ids(set: BackupSet<'_>) -> Result<Vec<u64>, BackupError> {
    let mut ids = set.backup_ids()?;
    match ids.last().map(|newest| set.manifest(*newest)) {
        None | Some(Err(BackupError::Damaged { .. })) => {}
        Some(newest) => {
            let Manifest {
                id,
                oldest,
                last_complete,
                ..
            } = newest?;
            ids.extend(oldest.max(id.saturating_sub(MISSING_MANIFESTS_MAX))..id);
            ids.retain(|id| *id >= oldest || Some(*id) == last_complete);
        }
    }
    Ok(ids.into_iter().collect())
}

/// The backups of a set, oldest first.
pub fn list(store: &dyn Store) -> Result<Vec<BackupListEntry>, BackupError> {
    let set = BackupSet(store);
    let ids = retained_backup_ids(set)?;
    let listing = set.packs()?;
    let mut backups = map_concurrently(&ids, |id| {
        let mut listed = BackupListEntry {
            id: id.to_string(),
            ..BackupListEntry::default()
        };
        let error = match set.manifest(*id) {
            Ok(manifest) => {
                listed.started_ms = Some(manifest.started_ms);
                listed.gaps = manifest.gaps();
                listed.bytes = Some(manifest.stored_bytes());
                Packs::new(manifest.packs, None)
                    .check_listing(set, &listing)
                    .pop()
            }
            Err(error @ BackupError::Damaged { .. }) => Some(error),
            Err(error) => return Err(error),
        };
        listed.error = error.map(|error| error.to_string());
        Ok(listed)
    })?;
    if backups.iter().any(|backup| backup.error.is_some()) {
        let retained = retained_backup_ids(set)?;
        let mut ids = ids.iter();
        backups.retain(|_| {
            ids.next()
                .is_some_and(|id| retained.binary_search(id).is_ok())
        });
    }
    Ok(backups)
}

/// Restores the backup `id`, or the newest. If it is damaged, the restore fails: only the operator may decide to use an
/// older backup.
pub fn restore(
    store: &dyn Store,
    id: Option<&str>,
    target: &RestoreTarget<'_>,
) -> Result<(u64, RestoreSummary), BackupError> {
    let set = BackupSet(store);
    let ids = retained_backup_ids(set)?;
    let newest = ids
        .last()
        .ok_or_else(|| set.incompatible("has no complete backup yet"))?;
    let id = match id {
        None => *newest,
        Some(text) => text
            .parse()
            .ok()
            .filter(|id| ids.contains(id))
            .ok_or_else(|| {
                set.incompatible(&format!(
                    "has no backup {text:?}; --list shows the available backups"
                ))
            })?,
    };
    let next = newest.saturating_add(1);
    if id == *newest
        && set
            .packs()?
            .keys()
            .any(|name| backup_id_from_name(name) == Some(next))
    {
        (target.progress)(&format!(
            "warning: backup {next} uploaded data, but {} does not exist: that backup did not finish, or its manifest was deleted; restoring backup {id}",
            set.path(&manifest_name(next)).display()
        ));
    }
    match restore_backup(set, id, target) {
        Err(BackupError::Damaged { path, .. })
            if retained_backup_ids(set).is_ok_and(|ids| !ids.contains(&id)) =>
        {
            Err(BackupError::Failed(format!(
                "failed to read {}: backup {id} expired during the restore; stop the backup command or increase its --keep, then restore a newer backup",
                path.display()
            )))
        }
        result => result.map(|restored| (id, restored)),
    }
}

fn restore_backup(
    set: BackupSet<'_>,
    id: u64,
    target: &RestoreTarget<'_>,
) -> Result<RestoreSummary, BackupError> {
    let (manifest, name) = (set.manifest(id)?, manifest_name(id));
    let cipher = target.cipher(&set.0.location(), manifest.key().as_ref())?;
    let packs = Packs::new(manifest.packs, cipher);
    if let Some(error) = packs.check_listing(set, &set.packs()?).pop() {
        return Err(error);
    }
    target.create(
        manifest.partitions.len(),
        manifest.started_ms,
        manifest.is_cut,
        |number, new| {
            let stored = &manifest.partitions[number];
            let (state, image) = PartitionState::parse(chain::load(set, &packs, &stored.links)?)?;
            let rows = state
                .rows(&image)
                .ok_or_else(|| set.damaged(&name, "the backup contains invalid partition state"))?;
            let mut partition = PartitionRestore::new(
                new,
                target,
                set.path(&name),
                PartitionId(number as u32),
                rows,
            )?;
            let mut bytes = 0;
            let batches = state.payloads.split_inclusive(|blob| {
                bytes += blob.length as usize;
                let is_full = bytes >= DOWNLOAD_BATCH_BYTES;
                bytes %= DOWNLOAD_BATCH_BYTES;
                is_full
            });
            for batch in batches {
                for payload in packs.read(set, batch)? {
                    let block = Block::decode(payload);
                    partition.add(block.map_err(|_| {
                        set.damaged(&name, "the backup contains an invalid data block")
                    })?)?;
                }
            }
            partition.finish(stored.applied_index)
        },
    )
}
