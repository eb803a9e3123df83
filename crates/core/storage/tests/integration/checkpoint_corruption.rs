//! Tests of opening checkpoints after bit flips in sled's pages.
#![cfg(test)]

use std::fs;
use std::path::Path;

use bytes::Bytes;
use levada_types::PartitionId;

use levada_storage::checkpoint::{CheckpointError, CheckpointMeta, CheckpointStore};

const PARTITION: PartitionId = PartitionId(1);
const OTHER_PARTITION: PartitionId = PartitionId(2);

fn marker(index: u64) -> String {
    format!("a row of checkpoint {index}")
}

/// The marker is in the last row, so that it does not share a page with the manifest.
fn rows(index: u64) -> Vec<(Bytes, Bytes)> {
    let plain = (0..100).map(|key| (vec![key].into(), Bytes::new()));
    plain
        .chain([(vec![100].into(), marker(index).into())])
        .collect()
}

fn meta(applied_index: u64) -> CheckpointMeta {
    CheckpointMeta {
        applied_index,
        opaque: Bytes::new(),
    }
}

fn save(store: &CheckpointStore, id: PartitionId, index: u64) -> Result<(), CheckpointError> {
    store.save(id, meta(index), &rows(index)).map(drop)
}

fn assert_loads(store: &CheckpointStore, id: PartitionId, index: u64) {
    let checkpoint = store.load(id).unwrap().unwrap();
    assert_eq!(checkpoint.meta.applied_index, index);
    assert_eq!(checkpoint.rows, rows(index));
}

/// Creates a store with corruption that sled's recovery does not notice.
///
/// sled occasionally relocates a marked page to the latest segment. Recovery verifies that segment and rejects the whole
/// store. These tests need a store that opens, so a rejected one is created again.
fn create_corrupt_store(dir: &Path, corrupt: &[u64]) {
    for _ in 0..5 {
        write_and_corrupt(dir, corrupt);
        match CheckpointStore::open(dir) {
            Ok(_) => return,
            Err(CheckpointError::Unusable { .. }) => fs::remove_dir_all(dir).unwrap(),
            Err(error) => panic!("{error}"),
        }
    }
    panic!("sled's recovery detected the corruption in every attempt");
}

/// Saves checkpoints 1 and 2 of one partition and checkpoint 3 of another, and flips bits in the pages of those listed
/// in `corrupt`.
fn write_and_corrupt(dir: &Path, corrupt: &[u64]) {
    let store = CheckpointStore::open(dir).unwrap();
    for (id, index) in [(PARTITION, 1), (PARTITION, 2), (OTHER_PARTITION, 3)] {
        save(&store, id, index).unwrap();
    }
    // Add filler and reopen, so that sled's recovery does not notice the corruption: it verifies only the latest
    // segment, and those written since the previous recovery.
    let filler: Vec<_> = (0..=u8::MAX)
        .map(|key| (vec![key].into(), vec![key; 2_000].into()))
        .collect();
    for id in 10..14 {
        store.save(PartitionId(id), meta(1), &filler).unwrap();
    }
    drop(store);
    drop(CheckpointStore::open(dir).unwrap());
    // Waits until sled's threads have released the file.
    fs::File::open(dir.join("db")).unwrap().lock().unwrap();
    let mut bytes = fs::read(dir.join("db")).unwrap();
    for marker in corrupt.iter().copied().map(marker) {
        for offset in 0..bytes.len() {
            if bytes[offset..].starts_with(marker.as_bytes()) {
                bytes[offset] ^= 1;
            }
        }
    }
    fs::write(dir.join("db"), bytes).unwrap();
}

#[test]
fn corrupt_older_checkpoint_does_not_fail_next_checkpoint_write() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("checkpoints");
    create_corrupt_store(&dir, &[1]);
    let unscanned = CheckpointStore::open(&dir).unwrap();
    assert_loads(&unscanned, PARTITION, 2);
    assert!(save(&unscanned, PARTITION, 4).is_err());
    drop(unscanned);

    let store = CheckpointStore::open_and_reclaim(&dir).unwrap();
    assert_loads(&store, PARTITION, 2);
    assert_loads(&store, OTHER_PARTITION, 3);
    save(&store, PARTITION, 4).unwrap();
    assert_loads(&store, PARTITION, 4);
}

#[test]
fn older_checkpoint_is_loaded_if_the_newer_one_is_corrupt() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("checkpoints");
    create_corrupt_store(&dir, &[2]);
    let store = CheckpointStore::open_and_reclaim(&dir).unwrap();
    assert_loads(&store, PARTITION, 1);
    assert_loads(&store, OTHER_PARTITION, 3);
}

#[test]
fn partition_without_intact_checkpoint_fails_to_load() {
    for (id, corrupt) in [(PARTITION, &[1, 2][..]), (OTHER_PARTITION, &[3])] {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("checkpoints");
        create_corrupt_store(&dir, corrupt);
        let store = CheckpointStore::open_and_reclaim(&dir).unwrap();
        let result = store.load(id);
        assert!(
            matches!(result, Err(CheckpointError::Unusable { .. })),
            "{result:?}"
        );
    }
}
