//! Makes a new data directory from a backup, for the only node of a new cluster.
//!
//! The directory is made in a subdirectory of the target, where a volume may be mounted, and moved up at the end, the
//! file with the node's identity last: an interrupted restore leaves nothing that a node could start on, and the next
//! restore starts over.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::proto::{
    Catalog, ChangeMembers, Command, Done, MemberRow, PartitionRow, PlacePartitions, Proposal,
    RemoveMember, SetMember, catalog, change_members, command,
};
use levada_engine::{Effects, Partition};
use levada_replica::{block_id, lay_down};
use levada_storage::blocks::BlockId;
use levada_storage::disk::remove_dir;
use levada_storage::{
    BlockOptions, BlockStore, CheckpointStore, DataDir, LogOptions, LogStore, MasterKeys, Seal,
};
use levada_types::{NodeId, PartitionId};

use super::files::{BackupError, FileSummary, Manifest, PartitionReader, Source};
use crate::bootstrap::Membership;

/// The subdirectory in which a restore works.
const WORK_DIR: &str = "restoring";
/// Bytes of blocks that may wait in memory before they are written.
const UNWRITTEN_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The new node.
    pub node: NodeId,
    /// The new cluster.
    pub cluster: u64,
    /// Number of partitions.
    pub partitions: usize,
    /// Number of users' queues in the catalog.
    pub queues: usize,
    /// When the backup began, in milliseconds since the epoch.
    pub began_ms: u64,
}

/// The stores of the new directory.
struct Fresh {
    node: NodeId,
    address: String,
    log: LogStore,
    blocks: BlockStore,
    checkpoints: CheckpointStore,
    /// What the backup is encrypted with, if it is.
    backup_seal: Option<Arc<Seal>>,
}

/// Restores the backup in `from` to the directory `to`, which must be absent or empty. `peers_address` is where other
/// nodes will reach the node; empty for one that stays alone. `keys` open an encrypted backup, and encrypt the new directory.
/// Blocks the thread.
pub fn restore(
    from: &dyn Source,
    to: &Path,
    peers_address: &str,
    keys: Option<&MasterKeys>,
) -> Result<Restored, BackupError> {
    let manifest = Manifest::read(from)?;
    let existed = expect_free(to)?;
    let work_dir = to.join(WORK_DIR);
    let made =
        make((from, &manifest), &work_dir, peers_address, keys).and_then(|(data, restored)| {
            let moved = data.move_to(to);
            moved.map_err(|e| BackupError::Failed(e.to_string()))?;
            Ok(restored)
        });
    let cleared = remove_dir(&work_dir).and_then(|()| match made.is_err() {
        true => undo_move(to, existed),
        false => Ok(()),
    });
    if let Err(error) = cleared {
        tracing::warn!(path = %to.display(), %error, "failed to delete the files of an incomplete restore");
    }
    made
}

/// Deletes what a failed restore has moved up, and the directory if the restore has made it.
fn undo_move(to: &Path, existed: bool) -> std::io::Result<()> {
    for part in DataDir::parts(to) {
        remove_dir(&part)?;
    }
    if existed || !to.try_exists()? {
        return Ok(());
    }
    std::fs::remove_dir(to)
}

/// Fails unless the target is absent or empty: a restore never overwrites anything. Returns whether the directory
/// exists.
fn expect_free(to: &Path) -> Result<bool, BackupError> {
    let entries = match std::fs::read_dir(to) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(e) => return Err(BackupError::io(to)(e)),
        Ok(entries) => entries,
    };
    for entry in entries {
        let name = entry.map_err(BackupError::io(to))?.file_name();
        // Allowed are what a file system has in its root, and what an interrupted restore has left.
        let left_over = name == WORK_DIR && !DataDir::is_in_use(&to.join(&name));
        if name != "lost+found" && !left_over {
            return Err(BackupError::Occupied(to.to_owned()));
        }
    }
    remove_dir(&to.join(WORK_DIR)).map_err(BackupError::io(to))?;
    Ok(true)
}

fn make(
    (from, manifest): (&dyn Source, &Manifest),
    dir: &Path,
    peers_address: &str,
    keys: Option<&MasterKeys>,
) -> Result<(DataDir, Restored), BackupError> {
    let failed = |e: &dyn std::fmt::Display| BackupError::Failed(e.to_string());
    let backup_seal = MasterKeys::seal(keys, manifest.encryption.as_ref())
        .map_err(|e| BackupError::Failed(format!("{}: {e}", from.place().display())))?;
    let mut data = DataDir::open(dir).map_err(|e| failed(&e))?;
    data.unlock(keys).map_err(|e| failed(&e))?;
    let seal = data.seal().cloned();
    let log = LogOptions::sealed_with(seal.clone());
    let blocks = BlockOptions::sealed_with(seal.clone());
    let checkpoints = CheckpointStore::open(&data.checkpoints_path()).map_err(|e| failed(&e))?;
    let node = data.node_id();
    let fresh = Fresh {
        node,
        address: peers_address.to_owned(),
        log: LogStore::open(&data.log_path(), log).map_err(|e| failed(&e))?,
        blocks: BlockStore::open(&data.blocks_path(), blocks).map_err(|e| failed(&e))?,
        checkpoints: checkpoints.sealed_with(seal),
        backup_seal,
    };
    let mut queues = 0;
    for summary in &manifest.partitions {
        let state = restore_partition(from, summary, &fresh)?;
        queues += state.catalog().map_or(0, |catalog| {
            let users = catalog.queues().filter(|row| row.subscription == 0);
            users.count()
        });
    }
    drop(fresh);
    let cluster = rand::random::<u64>().max(1);
    let membership = Membership {
        partitions: manifest.partitions.len() as u32,
        members: BTreeMap::from([(node.0, peers_address.to_owned())]),
        founder: false,
        joined: false,
        removed_at: None,
    };
    let text = serde_json::to_string(&membership).map_err(|e| failed(&e))?;
    data.set_cluster(cluster, &text).map_err(|e| failed(&e))?;
    let restored = Restored {
        node,
        cluster,
        partitions: manifest.partitions.len(),
        queues,
        began_ms: manifest.began_ms,
    };
    Ok((data, restored))
}

fn restore_partition(
    from: &dyn Source,
    summary: &FileSummary,
    fresh: &Fresh,
) -> Result<Partition, BackupError> {
    let path = from.place().join(&summary.file);
    let partition = PartitionId(summary.partition);
    let mut reader = PartitionReader::open(from, summary, fresh.backup_seal.clone())?;
    let mut rows: Vec<(Bytes, Bytes)> = Vec::new();
    let mut blocks = BTreeSet::new();
    while let Some(part) = reader.next()? {
        rows.extend(part.rows.into_iter().map(|row| (row.key, row.value)));
        for block in part.blocks {
            let name = block
                .name
                .ok_or_else(|| BackupError::damaged(&path, "a data block has no ID"))?;
            let id = BlockId {
                partition,
                log: name.queue,
                first: name.first,
            };
            let records = block.records.into_iter().map(|r| (r.position, r.record));
            fresh.blocks.put(id, records.collect());
            blocks.insert(id);
        }
        if fresh.blocks.unwritten_bytes() > UNWRITTEN_BYTES_MAX {
            fresh.blocks.sync_all().map_err(BackupError::io(&path))?;
        }
    }
    let mut state = Partition::restore(partition, rows)
        .map_err(|e| BackupError::damaged(&path, e.to_string()))?;
    let mut named = state.blocks().into_iter();
    if named.any(|block| !blocks.contains(&block_id(partition, block))) {
        return Err(BackupError::damaged(
            &path,
            "a referenced data block is missing",
        ));
    }
    if partition == PartitionId::CATALOG {
        make_only_member(&mut state, fresh);
    }
    fresh.blocks.sync_all().map_err(BackupError::io(&path))?;
    lay_down(
        (fresh.node, &fresh.address),
        partition,
        summary.applied_index,
        state.snapshot(),
        &fresh.log,
        &fresh.checkpoints,
    )
    .map_err(BackupError::io(&path))?;
    Ok(state)
}

/// Makes the new node the only member, by the catalog's own commands.
fn make_only_member(state: &mut Partition, fresh: &Fresh) {
    let Some(catalog) = state.catalog() else {
        return;
    };
    let old: Vec<u64> = catalog.members().map(|member| member.node).collect();
    let mut changes = Vec::new();
    for kind in [
        catalog
            .members_change()
            .map(|_| change_members::Kind::Finish(Done {})),
        Some(change_members::Kind::ClearLeaders(Done {})),
    ]
    .into_iter()
    .flatten()
    {
        changes.push(catalog::Kind::ChangeMembers(ChangeMembers {
            if_version: catalog.members_version() + changes.len() as u64,
            kind: Some(kind),
        }));
    }
    changes.extend(
        old.into_iter()
            .map(|node| catalog::Kind::RemoveMember(RemoveMember { node })),
    );
    let member = MemberRow {
        node: fresh.node.0,
        peer_address: fresh.address.clone(),
        ..MemberRow::default()
    };
    changes.push(catalog::Kind::SetMember(SetMember {
        member: Some(member),
    }));
    let rows: Vec<PartitionRow> = catalog
        .all_placed()
        .map(|row| PartitionRow {
            nodes: vec![fresh.node.0],
            leader: fresh.node.0,
            begun: true,
            ..row.clone()
        })
        .collect();
    if !rows.is_empty() {
        changes.push(catalog::Kind::ChangeMembers(ChangeMembers {
            if_version: catalog.members_version() + changes.len() as u64,
            kind: Some(change_members::Kind::Place(PlacePartitions {
                rows,
                if_version: None,
            })),
        }));
    }
    let commands = changes.into_iter().map(|kind| Command {
        kind: Some(command::Kind::Catalog(Box::new(Catalog {
            kind: Some(kind),
        }))),
    });
    let proposal = Proposal {
        commands: commands.collect(),
        ..Proposal::default()
    };
    // The effects can be ignored, as the catalog's partition holds no queue.
    state.apply(state.last_applied_at(), proposal, &mut Effects::default());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_restored_over_anything_or_from_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("backup"), dir.path().join("data"));
        std::fs::create_dir(&from).unwrap();
        let error = restore(&from, &to, "", None).unwrap_err();
        assert!(matches!(error, BackupError::Damaged { .. }), "{error}");
        let mut manifest = Manifest::new("1".into(), 1, None);
        manifest.partitions = vec![FileSummary {
            file: "partition-0.backup".into(),
            ..FileSummary::default()
        }];
        manifest.write(&from).unwrap();
        drop(DataDir::open(&to).unwrap());
        let error = restore(&from, &to, "", None).unwrap_err();
        assert!(matches!(error, BackupError::Occupied(_)), "{error}");
        let elsewhere = dir.path().join("other");
        assert!(
            restore(&from, &elsewhere, "", None).is_err(),
            "a file is missing"
        );
        assert!(!elsewhere.exists());
        // A volume, with what its file system has in its root and what an interrupted restore has left.
        let volume = tempfile::tempdir().unwrap();
        std::fs::create_dir(volume.path().join("lost+found")).unwrap();
        std::fs::create_dir(volume.path().join(WORK_DIR)).unwrap();
        let error = restore(&from, volume.path(), "", None).unwrap_err();
        assert!(!matches!(error, BackupError::Occupied(_)), "{error}");
        assert!(!volume.path().join(WORK_DIR).exists());
        let left: Vec<_> = std::fs::read_dir(dir.path())
            .unwrap()
            .flatten()
            .map(|e| e.file_name())
            .collect();
        assert_eq!(left.len(), 2, "{left:?}");
    }
}
