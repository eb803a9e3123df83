//! Restores a full backup that a release up to 0.4.0 wrote.

mod files;

use levada_types::PartitionId;

use self::files::PartitionReader;
pub use self::files::{FileSummary, MANIFEST_FILE, Manifest};
use super::partition_restore::{PartitionRestore, RestoreSummary, RestoreTarget};
use super::{BackupError, Source};

/// Restores the backup in `from`. Blocks the thread.
pub fn restore(
    from: &dyn Source,
    target: &RestoreTarget<'_>,
) -> Result<RestoreSummary, BackupError> {
    let manifest = Manifest::read(from)?;
    let cipher = target.cipher(&from.location(), manifest.encryption.as_ref())?;
    target.create(
        manifest.partitions.len(),
        manifest.started_ms,
        manifest.is_cut(),
        |number, new| {
            let summary = &manifest.partitions[number];
            let mut reader = PartitionReader::open(from, summary, cipher.clone())?;
            // All rows precede the first block.
            let (mut rows, mut blocks) = (Vec::new(), Vec::new());
            while blocks.is_empty()
                && let Some(chunk) = reader.next()?
            {
                rows.extend(chunk.rows.into_iter().map(|row| (row.key, row.value)));
                blocks = chunk.blocks;
            }
            let path = from.location().join(&summary.file);
            let mut partition =
                PartitionRestore::new(new, target, path, PartitionId(summary.partition), rows)?;
            loop {
                blocks
                    .into_iter()
                    .try_for_each(|block| partition.add(block))?;
                match reader.next()? {
                    Some(chunk) => blocks = chunk.blocks,
                    None => return partition.finish(summary.applied_index),
                }
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use levada_storage::DataDir;

    use super::super::new_cluster::WORK_DIR;
    use super::files::manifest_json;
    use super::*;

    fn restore(from: &dyn Source, dir: &std::path::Path) -> Result<RestoreSummary, BackupError> {
        let target = RestoreTarget {
            dir,
            peers_address: "",
            keys: None,
            backup_key: None,
            tier: None,
            progress: &|_| {},
        };
        super::restore(from, &target)
    }

    #[test]
    fn restore_rejects_incomplete_backup_and_non_empty_target() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("backup"), dir.path().join("data"));
        std::fs::create_dir(&from).unwrap();
        let error = restore(&from, &to).unwrap_err();
        assert!(matches!(error, BackupError::Damaged { .. }), "{error}");
        std::fs::write(from.join(MANIFEST_FILE), manifest_json(1, 0)).unwrap();
        drop(DataDir::open(&to).unwrap());
        let error = restore(&from, &to).unwrap_err();
        assert!(matches!(error, BackupError::NotEmpty(_)), "{error}");
        let elsewhere = dir.path().join("other");
        assert!(restore(&from, &elsewhere).is_err(), "a file is missing");
        assert!(!elsewhere.exists());
        // A mounted volume, with `lost+found` and the work directory of an interrupted restore.
        let volume = tempfile::tempdir().unwrap();
        std::fs::create_dir(volume.path().join("lost+found")).unwrap();
        std::fs::create_dir(volume.path().join(WORK_DIR)).unwrap();
        let error = restore(&from, volume.path()).unwrap_err();
        assert!(!matches!(error, BackupError::NotEmpty(_)), "{error}");
        assert!(!volume.path().join(WORK_DIR).exists());
        let left: Vec<_> = std::fs::read_dir(dir.path())
            .unwrap()
            .flatten()
            .map(|e| e.file_name())
            .collect();
        assert_eq!(left.len(), 2, "{left:?}");
    }
}
