//! Tests a data directory that is a mount point. The test starts a process, so it has its own binary.

use std::io::{self, Write as _};
use std::path::Path;

use levada_storage::DataDir;

const DATA_DIRS: [&str; 4] = ["log", "blocks", "checkpoints", "sns"];
/// Files that a quarantine leaves in place, because clients and operators depend on them.
const RETAINED_FILES: [&str; 3] = ["tls/file", "root-key", "operator-token"];

/// The test reruns itself in a new mount namespace, with the data directory and its log each bind-mounted on itself.
#[test]
fn quarantine_moves_the_contents_of_a_mount_point() {
    const MOUNTED_DIR_ENV_VAR: &str = "LEVADA_TEST_MOUNTED";
    const NAME: &str = "quarantine_moves_the_contents_of_a_mount_point";
    if let Some(path) = std::env::var_os(MOUNTED_DIR_ENV_VAR) {
        let path = Path::new(&path);
        let beside = path.with_file_name("beside");
        let rename_error = std::fs::rename(path, beside).unwrap_err();
        assert_eq!(rename_error.kind(), io::ErrorKind::ResourceBusy);
        let old_id = DataDir::open(path).unwrap().node_id();
        let aside = DataDir::open(path).unwrap().quarantine().unwrap();
        // The mounted log directory stays, and its contents were quarantined inside it.
        let log = path.join("log").join("damaged-1").join("file");
        std::fs::create_dir(aside.join("log")).unwrap();
        std::fs::copy(log, aside.join("log").join("file")).unwrap();
        let new = DataDir::open(path).unwrap();
        assert_ne!(new.node_id(), old_id);
        assert_eq!(new.node().cluster_id, None);
        for subdir in DATA_DIRS {
            let moved = std::fs::read_to_string(aside.join(subdir).join("file"));
            assert_eq!(moved.unwrap(), subdir);
            assert!(!path.join(subdir).join("file").exists());
        }
        let old_node = std::fs::read_to_string(aside.join("node.json")).unwrap();
        assert!(old_node.contains(&old_id.0.to_string()), "{old_node}");
        assert!(aside.join("notes").exists());
        assert!(path.join("lost+found").exists());
        for file in RETAINED_FILES {
            assert!(path.join(file).exists(), "{file}");
        }
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("data");
    DataDir::open(&path).unwrap().set_cluster(7, "a").unwrap();
    for subdir in DATA_DIRS {
        std::fs::create_dir_all(path.join(subdir)).unwrap();
        std::fs::write(path.join(subdir).join("file"), subdir).unwrap();
    }
    std::fs::create_dir(path.join("lost+found")).unwrap();
    std::fs::create_dir_all(path.join("tls")).unwrap();
    for file in RETAINED_FILES.into_iter().chain(["notes"]) {
        std::fs::write(path.join(file), file).unwrap();
    }
    let mounts =
        "mount --bind \"$0\" \"$0\" && mount --bind \"$0/log\" \"$0/log\" || exit 77; exec \"$@\"";
    let user_namespace = (!rustix::process::geteuid().is_root()).then_some("--map-root-user");
    let ran = std::process::Command::new("unshare")
        .args(user_namespace)
        .args(["--mount", "--propagation", "private", "sh", "-c", mounts])
        .arg(&path)
        .arg(std::env::current_exe().unwrap())
        .args([NAME, "--exact", "--nocapture"])
        .env(MOUNTED_DIR_ENV_VAR, &path)
        .output();
    match ran {
        Ok(ran) if ran.status.success() => {
            let output = String::from_utf8_lossy(&ran.stdout);
            assert!(output.contains("1 passed"), "{output}");
        }
        Ok(ran) if ran.stdout.is_empty() => {
            let why = String::from_utf8_lossy(&ran.stderr);
            writeln!(
                io::stderr(),
                "\nSKIPPED test {NAME}: requires root or a user namespace: {why}"
            )
            .unwrap();
        }
        Ok(ran) => panic!(
            "{}{}",
            String::from_utf8_lossy(&ran.stdout),
            String::from_utf8_lossy(&ran.stderr)
        ),
        Err(error) => panic!("failed to run unshare: {error}"),
    }
}
