//! A disk that completes its writes whenever the runtime is idle. Paused time would advance past a write on another thread.

use std::path::Path;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::SystemTime;
use std::{ffi::OsString, fs, thread};

use levada_node::{Environment, StorePaths, Stores};
use levada_sns::deliver::NodeSigner;
use levada_storage::fault::FaultDisk;
use levada_storage::{
    BlockOptions, BlockStore, CheckpointOptions, CheckpointStore, LogOptions, LogStore, Space,
    WorkMode,
};

const CAPACITY_BYTES: u64 = 64 << 30;

#[derive(Clone, Default)]
pub(super) struct Disk(Arc<OnceLock<(Arc<LogStore>, Arc<BlockStore>)>>);

impl Disk {
    pub(super) fn environment(self) -> Environment {
        Environment {
            open_stores: Arc::new(move |paths| Ok(self.open(paths))),
            space: Arc::new(|_| {
                Ok(Space {
                    free_bytes: CAPACITY_BYTES,
                    total_bytes: CAPACITY_BYTES,
                })
            }),
            ..Environment::default()
        }
    }

    pub(super) fn complete_writes(&self) {
        if let Some((log, blocks)) = self.0.get() {
            while log.work() || blocks.work() {}
        }
    }

    fn open(&self, paths: &StorePaths) -> Stores {
        install_signing_key(paths.log.parent().unwrap());
        // No fault is armed. This disk only avoids the real one's syncs.
        let disk = FaultDisk::new(0);
        let log = LogOptions {
            prefill_bytes: 0,
            disk: disk.clone(),
            work: WorkMode::Manual,
            ..LogOptions::default()
        };
        let blocks = BlockOptions {
            disk,
            work: WorkMode::Manual,
            ..BlockOptions::default()
        };
        let stores = Stores {
            log: Arc::new(LogStore::open(&paths.log, log).unwrap()),
            blocks: Arc::new(BlockStore::open(&paths.blocks, blocks).unwrap()),
            checkpoints: Arc::new(
                CheckpointStore::open(&paths.checkpoints, CheckpointOptions::default()).unwrap(),
            ),
        };
        self.0
            .get_or_init(|| (stores.log.clone(), stores.blocks.clone()));
        stores
    }
}

/// Gives all nodes one SNS signing key, because generating a key takes longer than most tests.
fn install_signing_key(data_dir: &Path) {
    // The test's thread cannot start a second runtime.
    static FILES: LazyLock<Vec<(OsString, Vec<u8>)>> =
        LazyLock::new(|| thread::spawn(generate_signing_key).join().unwrap());
    let key_dir = data_dir.join("sns");
    fs::create_dir(&key_dir).unwrap();
    for (name, content) in &*FILES {
        fs::write(key_dir.join(name), content).unwrap();
    }
}

fn generate_signing_key() -> Vec<(OsString, Vec<u8>)> {
    let directory = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let open = NodeSigner::open(directory.path(), SystemTime::now());
    runtime.unwrap().block_on(open).unwrap();
    let entries = fs::read_dir(directory.path().join("sns")).unwrap();
    entries
        .map(Result::unwrap)
        .map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap()))
        .collect()
}
