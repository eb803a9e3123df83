//! Tests of checkpoints on a real disk, intact and damaged.

use super::*;

const P: PartitionId = PartitionId(3);

fn meta(applied_index: u64) -> CheckpointMeta {
    CheckpointMeta {
        applied_index,
        opaque: Bytes::from(format!("meta {applied_index}")),
    }
}

fn rows(range: std::ops::Range<u32>, version: u32) -> Vec<(Bytes, Bytes)> {
    range
        .map(|n| {
            (
                Bytes::from(format!("key {n:06}")),
                Bytes::from(format!("value {n} {version}")),
            )
        })
        .collect()
}

#[test]
fn saved_checkpoint_loads_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    assert_eq!(store.load(P).unwrap(), None);
    store.save(P, meta(10), &rows(0..100, 1)).unwrap();
    drop(store);
    let store = CheckpointStore::open(dir.path()).unwrap();
    let loaded = store.load(P).unwrap().unwrap();
    assert_eq!((loaded.meta, loaded.rows), (meta(10), rows(0..100, 1)));
    assert_eq!(loaded.generation, Generation::Newest);
    assert_eq!(store.partitions().unwrap(), [P]);
    assert!(store.disk_bytes().unwrap() > 0);
}

#[test]
fn saving_a_checkpoint_writes_only_changed_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    let report = |written, unchanged, removed| CheckpointWriteStats {
        written,
        unchanged,
        removed,
    };
    assert_eq!(
        store.save(P, meta(1), &rows(0..10, 1)).unwrap(),
        report(10, 0, 0)
    );
    assert_eq!(
        store.save(P, meta(2), &rows(0..10, 1)).unwrap(),
        report(10, 0, 0)
    );
    let mut changed = rows(2..12, 1);
    changed[0].1 = Bytes::from_static(b"changed");
    assert_eq!(
        store.save(P, meta(3), &changed.clone()).unwrap(),
        report(3, 7, 2)
    );
    let loaded = store.load(P).unwrap().unwrap();
    assert_eq!((loaded.meta, loaded.rows), (meta(3), changed));
}

#[test]
fn removing_a_partition_does_not_affect_others() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    let other = PartitionId(u32::MAX);
    store.save(P, meta(1), &rows(0..3, 1)).unwrap();
    store.save(other, meta(2), &Vec::new()).unwrap();
    assert_eq!(store.partitions().unwrap(), [P, other]);
    store.remove(P).unwrap();
    assert_eq!(store.partitions().unwrap(), [other]);
    assert_eq!(store.load(P).unwrap(), None);
    assert_eq!(store.load(other).unwrap().unwrap().rows, []);
}

/// Modifies the sled tree of a stored checkpoint directly, to simulate a fault in sled.
fn tamper(store: &CheckpointStore, generation: u8, change: impl Fn(&Tree)) {
    let db = store.db.read().unwrap();
    change(
        &db.as_ref()
            .unwrap()
            .open_tree(tree_name(P, generation))
            .unwrap(),
    );
}

#[test]
fn load_falls_back_to_previous_checkpoint_if_newest_is_damaged() {
    type Damage = fn(&Tree);
    let damages: [Damage; 5] = [
        |tree| drop(tree.remove(row::encode_key(b"key 000003")).unwrap()),
        |tree| drop(tree.insert(row::encode_key(b"key 000003"), b"bad").unwrap()),
        |tree| {
            let value = row::encode_value(b"extra", b"row");
            tree.insert(row::encode_key(b"extra"), value).unwrap();
        },
        |tree| {
            let value = row::encode_value(b"key 000003", b"of another save");
            tree.insert(row::encode_key(b"key 000003"), value).unwrap();
        },
        |tree| drop(tree.insert(MANIFEST_KEY, b"bad").unwrap()),
    ];
    for damage in damages {
        let dir = tempfile::tempdir().unwrap();
        let store = CheckpointStore::open(dir.path()).unwrap();
        store.save(P, meta(1), &rows(0..10, 1)).unwrap();
        store.save(P, meta(2), &rows(0..10, 2)).unwrap();
        tamper(&store, b'B', damage);
        let loaded = store.load(P).unwrap().unwrap();
        assert_eq!((loaded.meta, loaded.rows), (meta(1), rows(0..10, 1)));
        assert!(matches!(loaded.generation, Generation::Previous { .. }));
        tamper(&store, b'A', damage);
        let error = store.load(P).unwrap_err();
        assert!(
            matches!(error, CheckpointError::Damaged { partition: P, .. }),
            "{error}"
        );
        store.save(P, meta(3), &rows(0..10, 3)).unwrap();
        assert_eq!(store.load(P).unwrap().unwrap().meta, meta(3));
    }
}

#[test]
fn opening_garbage_files_returns_unusable() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("checkpoints");
    drop(CheckpointStore::open(&dir).unwrap());
    std::fs::write(dir.join("conf"), vec![0xA5; 1_000]).unwrap();
    std::fs::write(dir.join("db"), vec![0xA5; 100_000]).unwrap();
    let error = CheckpointStore::open(&dir).err().unwrap();
    assert!(matches!(error, CheckpointError::Unusable { .. }), "{error}");
}

#[test]
fn sled_panic_closes_the_store_without_aborting() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    store.save(P, meta(1), &rows(0..3, 1)).unwrap();
    let error = store
        .with_db::<()>(|_| panic!("assertion of sled's"))
        .unwrap_err();
    assert!(error.to_string().contains("assertion of sled's"), "{error}");
    let error = store.load(P).unwrap_err();
    assert!(error.to_string().contains("assertion of sled's"), "{error}");
    drop(store);
    let store = CheckpointStore::open(dir.path()).unwrap();
    assert_eq!(store.load(P).unwrap().unwrap().meta, meta(1));
}

#[test]
fn corrupt_sled_files_never_yield_wrong_rows() {
    let root = tempfile::tempdir().unwrap();
    let good = root.path().join("good");
    let store = CheckpointStore::open(&good).unwrap();
    for save in 1..8 {
        store
            .save(P, meta(save), &rows(0..300, save as u32))
            .unwrap();
    }
    drop(store);
    let files: Vec<_> = std::fs::read_dir(&good)
        .unwrap()
        .map(|entry| entry.unwrap())
        .filter(|entry| entry.metadata().unwrap().is_file())
        .map(|entry| (entry.file_name(), std::fs::read(entry.path()).unwrap()))
        .collect();
    let (mut lost, mut reverted) = (0, 0);
    for n in 0..60_u64 {
        let dir = root.path().join(format!("damaged-{n}"));
        std::fs::create_dir(&dir).unwrap();
        let random = n.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let used = |bytes: &[u8]| {
            bytes
                .iter()
                .rposition(|b| *b != 0)
                .map_or(0, |last| last + 1)
        };
        for (name, bytes) in &files {
            let mut bytes = bytes.clone();
            if name == "db" {
                let at = (random % used(&bytes) as u64) as usize;
                match n % 3 {
                    0 => bytes[at] ^= 1 << (random >> 61),
                    1 => bytes[at..].fill(0),
                    _ => bytes.truncate(at),
                }
            }
            std::fs::write(dir.join(name), bytes).unwrap();
        }
        let Ok(store) = CheckpointStore::open(&dir) else {
            lost += 1;
            continue;
        };
        match store.load(P) {
            Err(_) | Ok(None) => lost += 1,
            Ok(Some(found)) => {
                let save = found.meta.applied_index;
                assert_eq!(
                    (found.meta, found.rows),
                    (meta(save), rows(0..300, save as u32))
                );
                reverted += usize::from(save < 7);
            }
        }
        // The log was purged up to the sixth checkpoint, so an older checkpoint is rejected.
        if let Ok(found) = store.load_for_log(P, 7) {
            assert!(found.is_some_and(|found| found.meta.applied_index >= 6));
        }
    }
    assert!(lost > 0 && reverted > 0, "{lost} {reverted}");
}

#[test]
fn gap_between_checkpoint_and_log_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    assert_eq!(store.load_for_log(P, 1).unwrap(), None);
    let error = store.load_for_log(P, 2).unwrap_err();
    assert!(matches!(
        error,
        CheckpointError::Behind {
            applied_index: 0,
            floor: 2,
            ..
        }
    ));
    store.save(P, meta(9), &rows(0..3, 1)).unwrap();
    assert_eq!(store.load_for_log(P, 10).unwrap().unwrap().meta, meta(9));
    let error = store.load_for_log(P, 11).unwrap_err();
    assert!(error.to_string().contains("starts at entry 11"), "{error}");
}

#[test]
fn interrupted_multi_batch_write_leaves_previous_checkpoint_intact() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    store.save(P, meta(1), &rows(0..2_500, 1)).unwrap();
    store.save(P, meta(2), &rows(0..2_500, 2)).unwrap();
    let rows_of_third = rows(1_000..4_000, 3);
    // Writes all batches but the last.
    let started = store.with_db(|db| {
        let trees = open_trees(db, P)?;
        let difference = Difference::between(&trees[0], &rows_of_third)?;
        difference.write(db, &trees[0], &rows_of_third)?;
        Ok((
            store.checkpoint_version(&trees[0])?,
            store.checkpoint_version(&trees[1])?,
        ))
    });
    let second = CheckpointVersion {
        applied_index: 2,
        save: 2,
    };
    assert_eq!(started.unwrap(), (None, Some(second)));
    drop(store);
    let store = CheckpointStore::open(dir.path()).unwrap();
    let loaded = store.load(P).unwrap().unwrap();
    assert_eq!((loaded.meta, loaded.rows), (meta(2), rows(0..2_500, 2)));
    // The next checkpoint is written to the same, partially written tree.
    let report = store.save(P, meta(3), &rows_of_third).unwrap();
    assert!(report.unchanged >= 1_000, "{report:?}");
    drop(store);
    let store = CheckpointStore::open(dir.path()).unwrap();
    let loaded = store.load(P).unwrap().unwrap();
    assert_eq!((loaded.meta, loaded.rows), (meta(3), rows_of_third));
}

#[test]
fn only_invalid_or_missing_data_is_damage() {
    use rustix::io::Errno;
    let dir = tempfile::tempdir().unwrap();
    let is_damage = |error| {
        let failed = call_sled(dir.path(), || Err::<(), _>(error));
        failed.unwrap_err().is_damage()
    };
    for errno in [
        Errno::MFILE,
        Errno::NOSPC,
        Errno::IO,
        Errno::ACCESS,
        Errno::NOENT,
    ] {
        let error = sled::Error::Io(errno.into());
        // sled clones the errors of its background threads, which drops the error number.
        assert_eq!(is_damage(error.clone()), errno == Errno::NOENT, "{error}");
        assert_eq!(is_damage(error), errno == Errno::NOENT, "{errno}");
    }
    assert!(is_damage(sled::Error::Corruption { at: None, bt: () }));
}

#[test]
fn panic_is_damage_only_if_the_directory_is_writable() {
    let dir = tempfile::tempdir().unwrap();
    let is_damage = |dir: &Path| {
        let failed = call_sled::<()>(dir, || panic!("an assertion of sled"));
        failed.unwrap_err().is_damage()
    };
    assert!(is_damage(dir.path()));
    assert!(!is_damage(Path::new("/dev/null")));
}

#[test]
fn open_waits_for_sled_to_release_its_lock() {
    let dir = tempfile::tempdir().unwrap();
    drop(CheckpointStore::open(dir.path()).unwrap());
    wait_until_closed(dir.path()).unwrap();
    // Simulates a sled thread that still holds the lock after the store was dropped.
    let held = std::fs::File::open(dir.path().join("db")).unwrap();
    held.try_lock().unwrap();
    std::thread::scope(|scope| {
        let (started_tx, started_rx) = std::sync::mpsc::channel();
        let opening = scope.spawn(move || {
            started_tx.send(()).unwrap();
            CheckpointStore::open(dir.path()).map(drop)
        });
        started_rx.recv().unwrap();
        std::thread::sleep(10 * crate::system_error::LOCK_POLL_INTERVAL);
        drop(held);
        opening.join().unwrap().unwrap();
    });
}

#[test]
fn saving_an_older_checkpoint_after_a_newer_one_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    store.save(P, meta(40), &rows(0..9, 1)).unwrap();
    store.save(P, meta(101), &rows(0..9, 2)).unwrap();
    let report = store.save(P, meta(51), &rows(0..9, 3)).unwrap();
    assert_eq!(report, CheckpointWriteStats::default());
    let loaded = store.load_for_log(P, 102).unwrap().unwrap();
    assert_eq!((loaded.meta, loaded.rows), (meta(101), rows(0..9, 2)));
    // The ignored checkpoint has not overwritten the older of the two stored checkpoints either.
    tamper(&store, b'B', |tree| {
        drop(tree.remove(MANIFEST_KEY).unwrap())
    });
    assert_eq!(store.load(P).unwrap().unwrap().meta, meta(40));
}

/// Earlier releases could save an older checkpoint after a newer one, so the write order cannot be trusted.
#[test]
fn checkpoint_with_highest_applied_index_counts_as_newest() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    store.save(P, meta(51), &rows(0..9, 1)).unwrap();
    store.save(P, meta(101), &rows(0..9, 2)).unwrap();
    tamper(&store, b'A', |tree| {
        let mut manifest = Manifest::decode(&tree.get(MANIFEST_KEY).unwrap().unwrap()).unwrap();
        manifest.save = 3;
        tree.insert(MANIFEST_KEY, manifest.encode()).unwrap();
    });
    assert_eq!(store.load_for_log(P, 102).unwrap().unwrap().meta, meta(101));
    // A new checkpoint overwrites the one with the lower applied index.
    store.save(P, meta(120), &rows(0..9, 4)).unwrap();
    tamper(&store, b'A', |tree| {
        drop(tree.remove(MANIFEST_KEY).unwrap())
    });
    assert_eq!(store.load(P).unwrap().unwrap().meta, meta(101));
}

/// If the intact checkpoint were overwritten instead, a crash during the write would leave no intact checkpoint.
#[test]
fn new_checkpoint_overwrites_the_damaged_one_first() {
    let dir = tempfile::tempdir().unwrap();
    let store = CheckpointStore::open(dir.path()).unwrap();
    store.save(P, meta(1), &rows(0..10, 1)).unwrap();
    store.save(P, meta(2), &rows(0..10, 2)).unwrap();
    let damage = |tree: &Tree| drop(tree.remove(row::encode_key(b"key 000003")).unwrap());
    tamper(&store, b'B', damage);
    assert_eq!(store.load(P).unwrap().unwrap().meta, meta(1));
    store.save(P, meta(3), &rows(0..10, 3)).unwrap();
    assert_eq!(store.load(P).unwrap().unwrap().meta, meta(3));
    tamper(&store, b'B', damage);
    assert_eq!(store.load(P).unwrap().unwrap().meta, meta(1));
}
