//! Makes a new data directory from a backup, for the only node of a new cluster.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::Partition;
use levada_storage::blocks::BlockId;
use levada_storage::{MasterKeys, Seal};
use levada_types::{NodeId, PartitionId};

use super::files::{BackupError, FileSummary, Manifest, PartitionReader, Source};
use super::new_cluster::{NewCluster, create_cluster};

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
    let seal = MasterKeys::seal(keys, manifest.encryption.as_ref())
        .map_err(|e| BackupError::Failed(format!("{}: {e}", from.place().display())))?;
    let created = create_cluster(to, peers_address, keys, &mut |new| {
        let mut summaries = manifest.partitions.iter();
        summaries.try_for_each(|summary| restore_partition(from, summary, seal.clone(), new))
    })?;
    Ok(Restored {
        node: created.node,
        cluster: created.cluster,
        partitions: manifest.partitions.len(),
        queues: created.queues,
        began_ms: manifest.began_ms,
    })
}

fn restore_partition(
    from: &dyn Source,
    summary: &FileSummary,
    seal: Option<Arc<Seal>>,
    new: &mut NewCluster,
) -> Result<(), BackupError> {
    let path = from.place().join(&summary.file);
    let partition = PartitionId(summary.partition);
    let mut reader = PartitionReader::open(from, summary, seal)?;
    let mut rows: Vec<(Bytes, Bytes)> = Vec::new();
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
            new.put_block(id, records.collect())?;
        }
    }
    let state = Partition::restore(partition, rows)
        .map_err(|e| BackupError::damaged(&path, e.to_string()))?;
    if !new.missing_blocks(&state).is_empty() {
        return Err(BackupError::damaged(
            &path,
            "a referenced data block is missing",
        ));
    }
    new.add_partition(state, summary.applied_index);
    Ok(())
}

#[cfg(test)]
mod tests {
    use levada_storage::DataDir;

    use super::super::new_cluster::WORK_DIR;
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
