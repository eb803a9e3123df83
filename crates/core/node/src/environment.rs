//! A node's injected dependencies: clock, network and disk. The simulator provides its own.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use levada_cluster::{StartError, missing_blocks, missing_checkpoints};
use levada_replica::Host;
use levada_router::DiskSpaceProbe;
use levada_router::tier::TierOptions;
use levada_rpc::{PeerOptions, Transport};
use levada_storage::{
    BlockOptions, BlockStore, CheckpointError, CheckpointStore, Cipher, DataDir, LogOpenError,
    LogOptions, LogStore, MasterKeys, Space, private,
};

use crate::start_phase::StartPhase;

/// Substrings of the errors with which raft-engine and sled report that their lock is held.
const LOCK_ERROR_MESSAGES: [&str; 2] = ["Failed to lock file", "could not acquire lock"];
/// Maximum number of attempts to acquire a lock, which take 10 s in total.
pub(crate) const LOCK_ATTEMPTS_MAX: u32 = 200;
/// Delay between two attempts to acquire a lock.
pub(crate) const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The stores of one data directory.
pub struct Stores {
    /// The Raft log of all partitions.
    pub log: Arc<LogStore>,
    /// The message payloads that have been written out of memory.
    pub blocks: Arc<BlockStore>,
    /// The checkpoints of each partition's state, without payloads.
    pub checkpoints: Arc<CheckpointStore>,
}

/// The directories of a node's stores, and their cipher.
#[derive(Clone, Debug)]
pub struct StorePaths {
    /// The directory of the Raft log.
    pub log: std::path::PathBuf,
    /// The directory of the block store.
    pub blocks: std::path::PathBuf,
    /// The directory of the checkpoint store.
    pub checkpoints: std::path::PathBuf,
    /// The cipher of all stores, if they are encrypted.
    pub cipher: Option<Arc<Cipher>>,
}

impl StorePaths {
    pub(crate) fn from_data_dir(dir: &DataDir) -> Self {
        Self {
            log: dir.log_path(),
            blocks: dir.blocks_path(),
            checkpoints: dir.checkpoints_path(),
            cipher: dir.cipher().cloned(),
        }
    }
}

/// Opens a node's stores. Called on a thread that may block.
pub type OpenStores = dyn Fn(&StorePaths) -> Result<Stores, StartError> + Send + Sync;

/// A node's injected dependencies. The default uses the real clock, network and disk.
#[derive(Clone)]
pub struct Environment {
    /// The wall clock, and the threads for blocking work.
    pub host: Host,
    /// The transport to peers; `None` for TCP.
    pub transport: Option<Arc<dyn Transport>>,
    /// Opens the stores.
    pub open_stores: Arc<OpenStores>,
    /// Returns the free disk space.
    pub space: Arc<DiskSpaceProbe>,
    /// The master keys, if the data directory is encrypted.
    pub master_keys: Option<MasterKeys>,
    /// The object store and settings of tiered storage, if it is enabled.
    pub tier: Option<TierOptions>,
    /// Called when startup enters a phase or makes progress in it.
    pub on_start_phase: Arc<dyn Fn(StartPhase) + Send + Sync>,
    /// Whether the node exchanges timelines with its peers to detect lost writes. False only in the simulator, to
    /// prove that it finds the losses that timelines prevent.
    pub checks_timelines: bool,
}

impl Default for Environment {
    fn default() -> Self {
        Self {
            host: Host::default(),
            transport: None,
            open_stores: Arc::new(|paths| open_on_disk(paths, LogOptions::default().prefill_bytes)),
            space: Arc::new(Space::for_path),
            master_keys: None,
            tier: None,
            on_start_phase: Arc::new(|_| {}),
            checks_timelines: true,
        }
    }
}

impl Environment {
    /// The environment of a short-lived node, which does not preallocate log files.
    pub fn disposable() -> Self {
        Self {
            open_stores: Arc::new(|paths| open_on_disk(paths, 0)),
            ..Self::default()
        }
    }

    pub(crate) fn peer_options(&self) -> PeerOptions {
        PeerOptions {
            transport: self.transport.clone(),
            ..PeerOptions::default()
        }
    }
}

/// Opens the stores. A missing one is created only if the log can rebuild it.
pub(crate) fn open_on_disk(paths: &StorePaths, prefill_bytes: u64) -> Result<Stores, StartError> {
    let cipher = || paths.cipher.clone();
    let log = open_when_unlocked(&paths.log, LogOpenError::is_damage, |path| {
        let options = LogOptions {
            prefill_bytes,
            ..LogOptions::with_cipher(cipher())
        };
        LogStore::open(path, options)
    })?;
    create_unless_lost(
        &paths.checkpoints,
        missing_checkpoints(&paths.checkpoints, &log),
    )?;
    let checkpoints = open_when_unlocked(&paths.checkpoints, CheckpointError::is_damage, |path| {
        CheckpointStore::open_and_reclaim(path).map(|store| store.with_cipher(cipher()))
    })?;
    create_unless_lost(
        &paths.blocks,
        missing_blocks(&paths.blocks, &log, &checkpoints),
    )?;
    // Damaged blocks are skipped, and repaired one at a time.
    let blocks = open_when_unlocked(
        &paths.blocks,
        |_| false,
        |path| BlockStore::open(path, BlockOptions::with_cipher(cipher())),
    )?;
    Ok(Stores {
        log,
        blocks,
        checkpoints,
    })
}

fn create_unless_lost(dir: &Path, loss: io::Result<Option<String>>) -> Result<(), StartError> {
    let failed = |error| StartError::Storage(format!("failed to open {}: {error}", dir.display()));
    match loss.map_err(failed)? {
        Some(loss) => Err(StartError::Damaged(loss)),
        None => private::create_dir(dir).map_err(failed),
    }
}

pub(crate) fn storage_error(is_damage: bool, message: String) -> StartError {
    if is_damage {
        return StartError::Damaged(message);
    }
    StartError::Storage(message)
}

/// Opens a store, and waits while its lock is held. A held lock never counts as damage: a directory must not be
/// quarantined while another process writes to it. A node that was stopped in this process releases the lock when its
/// last task has ended.
fn open_when_unlocked<T, E: std::fmt::Display>(
    path: &Path,
    is_damage: impl Fn(&E) -> bool,
    open: impl Fn(&Path) -> Result<T, E>,
) -> Result<Arc<T>, StartError> {
    for _ in 0..LOCK_ATTEMPTS_MAX {
        match open(path) {
            Ok(opened) => return Ok(Arc::new(opened)),
            Err(error) => {
                let message = format!("failed to open {}: {error}", path.display());
                if !LOCK_ERROR_MESSAGES
                    .iter()
                    .any(|held| message.contains(held))
                {
                    return Err(storage_error(is_damage(&error), message));
                }
            }
        }
        // There is no notification when a file lock is released, so poll.
        std::thread::sleep(LOCK_RETRY_DELAY);
    }
    Err(StartError::DataDir(format!(
        "{} is in use by another process; stop that process first",
        path.display()
    )))
}
