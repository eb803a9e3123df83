//! Restores one partition from its rows and payloads, for both kinds of backup.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use levada_engine::proto::TieredObject;
use levada_engine::{BlockRef, Partition};
use levada_replica::proto;
use levada_router::tier::{self, TierStore};
use levada_storage::blocks::BlockId;
use levada_storage::master::MasterKeyError;
use levada_storage::{Cipher, MasterKeys, WrappedKey};
use levada_types::{NodeId, PartitionId, ResourceId};
use tokio::runtime::Handle;

use super::BackupError;
use super::Gaps;
use super::new_cluster::{NewCluster, create_cluster, failed};
use super::payloads::{PIECE_POSITION, gap_reason};

/// The destination of a restore: the new node's data directory and settings.
pub struct RestoreTarget<'a> {
    /// The data directory, which must be absent or empty.
    pub dir: &'a Path,
    /// The node's address for its peers; empty for a standalone node.
    pub peers_address: &'a str,
    /// The master keys, which encrypt the new directory. They also decrypt a backup that they encrypted.
    pub keys: Option<&'a MasterKeys>,
    /// The key that the operator supplied for the backup.
    pub backup_key: Option<&'a MasterKeys>,
    /// The object store to which tiered objects are restored. Without one, they become local blocks. Needs a Tokio
    /// runtime.
    pub tier: Option<Arc<dyn TierStore>>,
    /// Receives progress messages.
    pub progress: &'a dyn Fn(&str),
}

/// The result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreSummary {
    /// The new node.
    pub node: NodeId,
    /// The new cluster.
    pub cluster: u64,
    /// Number of partitions.
    pub partitions: usize,
    /// Number of users' queues in the catalog.
    pub queues: usize,
    /// The number of tiered objects that the backup lacks.
    pub gaps: u64,
    /// The number of blobs, such as schedules and S3 objects, that changed during the backup and whose data it lacks.
    pub lost_blobs: u64,
    /// When the backup started, in milliseconds since the epoch.
    pub started_ms: u64,
}

impl RestoreTarget<'_> {
    /// The cipher of the backup at `location`, whose data key is `wrapped`; `None` if it is not encrypted.
    pub(super) fn cipher(
        &self,
        location: &Path,
        wrapped: Option<&WrappedKey>,
    ) -> Result<Option<Arc<Cipher>>, BackupError> {
        let name = wrapped.map(|wrapped| wrapped.master.as_str());
        let backup_key = self
            .backup_key
            .filter(|key| Some(key.current.name()) == name);
        MasterKeys::cipher(backup_key.or(self.keys), wrapped).map_err(|error| {
            let location = location.display();
            BackupError::Failed(match error {
                MasterKeyError::Missing(name) | MasterKeyError::WrongKey { required: name, .. } => format!(
                    "{location} is encrypted with the master key or backup key {name}, which was not supplied; \
                     specify a backup key with --key-file, or a master key with LEVADA_ENCRYPTION_KEY_FILE \
                     (after a rotation, LEVADA_ENCRYPTION_OLD_KEY_FILE)"
                ),
                other => format!("{location}: {other}"),
            })
        })
    }

    /// Creates the directory, calling `restore` with the number of each partition.
    pub(super) fn create(
        &self,
        partitions: usize,
        started_ms: u64,
        is_cut: bool,
        restore: impl Fn(usize, &mut NewCluster) -> Result<(), BackupError>,
    ) -> Result<RestoreSummary, BackupError> {
        let created = create_cluster(self.dir, self.peers_address, self.keys, &mut |new| {
            new.is_cut = is_cut;
            (0..partitions).try_for_each(|number| {
                (self.progress)(&format!(
                    "restoring partition {number} ({} of {partitions})",
                    number + 1
                ));
                restore(number, new)
            })
        })?;
        Ok(RestoreSummary {
            node: created.node,
            cluster: created.cluster,
            partitions,
            queues: created.queues,
            gaps: created.gaps,
            lost_blobs: created.lost_blobs,
            started_ms,
        })
    }
}

/// A partition whose payloads are being restored.
pub(super) struct PartitionRestore<'a> {
    new: &'a mut NewCluster,
    tier: Option<Arc<dyn TierStore>>,
    /// The path of the backup file, for error messages.
    path: PathBuf,
    state: Partition,
    /// The bytes read so far of the tiered object that is being restored.
    pieces: BytesMut,
    gaps: Gaps,
    /// The log ID and first position of each tiered object that the backup lacks.
    unreadable_objects: BTreeSet<(u64, u64)>,
    progress: &'a dyn Fn(&str),
    /// Restored tiered objects, each with the position ranges of the local blocks that replace it.
    objects: Vec<(TieredObject, Vec<(u64, u64)>)>,
}

impl<'a> PartitionRestore<'a> {
    pub(super) fn new(
        new: &'a mut NewCluster,
        target: &RestoreTarget<'a>,
        path: PathBuf,
        partition: PartitionId,
        rows: Vec<(Bytes, Bytes)>,
    ) -> Result<Self, BackupError> {
        let mut state = Partition::restore(partition, rows)
            .map_err(|error| BackupError::damaged(&path, error.to_string()))?;
        state.adopt_objects(new.cluster);
        Ok(Self {
            new,
            tier: target.tier.clone(),
            path,
            state,
            pieces: BytesMut::new(),
            gaps: Gaps::default(),
            unreadable_objects: BTreeSet::new(),
            progress: target.progress,
            objects: Vec::new(),
        })
    }

    /// Restores the next payload (a block, or a piece of a tiered object). Payloads must be added in backup order.
    pub(super) fn add(&mut self, block: proto::Block) -> Result<(), BackupError> {
        let name = block
            .name
            .ok_or_else(|| self.damaged("a data block has no ID"))?;
        if gap_reason(&block).is_some()
            || self.unreadable_objects.contains(&(name.queue, name.first))
        {
            self.gaps.record(&block);
            self.unreadable_objects.insert((name.queue, name.first));
            self.pieces.clear();
            return Ok(());
        }
        if let [piece] = block.records.as_slice()
            && piece.position == PIECE_POSITION
        {
            return self.add_object_piece(name, &piece.record);
        }
        let records = block.records.into_iter().map(|r| (r.position, r.record));
        let records: Vec<_> = records.collect();
        // If the block was repaired from a peer during the backup, the peer may already have compacted away records
        // that this state references.
        self.new.lost_blobs += self.state.adopt_compacted_block(
            BlockRef {
                queue: ResourceId(name.queue),
                first: name.first,
            },
            &records,
        );
        self.put_block(name.queue, name.first, records)
    }

    fn put_block(
        &self,
        log: u64,
        first: u64,
        records: Vec<(u64, Bytes)>,
    ) -> Result<(), BackupError> {
        let partition = self.state.id();
        self.new.put_block(
            BlockId {
                partition,
                log,
                first,
            },
            records,
        )
    }

    fn add_object_piece(
        &mut self,
        name: proto::BlockName,
        piece: &[u8],
    ) -> Result<(), BackupError> {
        let log = ResourceId(name.queue);
        let Some(object) = self.state.tiered_object(log, name.first) else {
            // An earlier piece marked the object as expired.
            return Ok(());
        };
        if piece.is_empty() {
            self.pieces.clear();
            self.state.expire_object(&object);
            return Ok(());
        }
        self.pieces.extend_from_slice(piece);
        if self.pieces.len() < object.bytes as usize {
            return Ok(());
        }
        let bytes = std::mem::take(&mut self.pieces).freeze();
        let damaged = |reason| self.damaged(format!("tiered object {}: {reason}", object.name()));
        let mut extents = Vec::new();
        if let Some(store) = &self.tier {
            tier::verify(&object, &bytes).map_err(damaged)?;
            Handle::current()
                .block_on(tier::upload(&**store, &object, bytes))
                .map_err(failed)?;
        } else {
            for records in
                tier::unpack(&object, self.state.object_key(log), &bytes).map_err(damaged)?
            {
                if let Some(((first, _), (last, _))) = records.first().zip(records.last()) {
                    extents.push((*first, *last));
                    self.put_block(object.log, *first, records.to_vec())?;
                }
            }
        }
        self.objects.push((object, extents));
        Ok(())
    }

    /// Checks that no payload is missing, and adds the partition to the new cluster.
    pub(super) fn finish(mut self, applied_index: u64) -> Result<(), BackupError> {
        self.state.discard_objects(|object| {
            self.unreadable_objects
                .contains(&(object.log, object.first))
        });
        self.gaps
            .warnings()
            .for_each(|warning| (self.progress)(&warning));
        self.new.gaps += self.gaps.count;
        let (live, expired): (Vec<_>, Vec<_>) = std::mem::take(&mut self.objects)
            .into_iter()
            .partition(|(object, _)| {
                self.state
                    .tiered_object(ResourceId(object.log), object.first)
                    .is_some()
            });
        if !self
            .state
            .tiered_objects()
            .eq(live.iter().map(|(object, _)| *object))
        {
            return Err(self.damaged("a referenced tiered object is missing"));
        }
        if let Some(store) = &self.tier {
            for (object, _) in expired {
                Handle::current()
                    .block_on(store.delete(&object.key()))
                    .map_err(failed)?;
            }
        } else {
            for (object, extents) in live {
                self.state.replace_object_with_blocks(&object, &extents);
            }
        }
        if !self.new.missing_blocks(&self.state).is_empty() {
            return Err(self.damaged("a referenced data block is missing"));
        }
        self.new.add_partition(self.state, applied_index);
        Ok(())
    }

    fn damaged(&self, reason: impl Into<String>) -> BackupError {
        BackupError::damaged(&self.path, reason)
    }
}

#[cfg(test)]
mod tests;
