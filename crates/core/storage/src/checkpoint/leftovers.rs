//! Deletes the partial files that sled leaves when the process ends while it opens a database.
//!
//! sled reports these files as corruption, although the database is complete without them.

use std::path::Path;
use std::{fs, io};

use super::CheckpointStore;
use super::sync::if_exists;

/// Must be called before sled opens `dir`.
pub(super) fn delete(dir: &Path) -> io::Result<()> {
    // sled writes `conf` in two steps, and then creates `db`.
    let is_created = CheckpointStore::exists(dir)?;
    for entry in if_exists(fs::read_dir(dir))?.into_iter().flatten() {
        let path = entry?.path();
        // sled writes `snap.N.generating` and renames it, but its next recovery also loads a file with this name.
        let is_snapshot = path.extension().is_some_and(|end| end == "generating");
        if is_snapshot || (!is_created && path.ends_with("conf")) {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use levada_types::PartitionId;

    use super::super::CheckpointMeta;
    use super::*;

    #[test]
    fn partial_files_of_an_interrupted_open_are_ignored() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("conf"), "segment_size: 524288\nuse_compr").unwrap();
        let meta = CheckpointMeta {
            applied_index: 7,
            opaque: "meta".into(),
        };
        let rows = [("key".into(), "value".into())];
        let open = || CheckpointStore::open(dir.path()).unwrap();
        open().save(PartitionId(1), meta, &rows).unwrap();
        for content in ["", "the first bytes of a snapshot"] {
            fs::write(dir.path().join("snap.7FFFFFFFFFFFFFFF.generating"), content).unwrap();
            assert_eq!(open().load(PartitionId(1)).unwrap().unwrap().rows, rows);
        }
    }
}
