//! Tests of the data directory: node identity, file permissions, and the quarantine of damaged data.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use super::*;

#[test]
fn node_id_is_stable_across_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    let first = DataDir::open(&path).unwrap();
    let id = first.node_id();
    assert_ne!(id.0, 0);
    drop(first);
    assert_eq!(DataDir::open(&path).unwrap().node_id(), id);
    assert!(path.join("log").is_dir() && path.join("blocks").is_dir());
}

#[test]
fn second_open_fails_while_directory_is_locked() {
    let dir = tempfile::tempdir().unwrap();
    let first = DataDir::open(dir.path()).unwrap();
    let error = DataDir::open(dir.path()).unwrap_err();
    assert!(matches!(error, DataDirError::InUse { .. }), "{error}");
    drop(first);
    DataDir::open(dir.path()).unwrap();
}

#[test]
fn peek_does_not_create_or_lock_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    assert!(DataDir::peek(&path).unwrap().is_none());
    assert!(!path.exists() && !DataDir::is_in_use(&path));
    let data = DataDir::open(&path).unwrap();
    assert!(DataDir::is_in_use(&path));
    assert_eq!(DataDir::peek(&path).unwrap().as_ref(), Some(data.node()));
    drop(data);
    assert!(!DataDir::is_in_use(&path));
    std::fs::remove_file(path.join(NODE_FILE)).unwrap();
    let error = DataDir::peek(&path).unwrap_err();
    assert!(matches!(error, DataDirError::Foreign { .. }), "{error}");
}

#[test]
fn stored_cluster_id_cannot_be_changed() {
    let dir = tempfile::tempdir().unwrap();
    let mut data = DataDir::open(dir.path()).unwrap();
    data.set_cluster(7, "a,b,c").unwrap();
    drop(data);
    let mut data = DataDir::open(dir.path()).unwrap();
    assert_eq!(
        (data.node().cluster_id, data.node().members.as_str()),
        (Some(7), "a,b,c")
    );
    data.set_cluster(7, "a,b,d").unwrap();
    let error = data.set_cluster(8, "").unwrap_err();
    assert!(matches!(
        error,
        DataDirError::OtherCluster {
            found: 7,
            requested: 8,
            ..
        }
    ));
    assert_eq!(data.node().members, "a,b,d");
}

#[test]
fn newer_damaged_or_foreign_directory_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join(NODE_FILE);
    let expect_error = |text: &str| {
        std::fs::write(&file, text).unwrap();
        DataDir::open(dir.path()).unwrap_err()
    };
    let newer = expect_error(r#"{"format_version": 9, "something": "else"}"#);
    assert!(matches!(newer, DataDirError::TooNew { found: 9, .. }));
    assert!(newer.to_string().contains("or a newer one"), "{newer}");
    for garbage in [
        "",
        "\0\0\0",
        "{}",
        r#"{"format_version":1,"node_id":0,"cluster_id":null}"#,
    ] {
        let error = expect_error(garbage);
        assert!(
            matches!(error, DataDirError::Damaged { .. }),
            "{garbage:?}: {error}"
        );
    }
    std::fs::remove_file(&file).unwrap();
    std::fs::write(dir.path().join("holiday.jpg"), "x").unwrap();
    let error = DataDir::open(dir.path()).unwrap_err();
    assert!(matches!(error, DataDirError::Foreign { .. }), "{error}");
}

#[test]
fn emptied_directory_gets_a_new_node_id() {
    let dir = tempfile::tempdir().unwrap();
    let mut data = DataDir::open(dir.path()).unwrap();
    data.set_cluster(7, "a").unwrap();
    let old_id = data.node_id();
    std::fs::write(data.log_path().join("entries"), "x").unwrap();
    std::fs::create_dir(dir.path().join(SIGNING_DIR)).unwrap();
    std::fs::write(dir.path().join(SIGNING_DIR).join("key"), "x").unwrap();
    data.empty().unwrap();
    let new = DataDir::open(dir.path()).unwrap();
    assert_ne!(new.node_id(), old_id);
    assert_eq!(new.node().cluster_id, None);
    assert!(!new.log_path().join("entries").exists());
    assert!(!dir.path().join(SIGNING_DIR).exists());
}

#[test]
fn open_succeeds_after_interrupted_first_start() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("node.tmp"), "{\"form").unwrap();
    std::fs::write(dir.path().join(LOCK_FILE), "").unwrap();
    DataDir::open(dir.path()).unwrap();
}

/// Creates a data directory with a node's files, and some files that belong to no node.
fn create_populated_dir(path: &Path) -> NodeId {
    let mut data = DataDir::open(path).unwrap();
    data.set_cluster(7, "a").unwrap();
    for subdir in [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR, SIGNING_DIR, TLS_DIR] {
        std::fs::create_dir_all(path.join(subdir)).unwrap();
        std::fs::write(path.join(subdir).join("file"), subdir).unwrap();
    }
    std::fs::create_dir_all(path.join("lost+found")).unwrap();
    for file in CREDENTIAL_FILES {
        std::fs::write(path.join(file), "a key").unwrap();
    }
    std::fs::write(path.join("notes"), "an operator's").unwrap();
    data.node_id()
}

/// Asserts that the directory belongs to a new node, and that all of the old node's data was moved to `aside`.
fn assert_quarantined(path: &Path, old_id: NodeId, aside: &Path) {
    let new = DataDir::open(path).unwrap();
    assert_ne!(new.node_id(), old_id);
    assert_eq!(new.node().cluster_id, None);
    for subdir in [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR, SIGNING_DIR] {
        let retained = std::fs::read_to_string(aside.join(subdir).join("file"));
        assert_eq!(retained.unwrap(), subdir);
        assert!(!path.join(subdir).join("file").exists());
    }
    let retained = std::fs::read_to_string(aside.join(NODE_FILE)).unwrap();
    assert!(retained.contains(&old_id.0.to_string()), "{retained}");
    assert!(aside.join("notes").exists());
    assert!(path.join(TLS_DIR).join("file").exists(), "certificate lost");
    assert!(path.join("lost+found").exists());
    assert!(CREDENTIAL_FILES.iter().all(|file| path.join(file).exists()));
}

#[test]
fn quarantine_moves_the_old_nodes_data_to_a_subdirectory() {
    let dir = tempfile::tempdir().unwrap();
    for n in 1..3 {
        let old_id = create_populated_dir(dir.path());
        let aside = DataDir::open(dir.path()).unwrap().quarantine().unwrap();
        assert_eq!(aside, dir.path().join(format!("damaged-{n}")));
        assert_quarantined(dir.path(), old_id, &aside);
    }
}

/// Simulates a crash after each step of the move.
#[test]
fn open_resumes_an_interrupted_quarantine() {
    const ENTRIES: [&str; 5] = [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR, SIGNING_DIR, "notes"];
    for moved in 0..=ENTRIES.len() + 1 {
        let dir = tempfile::tempdir().unwrap();
        let old_id = create_populated_dir(dir.path());
        set_aside::start(dir.path(), NODE_FILE).unwrap();
        for subdir in ENTRIES.iter().take(moved) {
            std::fs::rename(
                dir.path().join(subdir),
                dir.path().join("set-aside").join(subdir),
            )
            .unwrap();
        }
        if moved > ENTRIES.len() {
            create_node(&dir.path().join(NODE_FILE)).unwrap();
        }
        assert_eq!(DataDir::peek(dir.path()).unwrap(), None);
        drop(DataDir::open(dir.path()).unwrap());
        assert_quarantined(dir.path(), old_id, &dir.path().join("damaged-1"));
        assert!(!dir.path().join("set-aside").exists());
    }
}

#[test]
fn quarantine_that_fails_to_start_leaves_the_node_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let old_id = create_populated_dir(dir.path());
    std::fs::create_dir(dir.path().join("set-aside")).unwrap();
    assert_eq!(DataDir::open(dir.path()).unwrap().node_id(), old_id);
    for n in 1..=100 {
        std::fs::create_dir(dir.path().join(format!("damaged-{n}"))).unwrap();
    }
    let error = DataDir::open(dir.path()).unwrap().quarantine().unwrap_err();
    assert!(
        error
            .to_string()
            .contains("delete those you no longer need"),
        "{error}"
    );
    assert_eq!(DataDir::open(dir.path()).unwrap().node_id(), old_id);
}

#[test]
fn data_directory_is_accessible_only_to_its_owner() {
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    create_populated_dir(&path);
    let everything = || {
        let stores = [LOG_DIR, BLOCKS_DIR, CHECKPOINTS_DIR].map(|subdir| path.join(subdir));
        assert_eq!((mode(&path), mode(&path.join(NODE_FILE))), (0o700, 0o600));
        assert_eq!(stores.map(|subdir| mode(&subdir)), [0o700; 3]);
    };
    everything();
    // The modes that version 0.1.0 used.
    for (name, old) in [
        ("", 0o755),
        (LOG_DIR, 0o755),
        (NODE_FILE, 0o644),
        (LOCK_FILE, 0o644),
    ] {
        std::fs::set_permissions(path.join(name), Permissions::from_mode(old)).unwrap();
    }
    drop(DataDir::open(&path).unwrap());
    everything();
}
