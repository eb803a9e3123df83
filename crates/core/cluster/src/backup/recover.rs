//! Creates a new cluster from the data directories of stopped nodes whose cluster has lost its majority (ADR 63).
//!
//! Each partition comes from the survivor with the most recent readable replica. A partition without one starts empty.

use std::collections::BTreeMap;
use std::io;
use std::path::{Component, Path, PathBuf};

use levada_engine::{Catalog, Partition};
use levada_replica::{Replay, block_id};
use levada_router::resource_name;
use levada_storage::offline::{OfflineDir, OfflineStores};
use levada_storage::{BlockError, BlockId, BlockRecords, MasterKeys, Space};
use levada_types::PartitionId;

use super::BackupError;
use super::new_cluster::{NewCluster, create_cluster, failed};
use super::recovery_report::{
    RecoveredPartition, RecoveryReport, ReplicaRole, describe_inconsistency, resources_in,
};
use crate::stored_membership::Membership;

/// Progress is reported and free space is checked after this many blocks, which are usually 64 MiB.
const BLOCKS_PER_PROGRESS_REPORT: usize = 256;

struct SurvivingNode<'a> {
    dir: &'a OfflineDir,
    stores: OfflineStores,
}

struct Recovery<'a> {
    survivors: Vec<SurvivingNode<'a>>,
    progress: &'a dyn Fn(&str),
}

/// Creates a one-node cluster in `to` from the directories in `from`, which are only read. `peers_address` and `keys`
/// are as for [`super::restore()`]. Blocks the thread.
pub fn recover(
    from: &[PathBuf],
    to: &Path,
    peers_address: &str,
    keys: Option<&MasterKeys>,
    progress: &dyn Fn(&str),
) -> Result<RecoveryReport, BackupError> {
    let dirs = from.iter().map(|path| open(path, to, keys));
    let dirs: Vec<_> = dirs.collect::<Result<_, _>>()?;
    let (old_cluster, partition_count) = common_cluster(&dirs)?;
    let (mut catalog, mut partitions) = (Catalog::default(), Vec::new());
    let created = create_cluster(to, peers_address, keys, &mut |new| {
        let mut survivors = Vec::new();
        for (number, dir) in dirs.iter().enumerate() {
            progress(&format!("reading {}", dir.path.display()));
            ensure_space(&new.dir)?;
            let stores = dir.open_stores(&new.dir.join(format!("survivor-{number}")));
            survivors.push(SurvivingNode {
                dir,
                stores: stores.map_err(BackupError::io(&dir.path))?,
            });
        }
        (catalog, partitions) = Recovery {
            survivors,
            progress,
        }
        .recover_partitions(partition_count, new)?;
        progress("writing checkpoints");
        Ok(())
    })?;
    for (id, inconsistency) in created.inconsistencies {
        partitions[id.0 as usize]
            .warnings
            .push(describe_inconsistency(inconsistency, &catalog));
    }
    Ok(RecoveryReport {
        old_cluster: format!("{old_cluster:016x}"),
        cluster: format!("{:016x}", created.cluster),
        node: created.node.to_string(),
        queues: created.queues,
        partitions,
    })
}

fn open(path: &Path, to: &Path, keys: Option<&MasterKeys>) -> Result<OfflineDir, BackupError> {
    let old = path.canonicalize().map_err(BackupError::io(path))?;
    let new = resolve_path(to).map_err(BackupError::io(to))?;
    if new.starts_with(&old) || old.starts_with(&new) {
        return Err(failed(format!(
            "{} and {} overlap; specify a separate directory for --data",
            path.display(),
            to.display()
        )));
    }
    OfflineDir::open(path, keys).map_err(BackupError::io(path))
}

/// Like `canonicalize`, for a path whose last components may not exist.
fn resolve_path(path: &Path) -> io::Result<PathBuf> {
    let mut resolved = PathBuf::new();
    for component in std::path::absolute(path)?.components() {
        resolved.push(component);
        if resolved.exists() || component == Component::ParentDir {
            resolved = resolved.canonicalize()?;
        }
    }
    Ok(resolved)
}

/// The id of the cluster that all directories belong to, and the number of partitions that they know of.
fn common_cluster(dirs: &[OfflineDir]) -> Result<(u64, u32), BackupError> {
    let (mut cluster, mut partitions) = (None, 0);
    for dir in dirs {
        let path = dir.path.display();
        let id = dir.node.cluster_id.ok_or_else(|| {
            failed(format!(
                "{path} has no data: its node never joined a cluster"
            ))
        })?;
        if *cluster.get_or_insert(id) != id {
            return Err(failed(format!(
                "{} and {path} belong to different clusters",
                dirs[0].path.display()
            )));
        }
        let membership: Membership = serde_json::from_str(&dir.node.members).map_err(|error| {
            failed(format!("{path}: invalid member list in node.json: {error}"))
        })?;
        partitions = partitions.max(membership.partitions);
    }
    let cluster = cluster.ok_or_else(|| failed("specify at least one data directory"))?;
    Ok((cluster, partitions))
}

/// Fails if the disk is nearly full. This must be detected in advance, because a store aborts the process when a write
/// fails.
fn ensure_space(dir: &Path) -> Result<(), BackupError> {
    if Space::for_path(dir)
        .map_err(BackupError::io(dir))?
        .free_bytes
        < levada_router::FREE_SPACE_RESERVE_BYTES
    {
        return Err(failed(
            "not enough free space for the new directory; it needs the size of the old ones plus 1 GiB",
        ));
    }
    Ok(())
}

impl Recovery<'_> {
    fn recover_partitions(
        &self,
        partition_count: u32,
        new: &mut NewCluster,
    ) -> Result<(Catalog, Vec<RecoveredPartition>), BackupError> {
        let (state, report) = self.replay_newest_replica(PartitionId::CATALOG, new)?;
        let Some(catalog) = state.catalog().filter(|_| report.source.is_some()).cloned() else {
            let reasons = report.warnings.iter().map(|warning| format!("\n{warning}"));
            return Err(failed(format!(
                "found no readable replica of the catalog; use another surviving node's data directory, or restore a backup{}",
                reasons.collect::<Vec<_>>().concat()
            )));
        };
        let count = catalog
            .placements()
            .map(|row| row.partition + 1)
            .fold(partition_count, u32::max);
        new.add_partition(state, report.last_index);
        let mut reports = vec![report];
        for id in (1..count).map(PartitionId) {
            (self.progress)(&format!("partition {} of {}", id.0, count - 1));
            ensure_space(&new.dir)?;
            let (mut state, mut report) = self.replay_newest_replica(id, new)?;
            report
                .warnings
                .extend(self.copy_blocks(&mut state, &catalog, new)?);
            report.resources = resources_in(id, &catalog);
            report.tiered_objects = state.tiered_objects().count();
            new.add_partition(state, report.last_index);
            reports.push(report);
        }
        Ok((catalog, reports))
    }

    fn replay_newest_replica(
        &self,
        id: PartitionId,
        new: &NewCluster,
    ) -> Result<(Partition, RecoveredPartition), BackupError> {
        let mut report = RecoveredPartition {
            partition: id.0,
            ..RecoveredPartition::default()
        };
        let mut replicas = Vec::new();
        for SurvivingNode { dir, stores } in &self.survivors {
            if let Some(loss) = stores
                .log_loss
                .as_ref()
                .filter(|_| id == PartitionId::CATALOG)
            {
                report.warnings.push(format!(
                    "the Raft log in {} is incomplete ({loss}), so every partition may lack acknowledged writes",
                    dir.path.display()
                ));
            }
            match Replay::open(&stores.log, &stores.checkpoints, id) {
                Ok(replay) => replicas.extend(replay.map(|replay| (dir, replay))),
                Err(error) => report.warnings.push(format!(
                    "skipped the unreadable replica in {}: {error}",
                    dir.path.display()
                )),
            }
        }
        let was_leader = |dir: &OfflineDir, replay: &Replay<'_>| {
            replay
                .leader
                .is_some_and(|leader| leader.0 == dir.node.node_id)
        };
        let newest = replicas
            .into_iter()
            .max_by_key(|(dir, replay)| (replay.last, was_leader(dir, replay)));
        let Some((dir, mut replay)) = newest else {
            return Ok((Partition::new(id), report));
        };
        while let Some(effects) = replay
            .apply_next_entries()
            .map_err(BackupError::io(&dir.path))?
        {
            for sealed in effects.sealed {
                new.put_block(block_id(id, sealed.block), sealed.records)?;
            }
            for dropped in effects.dropped.into_iter().chain(effects.tiered) {
                new.blocks.drop_block(block_id(id, dropped));
            }
        }
        report.replica = if was_leader(dir, &replay) {
            ReplicaRole::Leader
        } else {
            ReplicaRole::Follower
        };
        report.source = Some(dir.path.display().to_string());
        report.last_index = replay.last.2;
        report.last_write_ms =
            Some(replay.state.last_applied_at().as_millis()).filter(|ms| *ms > 0);
        Ok((replay.state, report))
    }

    /// Copies the blocks that predate the checkpoint, which log replay does not recreate. Returns a warning for each
    /// resource that lost records.
    fn copy_blocks(
        &self,
        state: &mut Partition,
        catalog: &Catalog,
        new: &NewCluster,
    ) -> Result<Vec<String>, BackupError> {
        let blocks = new.missing_blocks(state);
        let mut lost = BTreeMap::new();
        for (done, block) in (1_usize..).zip(&blocks) {
            let id = block_id(state.id(), *block);
            match self.read_block(id) {
                Ok(records) => {
                    let blobs = state.adopt_compacted_block(*block, &records);
                    if blobs > 0 {
                        let reason = "they were deleted or replaced after the surviving replica had stopped replicating";
                        lost.entry(block.queue).or_insert((0, reason.to_owned())).0 += blobs;
                    }
                    new.put_block(id, records.to_vec())?;
                }
                Err(error) => {
                    lost.entry(block.queue).or_insert((0, error.to_string())).0 +=
                        state.discard_block(*block)
                }
            }
            if done.is_multiple_of(BLOCKS_PER_PROGRESS_REPORT) {
                (self.progress)(&format!("  copied {done} of {} blocks", blocks.len()));
                ensure_space(&new.dir)?;
            }
        }
        let warnings = lost.into_iter().map(|(id, (records, error))| {
            format!(
                "discarded {records} unreadable records of {}: {error}",
                resource_name(id, catalog)
            )
        });
        Ok(warnings.collect())
    }

    /// Reads a block from the first surviving node that has it intact. Any node's copy is valid: blocks result from
    /// committed entries, so copies differ only in deleted messages.
    fn read_block(&self, id: BlockId) -> Result<BlockRecords, BlockError> {
        let mut failure = BlockError::Missing(id);
        for survivor in &self.survivors {
            match survivor.stores.read_block(id) {
                Ok(records) => return Ok(records),
                Err(BlockError::Missing(_)) => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}
