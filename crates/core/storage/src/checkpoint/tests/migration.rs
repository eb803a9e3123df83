//! The migration from the store of 0.4.0, and the copy for a rollback. The cluster tests use that release itself.

use super::*;

fn unchanged(rows: &mut dyn Iterator<Item = Row>) -> Vec<Row> {
    rows.collect()
}

/// Writes a directory that has only the old store, as version 0.4.0 leaves it.
pub(super) fn write_old_store(
    dir: &Path,
    options: CheckpointOptions,
    index: u64,
    changes: &Changes,
) {
    let store = CheckpointStore::open(dir, options).unwrap();
    store.keep_rollback_copy(unchanged).unwrap();
    save(&store, index, changes);
    drop(store);
    std::fs::remove_dir_all(dir.join(PAGES_DIR)).unwrap();
}

#[test]
fn old_store_is_imported_and_then_deleted() {
    for cipher in [None, Some(Arc::new(Cipher::new(&[1; 32])))] {
        let (dir, all) = (tempfile::tempdir().unwrap(), table(1_500, 0));
        let options = CheckpointOptions::with_cipher(cipher);
        write_old_store(dir.path(), options.clone(), 7, &all);
        // sled leaves this file if it is killed while it opens.
        std::fs::write(dir.path().join("snap.7FFFFFFFFFFFFFFF.generating"), "").unwrap();
        CheckpointStore::open(dir.path(), options.clone())
            .unwrap()
            .delete_rollback_copy()
            .unwrap();
        let entries = std::fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        assert_eq!(
            entries.filter(|name| name != INDEX_DIR).collect::<Vec<_>>(),
            [PAGES_DIR]
        );
        assert_eq!(
            load(&CheckpointStore::open(dir.path(), options).unwrap()).unwrap(),
            (7, all.rows().to_vec())
        );
    }
}

#[test]
fn checkpoint_from_after_a_rollback_replaces_older_pages() {
    let (dir, old_pages) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    save(&open(old_pages.path()), 3, &table(100, 0));
    write_old_store(dir.path(), CheckpointOptions::default(), 9, &table(50, 1));
    std::fs::rename(old_pages.path().join(PAGES_DIR), dir.path().join(PAGES_DIR)).unwrap();
    let store = open(dir.path());
    assert_eq!(load(&store).unwrap(), (9, table(50, 1).rows().to_vec()));
    store.remove(P).unwrap();
    drop(store);
    assert_eq!(open(dir.path()).partitions(), []);
}

#[test]
fn damaged_rollback_copy_is_rebuilt_from_the_pages() {
    let (dir, all) = (tempfile::tempdir().unwrap(), table(100, 0));
    write_old_store(dir.path(), CheckpointOptions::default(), 7, &all);
    drop(open(dir.path()));
    std::fs::write(dir.path().join("conf"), "damaged").unwrap();
    std::fs::write(dir.path().join("db"), "damaged").unwrap();
    open(dir.path()).keep_rollback_copy(unchanged).unwrap();
    std::fs::remove_dir_all(dir.path().join(PAGES_DIR)).unwrap();
    assert_eq!(load(&open(dir.path())).unwrap(), (7, all.rows().to_vec()));
}
