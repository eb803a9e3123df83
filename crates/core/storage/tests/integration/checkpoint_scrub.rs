//! Tests of verifying and replacing the checkpoints of an open store.
#![cfg(test)]

use std::cell::Cell;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use levada_storage::checkpoint::{CheckpointMeta, CheckpointStore};
use levada_types::PartitionId;

const PARTITION: PartitionId = PartitionId(1);

fn marker(index: u64) -> String {
    format!("a row of checkpoint {index}")
}

/// The second row is large enough for one of sled's blob files.
fn checkpoint(applied_index: u64) -> (CheckpointMeta, Vec<(Bytes, Bytes)>) {
    let meta = CheckpointMeta {
        applied_index,
        opaque: Bytes::new(),
    };
    let small = (vec![0].into(), marker(applied_index).into());
    let large = (vec![1].into(), vec![applied_index as u8; 200_000].into());
    (meta, vec![small, large])
}

fn save(store: &CheckpointStore, index: u64) {
    let (meta, rows) = checkpoint(index);
    store.save(PARTITION, meta, &rows).unwrap();
}

fn open_with_two_generations(parent: &Path) -> (CheckpointStore, PathBuf) {
    let dir = parent.join("checkpoints");
    let store = CheckpointStore::open(&dir).unwrap();
    save(&store, 1);
    save(&store, 2);
    (store, dir)
}

fn find_damage(store: &CheckpointStore) -> Option<String> {
    store.verify(0, &|_| Ok(())).unwrap()
}

/// Changes every occurrence of `pattern` in the files of a directory.
fn corrupt(dir: &Path, pattern: &[u8]) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            corrupt(&path, pattern);
        } else if let Ok(bytes) = fs::read(&path) {
            let file = fs::File::options().write(true).open(&path).unwrap();
            let mut offset = 0;
            while offset < bytes.len() {
                if bytes[offset..].starts_with(pattern) {
                    file.write_all_at(&[!pattern[0]], offset as u64).unwrap();
                    offset += pattern.len();
                } else {
                    offset += 1;
                }
            }
        }
    }
}

#[test]
fn replacing_the_database_repairs_damage_in_either_checkpoint() {
    for pattern in [marker(1).into_bytes(), marker(2).into(), vec![2; 100_000]] {
        let parent = tempfile::tempdir().unwrap();
        let (store, dir) = open_with_two_generations(parent.path());
        assert_eq!(find_damage(&store), None);
        corrupt(&dir, &pattern);
        assert!(find_damage(&store).is_some());
        store.replace(0, &|_| Ok(checkpoint(3))).unwrap();
        assert_eq!(find_damage(&store), None);
        save(&store, 4);
        drop(store);
        let loaded = CheckpointStore::open(&dir).unwrap().load(PARTITION);
        assert_eq!(loaded.unwrap().unwrap().rows, checkpoint(4).1);
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1);
    }
}

#[test]
fn checkpoints_written_during_verification_are_not_reported_as_damage() {
    let parent = tempfile::tempdir().unwrap();
    let (store, _) = open_with_two_generations(parent.path());
    let index = Cell::new(2);
    let save_some = |_| {
        if index.get() < 8 {
            index.set(index.get() + 1);
            save(&store, index.get());
        }
        Ok(())
    };
    assert_eq!(store.verify(0, &save_some).unwrap(), None);
    assert!(index.get() > 3);
}

#[test]
fn failed_verification_or_replacement_leaves_store_usable() {
    let parent = tempfile::tempdir().unwrap();
    let (store, _) = open_with_two_generations(parent.path());
    let full = store.verify(u64::MAX, &|_| Ok(())).unwrap_err();
    assert_eq!(full.kind(), io::ErrorKind::StorageFull);
    let cancel = |_| Err(io::Error::other("cancelled"));
    assert!(store.verify(0, &cancel).is_err());
    assert!(store.replace(0, &|_| Ok(checkpoint(1))).is_err());
    let loaded = store.load(PARTITION).unwrap().unwrap();
    assert_eq!(loaded.rows, checkpoint(2).1);
    assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1);
}
