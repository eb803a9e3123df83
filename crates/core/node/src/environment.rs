//! A node's injected dependencies: clock, network and disk. The simulator provides its own.

use std::io;
use std::path::Path;
use std::sync::Arc;

use levada_capacity::{Cache, MemoryPool};
use levada_cluster::{StartError, missing_blocks, missing_checkpoints};
use levada_replica::Host;
use levada_router::DiskSpaceProbe;
use levada_router::tier::TierOptions;
use levada_rpc::{PeerOptions, Transport};
use levada_storage::{
    BlockOptions, BlockStore, CheckpointError, CheckpointOptions, CheckpointStore, Cipher, DataDir,
    LogOpenError, LogOptions, LogStore, MasterKeys, Space, private,
};

use crate::start_phase::StartPhase;

/// The stores of one data directory.
pub struct Stores {
    /// The Raft log of all partitions.
    pub log: Arc<LogStore>,
    /// The message payloads that have been written out of memory.
    pub blocks: Arc<BlockStore>,
    /// The checkpoints of each partition's state, without payloads.
    pub checkpoints: Arc<CheckpointStore>,
}

/// The directories of a node's stores, their cipher, and the memory for their caches.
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
    /// The node's memory.
    pub memory: MemoryPool,
}

impl StorePaths {
    pub(crate) fn from_data_dir(dir: &DataDir, memory: MemoryPool) -> Self {
        Self {
            memory,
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
    /// The wall clock, the memory, and the threads for blocking work.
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

    /// The settings of tiered storage, with a cache that fits the node's memory.
    pub(crate) fn tier_options(&self) -> Option<TierOptions> {
        let mut options = self.tier.clone()?;
        options.cache_bytes = options
            .cache_bytes
            .min(self.host.memory.allowance(Cache::Tier));
        Some(options)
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
    let log = open_store(&paths.log, LogOpenError::is_damage, |path| {
        let options = LogOptions {
            prefill_bytes,
            cache_bytes: paths.memory.allowance(Cache::Log),
            ..LogOptions::with_cipher(cipher())
        };
        LogStore::open(path, options)
    })?;
    create_unless_lost(
        &paths.checkpoints,
        missing_checkpoints(&paths.checkpoints, &log),
    )?;
    let checkpoints = open_store(&paths.checkpoints, CheckpointError::is_damage, |path| {
        CheckpointStore::open(path, CheckpointOptions::with_cipher(cipher()))
    })?;
    create_unless_lost(
        &paths.blocks,
        missing_blocks(&paths.blocks, &log, &checkpoints),
    )?;
    // Damaged blocks are skipped, and repaired one at a time.
    let blocks = open_store(
        &paths.blocks,
        |_| false,
        |path| {
            let options = BlockOptions {
                cache_bytes: paths.memory.allowance(Cache::Blocks),
                unwritten_bytes: paths.memory.allowance(Cache::UnwrittenBlocks),
                ..BlockOptions::with_cipher(cipher())
            };
            BlockStore::open(path, options)
        },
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

fn open_store<T, E: std::fmt::Display>(
    path: &Path,
    is_damage: impl Fn(&E) -> bool,
    open: impl Fn(&Path) -> Result<T, E>,
) -> Result<Arc<T>, StartError> {
    open(path).map(Arc::new).map_err(|error| {
        let message = format!("failed to open {}: {error}", path.display());
        storage_error(is_damage(&error), message)
    })
}
