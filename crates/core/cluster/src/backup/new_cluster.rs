//! Creates the data directory of a new one-node cluster from existing partitions, for a restore or a recovery.
//!
//! The directory is built in a subdirectory of the target, which may be a mount point, and then moved up. `node.json`
//! moves last, so no node can start on the result of an interrupted restore, and the next restore starts over.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use levada_engine::proto::{
    Catalog, ChangeMembers, Command, Done, MemberRow, PartitionRow, PlacePartitions, Proposal,
    RaiseFormat, RemoveMember, SetMember, catalog, change_members, command,
};
use levada_engine::{BlockRef, Effects, Inconsistency, Partition};
use levada_replica::{block_id, write_restored_partition};
use levada_storage::blocks::BlockId;
use levada_storage::disk::remove_dir;
use levada_storage::{
    BlockOptions, BlockStore, CheckpointOptions, CheckpointStore, DataDir, LogOptions, LogStore,
    MasterKeys,
};
use levada_types::{NodeId, PartitionId};

use super::BackupError;
use crate::stored_membership::Membership;

/// The subdirectory in which the new directory is built.
pub(super) const WORK_DIR: &str = "restoring";
/// Maximum size of the blocks that are buffered in memory. Above it, the restore waits for the disk.
const UNWRITTEN_BLOCK_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A cluster that is being created.
pub(super) struct NewCluster {
    /// The new cluster's ID.
    pub(super) cluster: u64,
    /// The work directory. Temporary files in it are deleted at the end.
    pub(super) dir: PathBuf,
    pub(super) blocks: BlockStore,
    /// The number of tiered objects that the backup lacks.
    pub(super) gaps: u64,
    /// The number of blobs whose data the backup lacks.
    pub(super) lost_blobs: u64,
    /// Whether all partitions are known to have been captured at one instant.
    pub(super) is_cut: bool,
    node: NodeId,
    address: String,
    partitions: Vec<Partition>,
    applied_indexes: BTreeMap<PartitionId, u64>,
}

/// A cluster that was created.
pub(super) struct CreatedCluster {
    pub(super) node: NodeId,
    pub(super) cluster: u64,
    /// The number of users' queues.
    pub(super) queues: usize,
    pub(super) gaps: u64,
    pub(super) lost_blobs: u64,
    pub(super) inconsistencies: Vec<(PartitionId, Inconsistency)>,
}

/// A callback that adds every partition and its blocks to the new cluster.
type AddPartitions<'a> = dyn FnMut(&mut NewCluster) -> Result<(), BackupError> + 'a;

impl NewCluster {
    /// Stores a block. Waits for the disk if too many bytes are buffered.
    pub(super) fn put_block(
        &self,
        id: BlockId,
        records: Vec<(u64, Bytes)>,
    ) -> Result<(), BackupError> {
        self.blocks.put(id, records);
        if self.blocks.unwritten_bytes() > UNWRITTEN_BLOCK_BYTES_MAX {
            self.blocks.sync_all().map_err(BackupError::io(&self.dir))?;
        }
        Ok(())
    }

    /// The blocks that a partition references and that have not been stored.
    pub(super) fn missing_blocks(&self, state: &Partition) -> Vec<BlockRef> {
        let mut blocks = state.blocks();
        blocks.retain(|block| !self.blocks.contains(block_id(state.id(), *block)));
        blocks
    }

    /// Adds a partition. Partitions are written to disk only after all have been added.
    pub(super) fn add_partition(&mut self, state: Partition, applied_index: u64) {
        self.applied_indexes.insert(state.id(), applied_index);
        self.partitions.push(state);
    }

    fn write(mut self, data: &mut DataDir) -> Result<CreatedCluster, BackupError> {
        let cipher = data.cipher().cloned();
        let log = LogStore::open(&data.log_path(), LogOptions::with_cipher(cipher.clone()))
            .map_err(failed)?;
        let checkpoints = CheckpointStore::open(
            &data.checkpoints_path(),
            CheckpointOptions::with_cipher(cipher),
        )
        .map_err(failed)?;
        let inconsistencies = Partition::reconcile(&mut self.partitions, self.is_cut);
        for (partition, sealed) in
            Partition::start_epoch(&mut self.partitions, levada_types::clock::wall())
        {
            self.put_block(block_id(partition, sealed.block), sealed.records)?;
        }
        self.blocks.sync_all().map_err(BackupError::io(&self.dir))?;
        let mut queues = 0;
        for mut state in std::mem::take(&mut self.partitions) {
            set_sole_member(&mut state, &self);
            // A new cluster has no upgrade to roll back, so an upgrade hold must not prevent its migration.
            let format = levada_engine::FORMAT_MIN;
            apply(
                &mut state,
                [command::Kind::RaiseFormat(RaiseFormat { format })],
            );
            if let Some(catalog) = state.catalog() {
                queues = catalog.queues().filter(|row| row.subscription == 0).count();
            }
            let (id, member) = (state.id(), (self.node, self.address.as_str()));
            let index = self.applied_indexes[&id];
            write_restored_partition(
                member,
                id,
                index,
                &state.take_all_rows(),
                &log,
                &checkpoints,
            )
            .map_err(BackupError::io(&self.dir))?;
        }
        let membership = Membership {
            partitions: self.applied_indexes.len() as u32,
            members: BTreeMap::from([(self.node.0, self.address)]),
            ..Membership::default()
        };
        membership.store(self.cluster, data).map_err(failed)?;
        Ok(CreatedCluster {
            node: self.node,
            cluster: self.cluster,
            queues,
            gaps: self.gaps,
            lost_blobs: self.lost_blobs,
            inconsistencies,
        })
    }
}

/// Creates a cluster in `to`, which must be absent or empty. `peers_address` is empty for a node without peers. With
/// `keys`, the directory is encrypted. Blocks the thread.
pub(super) fn create_cluster(
    to: &Path,
    peers_address: &str,
    keys: Option<&MasterKeys>,
    add_partitions: &mut AddPartitions<'_>,
) -> Result<CreatedCluster, BackupError> {
    let existed = ensure_empty(to)?;
    let dir = to.join(WORK_DIR);
    // Fails if a concurrent restore holds the lock. Return before the cleanup below, which would delete that restore's
    // files.
    let mut data = DataDir::open(&dir).map_err(failed)?;
    let created = build_data_dir(&mut data, peers_address, keys, add_partitions)
        .and_then(|created| data.move_to(to).map_err(failed).map(|()| created));
    let cleared = remove_dir(&dir).and_then(|()| match created.is_err() {
        true => undo_move(to, existed),
        false => Ok(()),
    });
    if let Err(error) = cleared {
        tracing::warn!(path = %to.display(), %error, "failed to delete temporary files");
    }
    created
}

fn build_data_dir(
    data: &mut DataDir,
    peers_address: &str,
    keys: Option<&MasterKeys>,
    add_partitions: &mut AddPartitions<'_>,
) -> Result<CreatedCluster, BackupError> {
    data.unlock(keys).map_err(failed)?;
    let options = BlockOptions::with_cipher(data.cipher().cloned());
    let mut new = NewCluster {
        cluster: rand::random::<u64>().max(1),
        dir: data.path().to_owned(),
        blocks: BlockStore::open(&data.blocks_path(), options).map_err(failed)?,
        node: data.node_id(),
        address: peers_address.to_owned(),
        partitions: Vec::new(),
        gaps: 0,
        lost_blobs: 0,
        is_cut: false,
        applied_indexes: BTreeMap::new(),
    };
    add_partitions(&mut new)?;
    new.write(data)
}

pub(super) fn failed(error: impl std::fmt::Display) -> BackupError {
    BackupError::Failed(error.to_string())
}

/// Deletes the stores that a failed restore has moved into `to`, and `to` itself unless it `existed` before.
fn undo_move(to: &Path, existed: bool) -> std::io::Result<()> {
    for store_dir in DataDir::store_dirs(to) {
        remove_dir(&store_dir)?;
    }
    if existed || !to.try_exists()? {
        return Ok(());
    }
    std::fs::remove_dir(to)
}

/// Fails unless the target is absent or empty, apart from the files of an interrupted restore, which are deleted.
/// Returns whether the directory exists.
fn ensure_empty(to: &Path) -> Result<bool, BackupError> {
    let entries = match std::fs::read_dir(to) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(e) => return Err(BackupError::io(to)(e)),
        Ok(entries) => entries,
    };
    let work_dir = to.join(WORK_DIR);
    // A stored cluster ID shows that the interrupted restore may have started to move its stores into `to`.
    let was_moving =
        matches!(DataDir::peek(&work_dir), Ok(Some(node)) if node.cluster_id.is_some());
    for entry in entries {
        let path = entry.map_err(BackupError::io(to))?.path();
        let is_left_over = (path == work_dir && !DataDir::is_in_use(&work_dir))
            || (was_moving && DataDir::store_dirs(to).contains(&path));
        if !is_left_over && !path.ends_with("lost+found") {
            return Err(BackupError::NotEmpty(to.to_owned()));
        }
    }
    undo_move(to, true)
        .and_then(|()| remove_dir(&work_dir))
        .map_err(BackupError::io(to))?;
    Ok(true)
}

/// Makes the new node the only member, by applying ordinary catalog commands.
fn set_sole_member(state: &mut Partition, new: &NewCluster) {
    let Some(catalog) = state.catalog() else {
        return;
    };
    let old: Vec<u64> = catalog.members().map(|member| member.node).collect();
    if old.is_empty() {
        // The source cluster never finished its bootstrap, so leave the member list empty. Otherwise the new cluster
        // would count as created, and its auth mode would never be set.
        return;
    }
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
        node: new.node.0,
        peer_address: new.address.clone(),
        ..MemberRow::default()
    };
    changes.push(catalog::Kind::SetMember(SetMember {
        member: Some(member),
    }));
    let rows: Vec<PartitionRow> = catalog
        .placements()
        .map(|row| PartitionRow {
            nodes: vec![new.node.0],
            leader: new.node.0,
            started: true,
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
    changes.extend(super::history::backup_metadata_deletions(catalog));
    let to_command = |kind| command::Kind::Catalog(Box::new(Catalog { kind: Some(kind) }));
    apply(state, changes.into_iter().map(to_command));
}

/// Applies commands that have no effects on queues or blocks.
fn apply(state: &mut Partition, commands: impl IntoIterator<Item = command::Kind>) {
    let commands = commands
        .into_iter()
        .map(|kind| Command { kind: Some(kind) });
    let proposal = Proposal {
        commands: commands.collect(),
        ..Proposal::default()
    };
    state.apply(state.last_applied_at(), proposal, &mut Effects::default());
}
