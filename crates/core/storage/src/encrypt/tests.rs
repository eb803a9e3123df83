//! Tests of encrypting a data directory in place, including interruptions.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use levada_types::PartitionId;

use super::*;
use crate::blocks::BlockId;
use crate::checkpoint::CheckpointMeta;
use crate::identity::{DataDir, DataDirError};
use crate::log::LogEntry;
use crate::master::{LocalKey, MasterKeyError, MasterKeys};

const P: PartitionId = PartitionId(3);
const SECRET: &[u8] = b"a secret that nobody else may read";
const BLOCK: BlockId = BlockId {
    partition: P,
    log: 9,
    first: 5,
};

fn keys(current: u8, old: Option<u8>) -> MasterKeys {
    let key = |byte| Arc::new(LocalKey::new(&[byte; 32])) as _;
    MasterKeys {
        current: key(current),
        old: old.map(key),
    }
}

fn log_options(cipher: Option<&Arc<Cipher>>) -> LogOptions {
    LogOptions {
        prefill_bytes: 0,
        cipher: cipher.cloned(),
        ..LogOptions::default()
    }
}

/// Writes test data to each store.
fn write_test_data(dir: &DataDir) {
    let cipher = dir.cipher();
    let log = LogStore::open(&dir.log_path(), log_options(cipher)).unwrap();
    log.purge_through(P, 6);
    let entry = |index| LogEntry {
        index,
        bytes: SECRET.into(),
    };
    log.append(P, vec![entry(7), entry(8)], Box::new(|done| done.unwrap()));
    log.put_state(
        P,
        StateKey::VOTE,
        Bytes::from_static(b"vote"),
        Box::new(|done| done.unwrap()),
    );
    drop(log);
    let options = BlockOptions {
        cipher: cipher.cloned(),
        ..BlockOptions::default()
    };
    let blocks = BlockStore::open(&dir.blocks_path(), options).unwrap();
    blocks.put(BLOCK, vec![(5, SECRET.into())]);
    blocks.sync_all().unwrap();
    let checkpoints = open_checkpoints(dir, cipher);
    let meta = CheckpointMeta {
        applied_index: 6,
        opaque: Bytes::new(),
    };
    let rows = [
        (Bytes::from_static(b"a name"), SECRET.into()),
        (Bytes::from_static(b"b"), Bytes::new()),
    ];
    let changes = Changes::new(rows.to_vec(), Vec::new());
    checkpoints.save(P, meta, &changes, u64::MAX).unwrap();
}

fn open_checkpoints(dir: &DataDir, cipher: Option<&Arc<Cipher>>) -> CheckpointStore {
    CheckpointStore::open(
        &dir.checkpoints_path(),
        CheckpointOptions::with_cipher(cipher.cloned()),
    )
    .unwrap()
}

/// Asserts that the stores contain the data from `write_test_data`.
fn assert_test_data(dir: &DataDir) {
    let cipher = dir.cipher();
    let log = LogStore::open(&dir.log_path(), log_options(cipher)).unwrap();
    assert_eq!((log.bounds(P), log.floor(P)), (Some((7, 8)), 7));
    assert_eq!(log.state(P, StateKey::VOTE).unwrap(), &b"vote"[..]);
    assert_eq!(log.read(P, 7..9, 1 << 20).unwrap()[1].bytes, SECRET);
    let options = BlockOptions {
        cipher: cipher.cloned(),
        ..BlockOptions::default()
    };
    let blocks = BlockStore::open(&dir.blocks_path(), options).unwrap();
    assert_eq!(blocks.read(BLOCK, 5).unwrap(), SECRET);
    let found = open_checkpoints(dir, cipher).base(P);
    let rows: Vec<_> = found.pages.read_rows(|rows| rows.collect()).unwrap();
    assert_eq!((&rows[0].0[..], &rows[0].1[..]), (&b"a name"[..], SECRET));
    assert_eq!(rows.len(), 2);
}

/// Whether any file under `dir` contains the given bytes.
fn contains_bytes(dir: &Path, what: &[u8]) -> bool {
    std::fs::read_dir(dir).unwrap().flatten().any(|entry| {
        let path = entry.path();
        match path.is_dir() {
            true => contains_bytes(&path, what),
            false => std::fs::read(&path)
                .unwrap()
                .windows(what.len())
                .any(|w| w == what),
        }
    })
}

#[test]
fn new_directory_never_contains_plaintext() {
    let dir = tempfile::tempdir().unwrap();
    let mut data = DataDir::open(dir.path()).unwrap();
    data.unlock(Some(&keys(1, None))).unwrap();
    write_test_data(&data);
    assert_test_data(&data);
    assert!(!contains_bytes(dir.path(), SECRET) && !contains_bytes(dir.path(), b"a name"));
}

#[test]
fn existing_data_is_encrypted_in_place_despite_interruptions() {
    let dir = tempfile::tempdir().unwrap();
    let mut data = DataDir::open(dir.path()).unwrap();
    data.unlock(None).unwrap();
    write_test_data(&data);
    assert!(contains_bytes(dir.path(), SECRET));
    // Interrupted while the copies are written: the originals remain valid.
    let stores = DataDir::store_dirs(dir.path());
    let reported = std::cell::RefCell::new(Vec::new());
    let progress = |percent: usize| reported.borrow_mut().push(percent);
    copy(
        dir.path(),
        &stores,
        &Arc::new(Cipher::new(&[9; 32])),
        &progress,
    )
    .unwrap();
    assert_eq!(reported.take(), [0, 100]);
    drop(data);
    let mut data = DataDir::open(dir.path()).unwrap();
    data.unlock(None).unwrap();
    assert_test_data(&data);
    data.unlock(Some(&keys(1, None))).unwrap();
    assert_test_data(&data);
    assert!(!contains_bytes(dir.path(), SECRET) && !contains_bytes(dir.path(), b"a name"));
    // Interrupted while the copies are installed: the next start installs the rest.
    std::fs::create_dir(dir.path().join(WORK_DIR)).unwrap();
    std::fs::rename(&stores[2], dir.path().join(WORK_DIR).join("checkpoints")).unwrap();
    drop(data);
    let mut data = DataDir::open(dir.path()).unwrap();
    data.unlock(Some(&keys(1, None))).unwrap();
    assert_test_data(&data);
}

#[test]
fn master_key_rotation_rewraps_the_data_key() {
    let dir = tempfile::tempdir().unwrap();
    let mut data = DataDir::open(dir.path()).unwrap();
    data.unlock(Some(&keys(1, None))).unwrap();
    write_test_data(&data);
    let expect_error = |data: &mut DataDir, keys: Option<&MasterKeys>| match data.unlock(keys) {
        Err(DataDirError::Locked { source, .. }) => source,
        other => panic!("{other:?}"),
    };
    assert!(matches!(
        expect_error(&mut data, None),
        MasterKeyError::Missing(_)
    ));
    assert!(matches!(
        expect_error(&mut data, Some(&keys(2, None))),
        MasterKeyError::WrongKey { .. }
    ));
    data.unlock(Some(&keys(2, Some(1)))).unwrap();
    drop(data);
    let mut data = DataDir::open(dir.path()).unwrap();
    assert!(matches!(
        expect_error(&mut data, Some(&keys(1, None))),
        MasterKeyError::WrongKey { .. }
    ));
    data.unlock(Some(&keys(2, None))).unwrap();
    assert_test_data(&data);
}
