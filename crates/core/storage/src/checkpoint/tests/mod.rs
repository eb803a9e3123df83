//! Tests of the checkpoint store against a map.

mod churn;
mod crash_points;
mod migration;

use std::collections::BTreeSet;
use std::path::PathBuf;

use bytes::Bytes;
use levada_types::rows::Row;
use proptest::prelude::*;

use super::*;
use crate::fault::flip_bit;

const P: PartitionId = PartitionId(3);

fn key(number: u64) -> Bytes {
    number.to_be_bytes().to_vec().into()
}

fn row(number: u64, version: u64, bytes: usize) -> Row {
    let mut value = format!("secret {number} {version} ").into_bytes();
    value.resize(bytes.max(value.len()), b'.');
    (key(number), value.into())
}

/// Writes some rows, deletes others, and retains the rest.
fn edit(rows: Vec<Row>, deleted: impl IntoIterator<Item = u64>) -> Changes {
    let changed: BTreeSet<Bytes> = rows
        .iter()
        .map(|(key, _)| key.clone())
        .chain(deleted.into_iter().map(key))
        .collect();
    let starts = std::iter::once(Bytes::new())
        .chain(changed.iter().map(|key| [&key[..], &[0]].concat().into()));
    let ends = changed
        .iter()
        .cloned()
        .chain([Bytes::from_static(&[0xff; 9])]);
    Changes::new(
        rows,
        starts.zip(ends).map(|(start, end)| start..end).collect(),
    )
}

/// Rows of 500 bytes with even keys.
fn table(count: u64, version: u64) -> Changes {
    Changes::new(
        (0..count).map(|n| row(2 * n, version, 500)).collect(),
        Vec::new(),
    )
}

fn meta(applied_index: u64) -> CheckpointMeta {
    CheckpointMeta {
        applied_index,
        opaque: applied_index.to_string().into(),
    }
}

fn open(dir: &Path) -> CheckpointStore {
    CheckpointStore::open(dir, CheckpointOptions::default()).unwrap()
}

fn save(store: &CheckpointStore, index: u64, changes: &Changes) -> u64 {
    store.save(P, meta(index), changes, u64::MAX).unwrap()
}

fn load(store: &CheckpointStore) -> Result<(u64, Vec<Row>), CheckpointError> {
    let checkpoint = store.get(P)?.unwrap_or_default();
    Ok((
        checkpoint.meta.applied_index,
        checkpoint.pages.read_rows(|rows| rows.collect())?,
    ))
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir.join(PAGES_DIR)).unwrap();
    let paths: BTreeSet<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.into_iter().collect()
}

fn reclaim_all(store: &CheckpointStore) -> Result<(), CheckpointError> {
    while store.reclaim(u64::MAX)? {}
    Ok(())
}

proptest! {
    /// This is what lets a returning replica fetch only the pages that differ.
    #[test]
    fn pages_depend_only_on_the_rows(
        edits in prop::collection::vec(prop::collection::btree_map(0..300_u64, prop::option::of(0..9_000_usize), 0..120), 1..6),
    ) {
        let (mut pages, mut rows) = (Pages::default(), Vec::new());
        for (version, writes) in (0..).zip(edits) {
            let written = writes.iter().filter_map(|(number, bytes)| Some(row(*number, version, (*bytes)?)));
            let changes = edit(written.collect(), writes.keys().copied());
            (pages, rows) = (pages.apply(&changes).unwrap(), changes.apply(&rows));
            prop_assert_eq!(&pages.read_rows(|rows| rows.collect::<Vec<_>>()).unwrap(), &rows);
            let at_once = Pages::default().apply(&Changes::new(rows.clone(), Vec::new())).unwrap();
            prop_assert!(pages.ids().eq(at_once.ids()));
        }
    }
}

#[test]
fn three_inserts_write_three_pages_of_a_large_state() {
    let dir = tempfile::tempdir().unwrap();
    let (store, all) = (open(dir.path()), table(40_000, 0));
    save(&store, 1, &all);
    let before: BTreeSet<PageId> = store.base(P).pages.ids().copied().collect();
    let inserts = edit(
        [1, 30_001, 79_001]
            .map(|number| row(number, 1, 500))
            .to_vec(),
        [],
    );
    save(&store, 2, &inserts);
    let new_pages = store
        .base(P)
        .pages
        .ids()
        .filter(|id| !before.contains(*id))
        .count();
    assert!(
        (3..=6).contains(&new_pages),
        "{new_pages} of {} pages",
        before.len()
    );
    assert!(
        std::fs::metadata(dir.path().join("pages/3.manifest"))
            .unwrap()
            .len()
            < 1_000
    );
    drop(store);
    assert_eq!(
        load(&open(dir.path())).unwrap(),
        (2, inserts.apply(all.rows()))
    );
}

#[test]
fn index_is_rebuilt_after_an_error_or_its_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let (store, all) = (open(dir.path()), table(1_000, 0));
    save(&store, 1, &all);
    assert_eq!(save(&store, 2, &all), 0, "all pages are found");
    lock(&store.writer).index.inject_error();
    save(&store, 3, &edit(Vec::new(), []));
    assert_eq!(save(&store, 4, &all), 0);
    std::fs::remove_dir_all(dir.path().join(INDEX_DIR)).unwrap();
    assert_eq!(save(&store, 5, &all), 0);
    drop(store);
    let store = open(dir.path());
    assert_eq!(save(&store, 6, &all), 0);
    assert_eq!(load(&store).unwrap(), (6, all.rows().to_vec()));
}

#[test]
fn checkpoint_that_does_not_fit_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (store, all) = (open(dir.path()), table(1_000, 0));
    save(&store, 1, &all);
    let before = files(dir.path());
    let result = store.save(P, meta(2), &table(1_000, 1), 100_000);
    assert!(
        matches!(result, Err(CheckpointError::NoSpace { .. })),
        "{result:?}"
    );
    assert_eq!((files(dir.path()), load(&store).unwrap().0), (before, 1));
    store
        .save(P, meta(2), &all, 0)
        .expect("unchanged pages need no space");
    store
        .save(P, meta(3), &table(1, 0), 1_000)
        .expect("a deletion needs little space");
    assert!(crate::disk::dir_bytes(&dir.path().join(PAGES_DIR)).unwrap() < 2_000);
}

#[test]
fn damage_to_any_file_is_found_and_repaired_from_all_rows() {
    let damages: [fn(&Path); 4] = [
        |path| flip_bit(path, 5).unwrap(),
        |path| flip_bit(path, 8 * std::fs::metadata(path).unwrap().len() - 1).unwrap(),
        |path| std::fs::write(path, "").unwrap(),
        |path| std::fs::remove_file(path).unwrap(),
    ];
    for (damage, file) in damages
        .into_iter()
        .flat_map(|damage| [(damage, 0), (damage, 1)])
    {
        let dir = tempfile::tempdir().unwrap();
        let (store, all) = (open(dir.path()), table(200, 0));
        save(&store, 5, &all);
        store.verify(P, &|_| true).unwrap();
        damage(&files(dir.path())[file]);
        let copy = tempfile::tempdir().unwrap();
        crate::offline::copy_dir(dir.path(), copy.path()).unwrap();
        let restarted = open(copy.path());
        let error = restarted
            .get_for_log(P, 6)
            .and_then(|_| load(&restarted))
            .unwrap_err();
        assert!(error.is_damage(), "{error}");
        assert!(store.verify(P, &|_| true).unwrap_err().is_damage() && store.base(P).is_damaged());
        save(&store, 5, &all);
        store.verify(P, &|_| true).unwrap();
        assert!(!store.base(P).is_damaged());
        drop(store);
        assert_eq!(load(&open(dir.path())).unwrap(), (5, all.rows().to_vec()));
    }
}

#[test]
fn files_stay_while_a_snapshot_reads_them() {
    let dir = tempfile::tempdir().unwrap();
    let (store, all) = (open(dir.path()), table(200, 0));
    save(&store, 1, &all);
    let snapshot = store.base(P).pages.clone();
    store.remove(P).unwrap();
    assert_eq!(snapshot.read_rows(|rows| rows.count()).unwrap(), 200);
    drop(snapshot);
    reclaim_all(&store).unwrap();
    assert_eq!(files(dir.path()), [] as [PathBuf; 0]);
}

#[test]
fn encrypted_files_contain_no_key_value_or_page_id() {
    let dir = tempfile::tempdir().unwrap();
    let open_with = |key| {
        CheckpointStore::open(
            dir.path(),
            CheckpointOptions::with_cipher(Some(Arc::new(Cipher::new(&[key; 32])))),
        )
    };
    let store = open_with(1).unwrap();
    let all = Changes::new(
        vec![("secret key".into(), "secret value".into())],
        Vec::new(),
    );
    save(&store, 1, &all);
    assert_eq!(save(&store, 2, &all), 0);
    let id = *store.base(P).pages.ids().next().unwrap();
    drop(store);
    for path in files(dir.path())
        .into_iter()
        .chain([dir.path().join("index/db")])
    {
        let bytes = std::fs::read(&path).unwrap();
        assert!(
            !bytes
                .windows(6)
                .any(|window| window == b"secret" || *window == id[..6]),
            "{path:?}"
        );
    }
    assert!(load(&open_with(2).unwrap()).unwrap_err().is_damage());
    assert_eq!(load(&open_with(1).unwrap()).unwrap().1, all.rows());
}
